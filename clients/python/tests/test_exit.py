"""A process that ends while the server is unreachable still stores its results."""

import contextlib
import http.client
import os
import signal
import subprocess
import sys

import pytest
import redis
from celery import Celery
from kit import PACKAGE, TIMEOUT, eventually, free_port, patient

import hapax
from hapax import _exit

PROGRAM = """
import asyncio, logging, multiprocessing, os, sys, threading, redis, redis.asyncio, hapax
from hapax._machine import Machine

logging.basicConfig()
KEY, WHERE = os.environ["KEY"], {"host": "localhost", "port": int(os.environ["PORT"])}
client = hapax.Client(redis.Redis(**WHERE), timeout=60)
async_client = hapax.AsyncClient(redis.asyncio.Redis(**WHERE), timeout=60)

# The caller's timeout ends at the first refusal of its result. A short timeout could end the claim too.
retry = Machine._retry
Machine._retry = lambda self, now: retry(self, now) and bool(self.outcome)

def script():
    client.run(KEY, lambda op: 7)

def async_script():
    asyncio.run(async_client.run(KEY, lambda op: 7))

def forked_child():
    multiprocessing.get_context("fork").Process(target=script).start()

def spawned_child():
    multiprocessing.get_context("spawn").Process(target=script).start()

def hasty_script():
    hapax.Client(redis.Redis(**WHERE), timeout=60, drain_at_exit=False).run(KEY, lambda op: 7)

def hasty_async_script():
    hasty = hapax.AsyncClient(redis.asyncio.Redis(**WHERE), timeout=60, drain_at_exit=False)
    asyncio.run(hasty.run(KEY, lambda op: 7))

def raising_script():
    client.run(KEY, lambda op: 1 / 0)

def wsgi_app(environ, start_response):
    start_response("201 Created", [])
    return [b"7"]

async def asgi_app(scope, receive, send):
    assert scope["type"] == "http"  # as in Django
    await send({"type": "http.response.start", "status": 201})
    await send({"type": "http.response.body", "body": b"7"})

wsgi = hapax.wsgi.IdempotencyMiddleware(wsgi_app, client, caller=hapax.SHARED, prefix='hapax:' + KEY)
asgi = hapax.asgi.IdempotencyMiddleware(asgi_app, async_client, caller=hapax.SHARED, prefix='hapax:' + KEY)

def fastapi():
    from fastapi import FastAPI
    app = FastAPI()
    app.router.route_class = hapax.fastapi.idempotent_route(async_client, caller=hapax.SHARED, prefix='hapax:' + KEY)
    app.post("/")(lambda: 7)
    return app

if broker := os.environ.get("BROKER"):
    import celery
    app = celery.Celery(broker=broker)
    app.conf.update(task_default_queue=KEY, worker_hijack_root_logger=False)

    @app.task(name=KEY, base=hapax.celery.IdempotentTask, hapax=client, hapax_requeue_delay=3600)
    def pay():
        return 7

if __name__ == "__main__":
    globals()[sys.argv[1]]()
"""


@pytest.fixture
def start(tmp_path, proxy, key):
    """Start Python beside the program. The server refuses each result."""
    (tmp_path / "program.py").write_text(PROGRAM)
    proxy.fault = lambda request: "refuse" if b"ACCEPT" in request else None
    started = []

    def start(*arguments, **env):
        env |= {"PYTHONPATH": str(PACKAGE / "src"), "KEY": key, "PORT": str(proxy.port), "C_FORCE_ROOT": "1"}
        with (tmp_path / "log").open("w") as log:
            options = {"cwd": tmp_path, "stdout": log, "stderr": log, "start_new_session": True}
            started.append(subprocess.Popen([sys.executable, *arguments], env=os.environ | env, **options))
        return started[-1]

    yield start
    for process in started:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
    print((tmp_path / "log").read_text())


@pytest.fixture
def is_stored_at_the_end(tmp_path, proxy, db, key):
    def check(process):
        eventually(lambda: "waits up to" in (tmp_path / "log").read_text() or process.poll() is not None)
        proxy.repair()
        process.wait(TIMEOUT)
        return states(db, key) == ["accepted"]

    return check


def states(db, key):
    return [patient(db).dedup_info(name)["state"] for name in db.keys(f"hapax:*{key}*")]


def wait_for_refusal(proxy):
    eventually(lambda: any(b"ACCEPT" in request for request in proxy.requests))


@pytest.mark.parametrize("kind", ["script", "async_script", "forked_child", "spawned_child"])
def test_a_script(start, is_stored_at_the_end, kind):
    assert is_stored_at_the_end(start("program.py", kind))


@pytest.mark.parametrize("kind", ["hasty_script", "hasty_async_script"])
def test_without_drain_at_exit_a_script_only_logs_the_key(start, tmp_path, key, kind):
    start("program.py", kind).wait(TIMEOUT)
    log = (tmp_path / "log").read_text()
    assert "waits up to" not in log and f"The process ends before the result of 'hapax:{key}' is stored" in log


def test_drain_at_exit_is_not_text(db):
    with pytest.raises(TypeError, match="drain_at_exit must be True or False"):
        hapax.Client(db, drain_at_exit="false")


@pytest.mark.parametrize(
    "command",
    [
        "gunicorn program:wsgi --bind 127.0.0.1:{}",
        "uvicorn program:asgi --port {}",
        "uvicorn program:fastapi --factory --lifespan off --port {}",
    ],
)
def test_a_web_server(start, is_stored_at_the_end, command):
    process = start("-m", *command.format(port := free_port()).split())

    def pay():
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
            connection.request("POST", "/", headers={"Idempotency-Key": "k"})
            return connection.getresponse().status

    eventually(pay, [ConnectionRefusedError])
    process.terminate()
    assert is_stored_at_the_end(process)


@pytest.mark.parametrize("flag", ["--pool=prefork", "--pool=threads", "--max-tasks-per-child=1"])
def test_a_celery_worker(start, is_stored_at_the_end, server, proxy, tmp_path, key, flag):
    with Celery(broker=server.url, set_as_current=False) as app:
        app.send_task(key, queue=key)
    flags = flag, "--concurrency=1", "--without-mingle", "--without-gossip", "--without-heartbeat"
    process = start("-m", "celery", "-A", "program", "worker", *flags, BROKER=server.url)
    wait_for_refusal(proxy)
    if "max-tasks" in flag:
        eventually(lambda: "waits up to" in (tmp_path / "log").read_text())
    process.terminate()
    assert is_stored_at_the_end(process)


def test_a_script_that_raises_tells_the_operator_why(start, proxy, db, key):
    process = start("program.py", "raising_script")

    def hold_the_note(request):
        if b"ZeroDivisionError" in request:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(1)
                return "request"

    proxy.fault = hold_the_note
    process.wait(TIMEOUT)
    assert [b"ZeroDivisionError" in db.get(name) for name in db.keys(f"hapax:{key}?*")] == [True]


@pytest.fixture
def only_this_key(monkeypatch, key):
    """A call of an earlier test can return to the backlog after that test has ended."""
    own = _exit._own
    monkeypatch.setattr(_exit, "_own", lambda: [one for one in own() if key in one.key])


@pytest.fixture
def unstored(proxy, clock, key, only_this_key):
    """A client with a result that the server keeps refusing."""
    client = patient(redis.Redis("127.0.0.1", proxy.port))
    proxy.lose("refuse", "ACCEPT", then="refuse", meanwhile=clock.time_out)
    with pytest.raises(hapax.NotRecorded):
        client.run(key, lambda op: 7)
    return client


def test_the_wait_is_bounded_and_each_key_is_logged_once(unstored, clock, key, caplog, monkeypatch):
    pauses = []

    async def sleep(seconds, is_async):
        pauses.append(clock.skip(10))

    monkeypatch.setattr("hapax._clock.sleep", sleep)
    _exit.drain()
    _exit.drain()
    assert 1 <= len(pauses) <= 3
    assert caplog.text.count(f"The process ends before the result of 'hapax:{key}' is stored") == 1


def test_a_program_that_has_drained_does_not_wait_again(unstored, key, caplog):
    assert not unstored.drain(0)
    _exit.drain()
    assert "waits up to" not in caplog.text and f"hapax ops show hapax:{key}" in caplog.text


def test_a_script_does_not_wait_for_a_claim_that_began_no_work(proxy, clock, key, caplog, only_this_key):
    client = patient(redis.Redis("127.0.0.1", proxy.port))
    proxy.lose("reply", "CLAIM", then="refuse", meanwhile=clock.time_out)
    with pytest.raises(hapax.StoreUnavailable):
        client.run(key, lambda op: 7)
    _exit.drain()
    assert "waits up to" not in caplog.text and f"its claim of 'hapax:{key}' is ended" in caplog.text
