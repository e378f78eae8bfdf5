"""An owner that can reach the server keeps its lease, however long the client's timeout is."""

import asyncio
import contextlib
import os
import signal
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import redis
from kit import HOUR, TIMEOUT, Proxy, Server, cluster_nodes, eventually, free_port, since

import hapax

LEASE = 1.5  # a renewal that fails is repeated, and no rival takes over, so a slow machine changes nothing
POOL = 8


class Firewall(contextlib.AbstractContextManager["Firewall"]):
    """Passes bytes on, except those of a connection that it has forgotten. It closes none of those."""

    def __init__(self, target: int) -> None:
        self.opened: list[socket.socket] = []
        self.forgotten: set[socket.socket] = set()
        self.used_in_vain: set[socket.socket] = set()
        self.on_accept: Callable[[socket.socket], object] = lambda client: None
        self._target, self._listener = target, socket.create_server(("127.0.0.1", 0))
        self.port = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def forget_next(self) -> None:
        def forget(client: socket.socket) -> None:
            self.on_accept = lambda client: None
            self.forgotten.add(client)

        self.on_accept = forget

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                self.opened.append(self._listener.accept()[0])
                threading.Thread(target=self._serve, args=[self.opened[-1]], daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        self.on_accept(client)
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self._target)) as server:
            threading.Thread(target=self._reply, args=[server, client], daemon=True).start()
            while data := client.recv(1 << 16):
                self.used_in_vain.add(client) if client in self.forgotten else server.sendall(data)
            server.shutdown(socket.SHUT_RDWR)

    def _reply(self, server: socket.socket, client: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := server.recv(1 << 16):
                client.sendall(data)
            if client not in self.forgotten:
                client.shutdown(socket.SHUT_RDWR)

    def __exit__(self, *error: object) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        for one in self._listener, *self.opened:
            one.close()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    port = free_port()
    flags = "--cluster-enabled", "yes", "--cluster-nodes", cluster_nodes(port)
    with Server(tmp_path_factory.mktemp("cluster"), *flags, port=port) as node:
        eventually(lambda: node.ask("CLUSTER", "SLOTS"), [redis.RedisError])
        yield node


@pytest.fixture(params=["server", pytest.param("cluster", marks=since("redis", "4.5.5", "address_remap"))])
def behind_firewall(request: pytest.FixtureRequest, library: Any, wrap: Any) -> Iterator[tuple[Firewall, Any]]:
    """The client has a timeout of 60 s, and a handshake in each version of redis-py."""
    with Firewall(request.getfixturevalue(request.param).port) as firewall:
        options = {"host": "127.0.0.1", "port": firewall.port, "client_name": "shop"}
        if request.param == "server":
            yield firewall, wrap(library.Redis(**options))
        else:
            yield firewall, wrap(library.RedisCluster(**options, address_remap=lambda _: ("127.0.0.1", firewall.port)))


def await_renewal(op: hapax.Operation) -> None:
    before = op._safe_until_ms
    eventually(lambda: op._safe_until_ms > before)


def fill_pool(firewall: Firewall, client: Any) -> None:
    async def at_once() -> None:
        await asyncio.gather(*(client.client.dedup_info("k") for _ in range(POOL)))

    client.dedup_info("k")  # it finds the leader
    client.close() if isinstance(client, hapax.Client) else client.aclose()
    all_here = threading.Barrier(POOL, action=lambda: setattr(firewall, "on_accept", lambda client: None))
    firewall.on_accept = lambda client: all_here.wait(TIMEOUT)
    if isinstance(client, hapax.Client):
        with ThreadPoolExecutor(POOL) as pool:
            list(pool.map(client.dedup_info, ["k"] * POOL))
    else:
        client.loop.run_until_complete(at_once())


def test_a_firewall_forgets_a_full_pool(behind_firewall: tuple[Firewall, Any], key: str) -> None:
    """One try finds out. Neither a renewal nor the result then waits for another of these connections."""
    firewall, client = behind_firewall
    fill_pool(firewall, client)

    def work(op: hapax.Operation) -> int:
        await_renewal(op)
        firewall.forgotten.update(firewall.opened)
        await_renewal(op)  # its reply may have been on the way
        await_renewal(op)
        return 7

    assert client.run(key, work, lease=LEASE) == (7, False)
    assert len(firewall.forgotten) > POOL and len(firewall.used_in_vain) <= 1


def test_a_handshake_gets_no_answer(behind_firewall: tuple[Firewall, Any], key: str) -> None:
    firewall, client = behind_firewall

    def work(op: hapax.Operation) -> int:
        firewall.forget_next()
        firewall.forgotten.update(firewall.opened)
        await_renewal(op)
        await_renewal(op)
        return 7

    assert client.run(key, work, lease=LEASE) == (7, False)
    assert firewall.used_in_vain


@pytest.mark.parametrize("slots", ["yes", "no"], ids=["cluster", "sentinel"])
def test_the_leader_hangs_before_the_first_renewal(tmp_path: Path, library: Any, wrap: Any, slots: str) -> None:
    """The kernel still accepts connections for it. With a timeout of 60 s, a test could not tell late from slow."""
    ports = [free_port() for _ in range(3)]
    flags = "--cluster-nodes", cluster_nodes(*ports), "--cluster-enabled", slots

    def leader() -> Server | None:
        return next((node for node in nodes if node.ask("INFO").get("min_slaves_good_slaves") == 2), None)

    def connect() -> Any:
        if slots == "yes":
            return library.RedisCluster("127.0.0.1", first.port, client_name="shop")
        sentinel = library.sentinel.Sentinel([("127.0.0.1", port) for port in ports])
        return sentinel.master_for("mymaster", client_name="shop")

    def work(op: hapax.Operation) -> int:
        os.kill(first.process.pid, signal.SIGSTOP)
        await_renewal(op)
        await_renewal(op)
        return 7

    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(Server(tmp_path / str(port), *flags, port=port)) for port in ports]
        first = eventually(leader, [redis.RedisError])
        assert wrap(connect(), timeout=HOUR).run("k", work, lease=3 * LEASE) == (7, False)


def test_a_call_with_a_longer_limit_holds_up_no_renewal(connect: Any, proxy: Proxy, key: str) -> None:
    """After a failure, a note for the operator is sent in the background. Here its reply waits for a renewal."""
    client, renewed = connect(proxy, timeout=HOUR), threading.Event()
    proxy.before_reply = lambda request: b"\xfffailure" in request and renewed.wait()
    with pytest.raises(ZeroDivisionError):
        client.run(key + "failed", lambda op: 1 / 0)
    try:
        assert client.run(key, await_renewal, lease=LEASE) == (None, False)
    finally:
        renewed.set()
