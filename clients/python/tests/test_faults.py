"""Lost messages, outages, dead owners and new leaders."""

import asyncio
import contextlib
import inspect
import logging
import os
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
import redis.asyncio
import redis.asyncio.sentinel
from kit import (
    HOUR,
    MODES,
    TIMEOUT,
    Process,
    Proxy,
    Server,
    cluster_nodes,
    end_lease,
    eventually,
    free_port,
    has,
    never,
    patient,
)

import hapax

STEPS = {"hold": ("CLAIM", "ACCEPT"), "strict": ("BEGIN", "COMPLETE")}


def info(db, key):
    return patient(db).dedup_info("hapax:" + key) or {}


@pytest.mark.parametrize("mode", ["hold", "strict"])
@pytest.mark.parametrize("step", [0, 1])
@pytest.mark.parametrize("what", ["reply", "late"])
def test_one_lost_message_is_not_noticed(connect, proxy, key, mode, step, what):
    client, runs = connect(proxy), []
    proxy.lose(what, STEPS[mode][step])
    assert client.run(key, lambda op: runs.append(1) or 7, mode=mode) == (7, False)
    assert len(proxy.requests) > 2
    if what == "late":
        proxy.deliver()
    assert client.run(key, never, mode=mode) == (7, True)
    assert runs == [1]


@pytest.mark.parametrize("what", ["request", "reply"])
@pytest.mark.parametrize(("word", "state"), [("ABANDON", "released"), ("RENEW", "unknown")])
def test_a_lost_end_without_a_value(connect, proxy, db, key, what, word, state):
    proxy.lose(what, word)
    connect(proxy).run(key, lambda op: op.release() if word == "ABANDON" else op.outcome_unknown())
    eventually(lambda: patient(db).dedup_info("hapax:" + key, tokens=True)["state"] == state)


@pytest.mark.parametrize("what", ["request", "reply"])
def test_commands_and_lost_messages(connect, proxy, db, key, what):
    client = connect(proxy)
    proxy.lose(what, "INCRBY")
    assert client.execute_once("INCRBY", key, 5) == int(db.get(key)) == 5
    proxy.lose(what, "BEGIN")
    assert client.idem_begin(key + "i", "f", "me", 60).state == "acquired"
    proxy.lose(what, "CLAIM")
    assert client.dedup_claim(key + "d", 60).state == "claimed"
    proxy.lose(what, "ONCE")
    with pytest.raises(hapax.StoreUnavailable):  # a repeat could say False to the first caller
        client.once(key + "o", 60)


def test_once_notices_a_closed_connection(connect, proxy, key):
    client = connect(proxy)
    proxy.lose("close", "ONCE")
    assert client.once(key, 60)
    eventually(lambda: proxy.closed)
    if hasattr(client, "loop"):
        client.loop.run_until_complete(asyncio.sleep(0.01))
    assert not client.once(key, 60)


@pytest.mark.parametrize("mode", ["hold", "strict"])
@pytest.mark.parametrize("what", ["reply", "late"])
def test_a_claim_without_a_reply_is_freed(connect, proxy, db, key, clock, mode, what):
    proxy.lose(what, STEPS[mode][0], meanwhile=clock.time_out)
    client = connect(proxy)
    with pytest.raises(hapax.StoreUnavailable):
        client.run(key, never, mode=mode, lease=HOUR)
    assert client.drain(60)
    if what == "late":  # the first look has found nothing
        proxy.deliver()
    assert patient(db).run(key, lambda op: 1, mode=mode, wait=60) == (1, False)


def test_a_silent_server_is_not_awaited_for_ever(connect, proxy, key):
    client = connect(proxy, timeout=0.05)
    proxy.fault = lambda request: "silence" if key.encode() in request else None
    for call in lambda: client.idem_info(key), lambda: client.run(key, never):
        with pytest.raises(hapax.StoreUnavailable, match="Timeout"):
            call()


def test_a_pause_of_the_process_is_no_wait_for_a_connection(connect, proxy, key, clock, monkeypatch):
    client = connect(proxy)
    proxy.lose("request", key, meanwhile=clock.time_out)
    with pytest.raises(hapax.StoreUnavailable):
        client.idem_info(key)
    monkeypatch.setattr("hapax._clock.now_s", lambda: clock.time_out() or clock())
    assert client.idem_info(key) is None


def test_a_renewal_leaves_a_silent_connection(connect, proxy, key):
    """A renewal may take a third of the lease, which is far less than the timeout."""

    def work(op):
        proxy.lose("silence", "RENEW")
        sent = len(proxy.requests)
        eventually(lambda: len(proxy.requests) > sent + 1)

    assert connect(proxy, timeout=HOUR).run(key, work, lease=0.3) == (None, False)


def test_a_protected_strict_record_is_used_up(tmp_path, clock):
    with Server(tmp_path, "--idem-protect", "yes") as server, Proxy(server.ready().port) as proxy:
        client = patient(redis.Redis("127.0.0.1", proxy.port))
        proxy.lose("reply", "BEGIN", meanwhile=clock.time_out)
        with pytest.raises(hapax.StoreUnavailable):
            client.run("k", never, mode="strict")
        with pytest.raises(hapax.NotReplayable):
            client.run("k", never, mode="strict", wait=60)


@pytest.mark.parametrize("mode", ["hold", "strict"])
@pytest.mark.parametrize("what", ["request", "refuse"])
def test_a_value_waits_for_the_server(connect, proxy, db, key, clock, mode, what, monkeypatch):
    monkeypatch.setattr("hapax._runner._MAX_BACKLOG_BYTES", 100_000)
    client, value = connect(proxy), "x" * 100_000
    proxy.lose(what, STEPS[mode][1], then=what, meanwhile=clock.time_out)
    with pytest.raises(hapax.NotRecorded):
        client.run(key, lambda op: value, mode=mode, lease=HOUR)
    with pytest.raises(hapax.InProgress):
        client.run(key, never, mode=mode)
    with pytest.raises(hapax.StoreUnavailable, match="results wait"):
        client.run(key + "new", never)
    assert not client.drain(0)
    proxy.repair()
    assert client.drain(60)
    assert patient(db).run(key, never, mode=mode) == (value, True)
    assert client.run(key + "new", lambda op: 1) == (1, False)


@pytest.mark.parametrize("mode", MODES)
def test_a_record_that_is_lost_during_the_work_does_not_run_again(client, db, key, mode):
    def work(op):
        db.execute_command("DELEX", "hapax:" + key)
        with ThreadPoolExecutor() as pool:
            for fingerprint, error in (None, hapax.InProgress), ("another", hapax.KeyReused):
                with pytest.raises(error):
                    pool.submit(run_here, fingerprint).result()
        return 1

    def run_here(fingerprint):  # with the same client, in another thread and event loop
        result = getattr(client, "client", client).run(key, never, mode=mode, fingerprint=fingerprint)
        return asyncio.run(result) if inspect.iscoroutine(result) else result

    assert client.run(key, work, mode=mode) == (1, False)
    assert patient(db).run(key, never, mode=mode) == (1, True)


def test_a_slow_claim_does_not_take_over_from_its_own_process(proxy, db, key):
    client, started, finish = patient(redis.Redis("127.0.0.1", proxy.port)), threading.Event(), threading.Event()

    def overtake(request):
        if b"CLAIM" in request:
            proxy.repair()
            owners.append(pool.submit(client.run, key, lambda op: started.set() or finish.wait(), lease=HOUR))
            started.wait()
            db.execute_command("DELEX", "hapax:" + key)

    owners, proxy.fault = [], overtake
    with ThreadPoolExecutor() as pool:
        try:
            with pytest.raises(hapax.InProgress):
                client.run(key, never, lease=HOUR)
        finally:
            finish.set()
    assert owners[0].result() == (True, False)


def test_the_lease_is_renewed_while_the_function_blocks(connect, proxy, db, key, clock):
    """With asyncio, the function blocks the event loop."""

    def block(op):
        end_lease(db, "hapax:" + key)
        proxy.lose("request", "RENEW")
        clock.skip(HOUR / 3)
        eventually(lambda: info(db, key)["lease_ms"] > 60_000)

    connect(proxy).run(key, block, lease=HOUR)


def test_the_lease_is_renewed_while_a_result_waits_for_the_event_loop(proxy, db, key, loop, clock):
    client = hapax.AsyncClient(redis.asyncio.Redis(host="127.0.0.1", port=proxy.port), timeout=TIMEOUT)
    renewed = []

    def block():
        end_lease(db, "hapax:" + key)
        clock.skip(HOUR / 3)
        renewed.append(eventually(lambda: info(db, key)["lease_ms"] > 60_000))

    async def work(op):
        await client.aclose()  # so that the result needs a new connection
        loop.call_soon(block)

    assert loop.run_until_complete(client.run(key, work, lease=HOUR)) == (None, False)
    loop.run_until_complete(client.aclose())
    assert renewed


def test_the_owner_learns_of_its_loss(client, db, key, clock):
    def lose(op):
        assert not op.lost
        other = patient(db)
        other.dedup_abandon("hapax:" + key, other.dedup_info("hapax:" + key, tokens=True)["token"])
        other.run(key, lambda op: "second")
        clock.skip(HOUR / 3)
        eventually(lambda: op.lost)
        return "first"

    with pytest.raises(hapax.OwnershipLost):
        client.run(key, lose, lease=HOUR)
    assert client.run(key, never).value == "second"


@pytest.mark.parametrize(("word", "state"), [("CLAIM", "released"), ("ACCEPT", "accepted"), (None, "unknown")])
def test_a_cancelled_task(proxy, db, key, loop, word, state):
    client = hapax.AsyncClient(redis.asyncio.Redis(host="127.0.0.1", port=proxy.port), timeout=TIMEOUT)

    async def pay(op):
        if not word:
            task.cancel()
            await asyncio.sleep(60)

    def cancel():
        if task.cancel():  # asyncio.wait_for in redis-py can swallow a cancellation
            loop.call_later(0.05, cancel)

    def fault(request):
        if word and word.encode() in request and not task.done():
            loop.call_soon_threadsafe(cancel)
            return "silence" if word == "CLAIM" else "request"

    proxy.fault, task = fault, loop.create_task(client.run(key, pay))
    with pytest.raises(asyncio.CancelledError):
        loop.run_until_complete(task)
    eventually(lambda: info(db, key).get("state") == state)
    loop.run_until_complete(client.aclose())


OWNER = """
import os, sys, time, hapax, redis
client = hapax.Client(redis.Redis.from_url(sys.argv[1]), timeout=60)
def work(op):
    if os.fork() == 0:  # the child lives on, and renews its own operation
        client.run(sys.argv[2] + "child", lambda op: time.sleep(600), lease=0.3)
    time.sleep(600)
client.run(sys.argv[2], work, lease=0.3)
"""


def test_sigkill_of_an_owner_that_has_forked(server, db, key):
    with Process(sys.executable, "-c", OWNER, server.url, key) as owner:
        eventually(lambda: (child := info(db, key + "child")).get("age_ms", 0) > 400 and child["lease_ms"] > 0)
        os.kill(owner.process.pid, 9)
        with pytest.raises(hapax.OutcomeUnknown):
            patient(db).run(key, never, wait=60)


def test_a_forked_child_has_its_own_connections(server, db, key):
    client = patient(db)
    client.run(key, lambda op: 0)
    before = db.info("stats")["total_connections_received"]
    if (pid := os.fork()) == 0:
        with contextlib.suppress(BaseException):
            os._exit(client.run(key, never).value)
        os._exit(1)
    assert os.waitpid(pid, 0)[1] == client.run(key, never).value == 0
    assert db.info("stats")["total_connections_received"] > before


@pytest.mark.parametrize("slots", ["no", "yes"], ids=["sentinel", "cluster"])
def test_the_leader_changes_while_functions_run(tmp_path, loop, clock, slots):
    ports = [free_port() for _ in range(3)]
    flags = "--cluster-nodes", cluster_nodes(*ports), "--cluster-enabled", slots

    def leader():
        """On a busy machine, the nodes can choose another leader at any time."""
        return eventually(
            lambda: next((n for n in nodes if n.ask("INFO").get("min_slaves_good_slaves") == 2), None),
            [redis.RedisError],
        )

    def hand_over(old):
        if leader() is not old:
            return True
        old.ask("FAILOVER")
        return False

    def connect(library):
        if slots == "yes":  # it is told of one node only
            return library.RedisCluster(host="127.0.0.1", port=leader().port)
        return library.sentinel.Sentinel([("127.0.0.1", port) for port in ports]).master_for("mymaster")

    async def outer(op):
        assert await waiting.execute_once("INCR", "a{b}c") == 2
        assert blocking.run("inner", inner, lease=HOUR) == (1, False)
        return 2

    def inner(op):
        first = leader()
        eventually(lambda: hand_over(first), [redis.RedisError])
        assert blocking.execute_once("INCR", "a{b}c") == 3
        leader().kill()
        before = op._safe_until_ms
        clock.skip(HOUR / 3)
        eventually(lambda: op._safe_until_ms > before)  # renewed at the third leader
        return 1

    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(Server(tmp_path / str(port), *flags, port=port)) for port in ports]
        leader()
        not_yet = redis.RedisError, redis.exceptions.RedisClusterException
        blocking = eventually(lambda: hapax.Client(connect(redis), timeout=TIMEOUT), not_yet)
        waiting = hapax.AsyncClient(connect(redis.asyncio), timeout=TIMEOUT)
        assert blocking.execute_once("INCR", "a{b}c") == blocking.execute_once("INCR", "plain") == 1
        assert loop.run_until_complete(waiting.run("outer", outer, lease=HOUR)) == (2, False)
        assert [blocking.run(name, never).value for name in ("inner", "outer")] == [1, 2]
        loop.run_until_complete(waiting.aclose())


@pytest.mark.parametrize("what", [None, "reply"])
def test_an_owner_that_returns_after_an_operator(connect, proxy, db, key, what):
    def slow(op):
        operator = patient(db)
        operator.dedup_accept("hapax:" + key, operator.dedup_info("hapax:" + key, tokens=True)["token"], '"resolved"')
        proxy.lose(what, "INFO")
        return "mine"

    with pytest.raises(hapax.OwnershipLost):
        connect(proxy).run(key, slow)
    assert connect(proxy).run(key, never).value == "resolved"


def test_an_owner_that_may_not_read_the_result(connect, proxy, key):
    proxy.before_reply = lambda request: b"ACCEPT" in request and proxy.lose("forbid", "WITHTOKENS")
    proxy.lose("reply", "ACCEPT")
    assert connect(proxy).run(key, lambda op: 1) == (1, False)
    assert b"WITHTOKENS" in proxy.requests[-1]


def test_a_claim_that_arrives_after_its_lease_does_not_run(connect, proxy, db, key, clock):
    def take_over(request):
        if b"CLAIM" in request:
            proxy.before_reply = lambda request: None
            end_lease(db, "hapax:" + key)
            patient(db).run(key, lambda op: "second", mode="lease", wait=60)
            clock.skip(HOUR)

    proxy.before_reply = take_over
    assert connect(proxy).run(key, never, mode="lease", lease=HOUR, wait=2 * HOUR) == ("second", True)


BLOCKED = """
import ctypes, os, sys
if sys.argv[3] == "gevent":
    from gevent import monkey
    monkey.patch_all()
import hapax, redis, unittest.mock
client, c = hapax.Client(redis.Redis.from_url(sys.argv[1]), timeout=60), ctypes.CDLL(None)
# A forked child inherits the renewer, but not its thread. We get that state by never starting the thread.
# If a second thread exists during a fork in C, CPython itself can hang in the child.
with unittest.mock.patch("threading.Thread.start"):
    client.run(sys.argv[2] + "first", lambda op: 0, lease=600)
if sys.argv[3] == "fork in C" and ctypes.PyDLL(None).fork():  # as in uWSGI, Python's handlers do not run
    os.wait()
client.run(sys.argv[2], lambda op: c.sleep(600), lease=0.3)
"""


@pytest.mark.parametrize("how", ["gevent", "fork in C"])
def test_the_lease_is_renewed_in_other_kinds_of_workers(server, db, key, how):
    with Process(sys.executable, "-c", BLOCKED, server.url, key, how):
        eventually(lambda: (now := info(db, key)).get("age_ms", 0) > 400 and now["lease_ms"] > 0)


INTERRUPTED = """
from gevent import monkey
monkey.patch_all()
import sys, gevent, hapax, redis
client = hapax.Client(redis.Redis.from_url(sys.argv[1], max_connections=16), timeout=60)
def ask(name):
    for n in range(20):
        with gevent.Timeout(n / 1000, False):
            assert client.execute_once("EVAL", "return ARGV[1]", 0, f"{name} {n}").decode() == f"{name} {n}"
gevent.joinall([gevent.spawn(ask, name) for name in range(40)], raise_error=True)
connection = client._commands._connection
assert all(connection._pool(connection.map.first_group).turns.acquire(blocking=False) for _ in range(16))
"""


def test_timeouts_of_gevent_mix_up_no_reply_and_lose_no_connection(server):
    with Process(sys.executable, "-c", INTERRUPTED, server.url) as program:
        assert program.process.wait(60) == 0


@pytest.mark.parametrize("mode", ["hold", "strict"])
@pytest.mark.parametrize("limit", [None, 2])
def test_a_burst_of_waiters_neither_exhausts_the_server_nor_stops_the_owners(proxy, key, loop, mode, limit):
    client = hapax.AsyncClient(
        redis.asyncio.Redis(host="127.0.0.1", port=proxy.port, max_connections=limit), timeout=600
    )

    async def burst():
        calls = (client.run(f"{key}{n % 5}", lambda op: op.id, mode=mode, wait=600, lease=600) for n in range(100))
        return await asyncio.wait_for(asyncio.gather(*calls), 60)

    results = loop.run_until_complete(burst())
    loop.run_until_complete(client.aclose())
    assert [result.value for result in results] == [f"{key}{n % 5}" for n in range(100)]
    assert sum(not result.replayed for result in results) == 5
    assert proxy.connections <= (limit or (100 if has("redis", "8") else 64))


def test_calls_that_wait_for_a_connection_give_up_on_a_silent_server(proxy, key, loop):
    client = hapax.AsyncClient(redis.asyncio.Redis(host="127.0.0.1", port=proxy.port, max_connections=1), timeout=0.1)
    proxy.fault = lambda request: "silence"
    calls = [loop.create_task(client.idem_info(key)) for _ in range(30)]
    loop.run_until_complete(asyncio.wait(calls))
    assert {type(call.exception()) for call in calls} == {hapax.StoreUnavailable}
    assert proxy.connections < 30


def test_a_log_handler_that_raises_does_not_stop_renewals(connect, proxy, key, clock, monkeypatch):
    class Failing(logging.Handler):
        def emit(self, record):
            raise OSError("the log service is away")

    def work(op):
        clock.skip(HOUR / 3)
        eventually(lambda: sum(b"RENEW" in request for request in proxy.requests) > 1)

    monkeypatch.setattr(logging.getLogger("hapax"), "handlers", [Failing()])
    proxy.lose("refuse", "RENEW")
    assert connect(proxy).run(key, work, lease=HOUR) == (None, False)


@pytest.mark.parametrize("step", ["connect", "CLAIM", "ACCEPT", "ONCE"])
def test_a_blocked_event_loop_is_no_outage(proxy, key, loop, step, clock):
    client = hapax.AsyncClient(redis.asyncio.Redis(host="127.0.0.1", port=proxy.port), timeout=60)
    blocked = threading.Event()

    def block():
        clock.time_out()
        blocked.set()

    def before_reply(request):
        if step.encode() in request and not blocked.is_set():
            loop.call_soon_threadsafe(block)
            blocked.wait()

    async def main():
        if step == "connect":
            loop.call_soon(block)
        assert await client.run(key, lambda op: 1, mode="lease", lease=HOUR) == (1, False)
        assert await client.once(key, 60)
        await client.aclose()

    proxy.before_reply = before_reply
    loop.run_until_complete(main())
    assert blocked.is_set()


def test_a_waiter_outlasts_a_blocked_event_loop(proxy, db, key, loop, clock, monkeypatch):
    client = hapax.AsyncClient(redis.asyncio.Redis(host="127.0.0.1", port=proxy.port), timeout=TIMEOUT)
    token = patient(db).dedup_claim("hapax:" + key, HOUR).token

    async def blocked(seconds, is_async):
        patient(db).dedup_accept("hapax:" + key, token, "1")
        proxy.before_reply = lambda request: time.sleep(0.05)  # longer than what is left of the timeout
        clock.time_out()

    monkeypatch.setattr("hapax._clock.sleep", blocked)
    assert loop.run_until_complete(client.run(key, never, lease=HOUR, wait=HOUR)) == (1, True)
    loop.run_until_complete(client.aclose())


@pytest.mark.parametrize("slots", ["yes", "no"])
def test_a_late_reply_is_given_up_when_another_node_leads(tmp_path, loop, slots):
    ports = [free_port() for _ in range(3)]
    flags = "--cluster-nodes", cluster_nodes(*ports), "--cluster-enabled", slots

    def leader():
        return next((node for node in nodes if node.ask("INFO").get("min_slaves_good_slaves") == 2), None)

    def connect(library):
        if slots == "yes":
            return library.RedisCluster("127.0.0.1", first.port)
        return library.sentinel.Sentinel([("127.0.0.1", port) for port in ports]).master_for("mymaster")

    with ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(Server(tmp_path / str(port), *flags, port=port)) for port in ports]
        first = eventually(leader, [redis.RedisError])
        blocking = hapax.Client(connect(redis), timeout=2 * TIMEOUT)
        waiting = hapax.AsyncClient(connect(redis.asyncio), timeout=2 * TIMEOUT)
        calls = [lambda: blocking.dedup_info("k"), lambda: loop.run_until_complete(waiting.dedup_info("k"))]
        assert [call() for call in calls] == [None, None]
        os.kill(first.process.pid, signal.SIGSTOP)
        assert list(pool.map(lambda call: call(), calls, timeout=TIMEOUT)) == [None, None]
        loop.run_until_complete(waiting.aclose())


def test_a_leader_that_hangs_is_left(tmp_path, loop):
    ports = [free_port() for _ in range(3)]
    flags = "--cluster-nodes", cluster_nodes(*ports), "--cluster-enabled", "no"

    def leader():
        return next((node for node in nodes if node.ask("INFO").get("min_slaves_good_slaves") == 2), None)

    def connect(library):
        addresses = sorted((("127.0.0.1", port) for port in ports), key=lambda address: address[1] != first.port)
        return library.sentinel.Sentinel(addresses).master_for("mymaster", socket_timeout=1)

    def hang(op):
        os.kill(first.process.pid, signal.SIGSTOP)
        return 1

    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(Server(tmp_path / str(port), *flags, port=port)) for port in ports]
        first = eventually(leader, [redis.RedisError])
        blocking, waiting = (
            hapax.Client(connect(redis), timeout=60),
            hapax.AsyncClient(connect(redis.asyncio), timeout=60),
        )
        outer = waiting.run("outer", lambda op: blocking.run("inner", hang, mode="lease").value, mode="lease")
        assert loop.run_until_complete(outer) == (1, False)
        assert [blocking.run(name, never, mode="lease") for name in ("inner", "outer")] == [(1, True)] * 2
        loop.run_until_complete(waiting.aclose())
