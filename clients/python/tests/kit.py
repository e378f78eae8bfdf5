"""Real processes, and a proxy that loses messages."""

import atexit
import contextlib
import functools
import importlib.metadata
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import time
import warnings
from collections.abc import Iterable
from pathlib import Path

import pytest
import redis
from packaging.version import Version

import hapax
from hapax._renewer import Job, Renewer

PACKAGE = Path(__file__).resolve().parent.parent
ROOT = PACKAGE.parent.parent
PROGRAMS = ROOT / "bin/python"
VECTORS = json.loads((ROOT / "conformance/testdata/vectors.json").read_text(encoding="utf-8"))
MODES = ["hold", "lease", "strict"]
HOUR = 3600  # a lease that never ends by itself
TIMEOUT = 60  # a timeout that a busy machine does not reach

# The garbage collector gives a ResourceWarning at any time, also for what an earlier test has left open.
warnings_fail = pytest.mark.filterwarnings("error", "ignore::ResourceWarning")


def has(package: str, first_version: str) -> bool:
    """Whether this version of the package is installed, or a later one."""
    return Version(importlib.metadata.version(package)) >= Version(first_version)


def since(package: str, first_version: str, what: str) -> pytest.MarkDecorator:
    return pytest.mark.skipif(not has(package, first_version), reason=f"{what} needs {package} {first_version}")


def own_warnings(recorded: Iterable[warnings.WarningMessage]) -> list[warnings.WarningMessage]:
    """Leave out those of the garbage collector, as `warnings_fail` does."""
    return [one for one in recorded if one.category is not ResourceWarning]


def eventually(check, ignoring=()):
    """Return the first true value of check."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with contextlib.suppress(*ignoring):
            if value := check():
                return value
        time.sleep(0.01)
    return check() or pytest.fail("the condition has not come true in 60 s")


def never(operation):
    pytest.fail("the function has run")


def patient(db: redis.Redis) -> hapax.Client:
    """Return a new client. It shares nothing with the others, as if it were in another process."""
    return hapax.Client(db, timeout=TIMEOUT)


def end_lease(db: redis.Redis, key: str | bytes) -> None:
    """End a lease, and wait until the server says so."""
    client = patient(db)
    assert client.dedup_renew(key, client.dedup_info(key, tokens=True)["token"], 0.001)
    eventually(lambda: client.dedup_info(key)["lease_ms"] == 0)


class Clock:
    """The package's clock in this process. It runs, and a test can make it jump."""

    def __init__(self) -> None:
        self.renewers: set[Renewer] = set()
        self._skipped_s = 0.0

    def __call__(self) -> float:
        return time.monotonic() + self._skipped_s

    def skip(self, seconds: float) -> None:
        async def wake() -> None:
            pass

        self._skipped_s += seconds
        for renewer in self.renewers.copy():
            renewer.add(Job(wake, 0))

    def time_out(self) -> None:
        self.skip(TIMEOUT + 1)

    def stop_threads(self) -> None:
        for renewer in self.renewers.copy():
            for job in renewer._jobs.copy():
                renewer.remove(job)
        self.time_out()
        self.renewers.clear()


def store_as_released(db, key, fingerprint, result, mode="hold"):
    """Write a record as an earlier release did."""
    client = patient(db)
    if mode == "strict":
        client.idem_begin(key, fingerprint, "owner", 600)
        client.idem_complete(key, fingerprint, "owner", result)
    else:
        client.dedup_accept(key, client.dedup_claim(key, 600, fingerprint=fingerprint, hold=True).token, result)


_reserved = contextlib.ExitStack()
atexit.register(_reserved.close)


def free_port():
    """Return a port that the kernel gives to no other process until the tests end.

    A socket that is bound and does not listen keeps the port. On Linux, a server can still listen there.
    """
    holder = _reserved.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    port = holder.getsockname()[1]
    if sys.platform != "linux":
        holder.close()
    return port


@functools.cache
def bus_port(port):
    return free_port()


def cluster_nodes(*ports):
    return ",".join(f"127.0.0.1:{port}@{bus_port(port)}" for port in ports)


class Process(contextlib.AbstractContextManager):
    """A process group of its own, so that workers end with their parent."""

    def __init__(self, *command, keep=(), **env):
        path = os.pathsep.join(str(PACKAGE / folder) for folder in ("src", "tests", "examples"))
        env = {**os.environ, "PYTHONPATH": path, **env}
        self.process = subprocess.Popen(list(map(str, command)), env=env, start_new_session=True, pass_fds=keep)

    def kill(self):
        if self.process.returncode is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()

    def __exit__(self, *error):
        self.kill()


class Server(Process):
    def __init__(self, folder, *flags, port=None):
        self.folder, self.port = folder, port or free_port()
        self.url = f"redis://127.0.0.1:{self.port}"
        flags = "--bind", "127.0.0.1", "--port", self.port, "--dir", folder, *flags
        if "--cluster-nodes" in flags or "--cluster-enabled" in flags:
            flags += "--cluster-port", bus_port(self.port)
        super().__init__(PROGRAMS / "server", *flags)

    def ask(self, *command):
        with redis.Redis.from_url(self.url) as connection:
            return connection.execute_command(*command)

    def ready(self):
        eventually(lambda: self.ask("DBSIZE") >= 0, [redis.RedisError])
        return self


_ERRORS = {
    "refuse": b"-MISCONF the disk is full\r\n",
    "forbid": b"-NOPERM no\r\n",
    "old": b"-ERR wrong number of arguments for 'dedup' command\r\n",
}


class Proxy(contextlib.AbstractContextManager):
    """Passes one request and one reply at a time. `fault` may say what becomes of a request:

    "request" and "reply" lose that and close the connection. "silence" loses the reply and leaves it open.
    "late" closes the connection, and keeps the request for `deliver`. "refuse" answers with an error.
    "close" closes the connection after the reply. "forbid" answers that the user lacks the permission.
    "old" answers as an earlier release does to an option that it does not know.
    """

    def __init__(self, target):
        self.target = target
        self.fault = self.before_reply = lambda request: None
        self.requests, self.late, self.closed, self.connections = [], [], False, 0
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def lose(self, what, word, then=None, meanwhile=lambda: None):
        """Lose one message, and call `meanwhile` before the client notices. Afterwards, do `then` to all."""

        def fault(request):
            if word.encode() in request:
                self.fault = lambda request: then
                meanwhile()
                return what

        self.fault = fault

    def repair(self):
        self.fault = lambda request: None

    def deliver(self):
        with socket.create_connection(("127.0.0.1", self.target)) as server:
            server.sendall(self.late.pop())
            return server.recv(1 << 16)

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                self.connections += 1
                threading.Thread(target=self._serve, args=[client], daemon=True).start()

    def _serve(self, client):
        with (
            contextlib.suppress(OSError),
            client,
            socket.create_connection(("127.0.0.1", self.target)) as server,
            client.makefile("rb") as requests,
            server.makefile("rb") as replies,
        ):
            while request := _message(requests):
                fault = self.fault(request)  # first, because a test that sees the request may change the fault
                if b"DEDUP" in request or b"IDEM" in request:
                    self.requests.append(request)
                if fault == "late":
                    self.late.append(request)
                if fault in ("request", "late"):
                    return
                if fault in _ERRORS:
                    client.sendall(_ERRORS[fault])
                    continue
                server.sendall(request)
                reply = _message(replies)
                self.before_reply(request)
                if fault == "reply":
                    return
                if fault != "silence":
                    client.sendall(reply)
                if fault == "close":
                    client.shutdown(socket.SHUT_RDWR)
                    self.closed = True

    def __exit__(self, *error):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


def _message(stream):
    line = stream.readline()
    if line[:1] == b"$" and int(line[1:]) >= 0:
        return line + stream.read(int(line[1:]) + 2)
    if line[:1] in (b"*", b"%", b"~"):
        return line + b"".join(_message(stream) for _ in range(int(line[1:]) * (2 if line[:1] == b"%" else 1)))
    return line
