"""A cluster with two groups, each of one node."""

import collections
import contextlib
import itertools
import os
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
import redis.crc
from kit import HOUR, MODES, PROGRAMS, TIMEOUT, Server, cluster_nodes, eventually, free_port, never

import hapax
from hapax._slots import slot_of

LOW, HIGH = "{b}", "{a}"  # hash tags in the first and in the second half of the slots


@pytest.fixture
def add_groups(tmp_path):
    """The first call founds a cluster, which takes two groups. Its first group has all slots."""
    ports = []
    with contextlib.ExitStack() as stack:

        def start(port):
            flags = ["--cluster-enabled", "yes", "--cluster-nodes", cluster_nodes(port)]
            flags += ["--dedup-grace-period", "0"]  # or a move would hide the unknown outcomes for a while
            flags += ["--cluster-join", cluster_nodes(*ports)]
            return stack.enter_context(Server(tmp_path / str(port), *flags, port=port))

        def has_joined(node):
            return len(node.ask("CLUSTER", "NODES").splitlines()) == len(ports) and node.ask("CLUSTER", "SLOTS")

        def add(count):
            ports.extend(free_port() for _ in range(count))
            nodes = [start(port) for port in ports[-count:]]
            eventually(lambda: all(map(has_joined, nodes)), [redis.RedisError])
            return nodes

        yield add


def move(slots, to):
    node = f"127.0.0.1:{to.port}"
    command = "cluster", "move", slots, "--to", node, "--store", f"redis+cluster://{node}", "--yes"
    subprocess.run([PROGRAMS / "hapax", *command], check=True)


def connect(library, node, **options):
    return library.RedisCluster(host="127.0.0.1", port=node.port, **options)


def leave_unknown(client, keys):
    for key in keys:
        client.dedup_claim("hapax:" + key, 0.001, hold=True)
    eventually(lambda: all(client.dedup_info("hapax:" + key)["state"] == "unknown" for key in keys))


def test_the_slot_of_a_key():
    for key in b"", b"order:7", b"{a}b", b"a{}{b}", b"a{b", b"}a{{b}}", b"\xff{\xff}":
        assert slot_of(key) == redis.crc.key_slot(key)


def test_operations_run_once_while_a_group_joins_and_slots_move(library, wrap, add_groups, clock):
    first, _ = add_groups(2)
    client, other = wrap(connect(library, first)), hapax.Client(connect(redis, first), timeout=TIMEOUT)
    runs, numbers, stop = collections.Counter(), itertools.count(), threading.Event()

    def pay():
        while not stop.is_set():
            n = next(numbers)
            for replayed in False, True:
                result = client.run(f"k{n}", lambda op: runs.update([op.id]), mode=MODES[n % 3], lease=HOUR)
                assert result.replayed == replayed
            assert client.execute_once("INCR", f"count{n}") == 1

    def grow_and_shrink(op):
        (second,) = add_groups(1)
        for slots, to in ("8192-16383", second), ("0-8191", second), ("4000-16000", first), ("15000-16383", second):
            move(slots, to)
            then = len(runs)
            eventually(lambda: len(runs) > then + 20 or paying.done())  # noqa: B023
        return 1

    unknown = {f"stuck{n}" for n in range(40)}
    leave_unknown(other, unknown)
    searcher = hapax.Client(connect(redis, first), timeout=TIMEOUT)
    assert set(searcher._sweep._unknown("stuck")) == unknown
    with ThreadPoolExecutor() as pool:
        paying = pool.submit(pay)
        try:
            assert other.run(HIGH, grow_and_shrink, mode="lease", lease=HOUR) == (1, False)
        finally:
            stop.set()
        paying.result()
    assert set(runs.values()) == {1}
    assert client.run(HIGH, never, mode="lease") == (1, True)
    assert set(searcher._sweep._unknown("stuck")) == unknown  # its map is from before the moves

    plain = hapax.Client(redis.Redis("127.0.0.1", first.port), timeout=TIMEOUT)
    with pytest.raises(hapax.StoreUnavailable, match="RedisCluster"):
        list(plain._sweep._unknown("stuck"))
    with ThreadPoolExecutor() as pool:
        refused = pool.submit(plain.run, HIGH, never)
        eventually(lambda: plain._commands._connection.group_of(HIGH).silent_since)
        eventually(lambda: refused.done() or clock.time_out())
        with pytest.raises(hapax.StoreUnavailable, match="RedisCluster"):
            refused.result()


def test_a_group_that_hangs_holds_up_only_its_own_keys(add_groups, clock):
    first, second = add_groups(2)
    move("8192-16383", second)
    client = hapax.Client(connect(redis, first, max_connections=1), timeout=HOUR)
    searcher = hapax.Client(connect(redis, first), timeout=TIMEOUT)
    leave_unknown(searcher, ["stuck" + LOW, "stuck" + HIGH])

    def outer(op):
        return client.run(HIGH, inner, lease=HOUR).value

    def inner(op):
        os.kill(first.process.pid, signal.SIGSTOP)
        try:
            waiting = pool.submit(client.dedup_info, LOW)  # it takes the only connection
            before = op._safe_until_ms
            clock.skip(HOUR / 3)  # the lease in the first group is due first
            eventually(lambda: op._safe_until_ms > before)
            assert client.run(HIGH + "new", lambda op: 2) == (2, False)
        finally:
            os.kill(first.process.pid, signal.SIGCONT)
        waiting.result()
        return 1

    with ThreadPoolExecutor() as pool:
        assert client.run(LOW, outer, lease=HOUR) == (1, False)

    first.kill()
    found = []
    with ThreadPoolExecutor() as pool:
        search = pool.submit(lambda: [found.append(key) for key in searcher._sweep._unknown("stuck")])
        eventually(lambda: searcher._commands._connection.group_of(LOW).silent_since)
        eventually(lambda: found or clock.time_out())
        assert found == ["stuck" + HIGH] and isinstance(search.exception(), hapax.StoreUnavailable)
