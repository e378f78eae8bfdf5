"""run, the decorator and the commands, each with and without asyncio."""

import asyncio
import inspect
import itertools
import json
import math
import socketserver
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from decimal import Decimal

import pytest
import redis
import redis.asyncio
from kit import HOUR, MODES, TIMEOUT, VECTORS, Proxy, Server, eventually, free_port, never, patient

import hapax


def raising(error):
    def fn(operation):
        raise error

    return fn


@pytest.mark.parametrize("mode", MODES)
def test_two_round_trips_and_one_for_a_replay(connect, proxy, key, mode):
    client = connect(proxy)
    value = {"pair": [1, "é"], "7": None}
    assert client.run(key, lambda op: {"pair": (1, "é"), 7: None}, mode=mode, fingerprint={"a": 1}, lease=HOUR) == (
        value,
        False,
    )
    assert len(proxy.requests) == 2
    assert client.run(key, never, mode=mode, fingerprint={"a": 1.0}) == (value, True)
    assert len(proxy.requests) == 3
    for other in {"a": 2}, None, '{"a":1}':
        with pytest.raises(hapax.KeyReused):
            client.run(key, never, mode=mode, fingerprint=other)


def test_the_record(any_client, key):
    operation = []
    any_client.run(key, lambda op: operation.extend((op, hapax.current_operation())) or "é")
    info = any_client.dedup_info("hapax:" + key, tokens=True)
    assert (info["hold"], info["label"], info["retain_ms"], info["result"]) == (1, key, 86400000, '"é"'.encode())
    assert operation[0] is operation[1]
    assert (operation[0].id, operation[0].fence) == (key, info["fence"])
    with pytest.raises(LookupError):
        hapax.current_operation()


def test_vectors_of_fingerprints(client, key):
    for n, v in enumerate(VECTORS["runFingerprints"]):
        value = (
            json.loads(v["json"]) if "json" in v else bytes.fromhex(v["bytesHex"]) if "bytesHex" in v else v.get("text")
        )
        client.run(f"{key}{n}", lambda op: None, fingerprint=value)
        assert client.dedup_info(f"hapax:{key}{n}", tokens=True)["fingerprint"].decode() == v["fingerprint"], v


def test_bad_arguments_send_nothing(connect, proxy):
    client, loop = connect(proxy), []
    loop.append(loop)
    for value in object(), [{1: object()}], "\ud800", ["\ud800"], loop:
        with pytest.raises((TypeError, ValueError)):
            client.run("k", never, fingerprint=value)
    for key in "", None, 7:
        with pytest.raises((TypeError, ValueError), match="key"):
            client.run(key, never)
    for name, value in ("mode", "held"), ("lease", 0), ("retention", timedelta(days=31)), ("wait", math.nan):
        with pytest.raises(ValueError, match=name):
            client.run("k", never, **{name: value})
    assert proxy.requests == []


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("value", [object(), "\ud800", "x" * (4 << 20)], ids=["object", "text", "large"])
def test_a_value_that_cannot_be_stored_never_runs_again(client, key, mode, value):
    with pytest.raises(hapax.NotReplayable, match="cannot be stored"):
        client.run(key, lambda op: value, mode=mode)
    with pytest.raises(hapax.NotReplayable):
        client.run(key, never, mode=mode)


@pytest.mark.parametrize(
    ("mode", "error", "then"),
    [
        ("hold", OSError, hapax.OutcomeUnknown),
        ("lease", OSError, None),
        ("strict", OSError, hapax.NotReplayable),
        ("hold", hapax.NothingDone, None),
        ("strict", hapax.NothingDone, hapax.NotReplayable),
    ],
)
def test_an_exception(any_client, key, mode, error, then):
    with pytest.raises(error):
        any_client.run(key, raising(error()), mode=mode)
    if then:
        with pytest.raises(then):
            any_client.run(key, never, mode=mode, wait=60)
    else:
        assert any_client.run(key, lambda op: 2, mode=mode) == (2, False)


def test_release_and_outcome_unknown(any_client, key):
    first = any_client.run(key, lambda op: op.release() or op.fence).value
    assert any_client.run(key, lambda op: op.outcome_unknown() or op.release() or op.fence).value > first
    with pytest.raises(hapax.OutcomeUnknown):
        any_client.run(key, never, wait=60)


def test_nothing_done_releases_only_the_inner_operation(db, key):
    client = patient(db)
    with pytest.raises(hapax.NothingDone):
        client.run(key, lambda op: client.run(key + "inner", raising(hapax.NothingDone())))
    assert client.dedup_info(f"hapax:{key}inner", tokens=True)["state"] == "released"
    eventually(lambda: client.dedup_info("hapax:" + key)["state"] == "unknown")


@pytest.mark.parametrize("mode", MODES)
def test_waiting_for_another_attempt(connect, proxy, db, key, mode):
    def owner(op):
        with pytest.raises(hapax.InProgress):
            client.run(key, never, mode=mode, wait=0.01)
        sent = len(proxy.requests)
        waiter = pool.submit(client.run, key, never, mode=mode, wait=60)
        eventually(lambda: len(proxy.requests) > sent + 1)
        waiters.append(waiter)
        return 7

    client, waiters = connect(proxy), []
    with ThreadPoolExecutor() as pool:
        patient(db).run(key, owner, mode=mode)
    assert waiters[0].result() == (7, True)


def test_many_threads_run_once(db, key):
    client, runs = patient(db), []
    with ThreadPoolExecutor(16) as pool:
        values = list(
            pool.map(
                lambda n: client.run(f"{key}{n % 8}", lambda op: runs.append(n) or n % 8, wait=60).value, range(160)
            )
        )
    assert values == [n % 8 for n in range(160)]
    assert len(runs) == 8


@pytest.mark.parametrize(
    "settings", [{"decode_responses": True}, {"protocol": 3}, {"db": 3}, {"encoding": "latin-1"}], ids=str
)
def test_settings_of_redis_py(library, wrap, server, key, settings):
    if "protocol" in settings and "protocol" not in inspect.signature(library.Redis).parameters:
        settings = {}  # before redis-py 5
    client = wrap(library.Redis(host="127.0.0.1", port=server.port, **settings))
    assert [client.run(key + "é", lambda op: "€") for _ in range(2)] == [("€", False), ("€", True)]
    assert redis.Redis.from_url(server.url, db=settings.get("db", 0)).exists(f"hapax:{key}é")
    assert client.execute_once("SET", key, "v") == ("OK" if "decode_responses" in settings else b"OK")


def test_a_password_and_a_unix_socket(library, wrap, tmp_path_factory):
    folder = tmp_path_factory.mktemp("unix")
    with Server(folder, "--requirepass", "secret", "--unixsocket", folder / "s") as server:
        server.url = server.url.replace("//", "//:secret@")
        server.ready()
        client = wrap(library.Redis(unix_socket_path=str(folder / "s"), password="secret"))
        assert client.run("k", lambda op: 1).value == 1
        with pytest.raises(hapax.StoreUnavailable, match="password"):
            wrap(library.Redis(unix_socket_path=str(folder / "s"), password="wrong")).run("k", never)


def test_tls(library, wrap, tmp_path):
    cert, secret, port = str(tmp_path / "cert"), tmp_path / "key", free_port()
    openssl = [
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-subj",
        "/CN=test",
        "-addext",
    ]
    subprocess.run([*openssl, "subjectAltName=IP:127.0.0.1", "-out", cert, "-keyout", secret], check=True)
    flags = "--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", secret, "--tls-auth-clients", "no"
    with Server(tmp_path, *flags) as server:
        server.ready()
        client = wrap(library.Redis(host="127.0.0.1", port=port, ssl=True, ssl_ca_certs=cert))
        assert [client.run("k", lambda op: 1) for _ in range(2)] == [(1, False), (1, True)]
        assert [client.once("o", 60) for _ in range(2)] == [True, False]
        with pytest.raises(hapax.StoreUnavailable, match=r"(?i)certificate|error 1 |timeout"):
            wrap(library.Redis(host="127.0.0.1", port=port, ssl=True), timeout=0.05).run("k", never)


def test_a_cluster_client_with_settings(library, wrap, tmp_path):
    settings = {"decode_responses": True, "password": "secret"} | ({"protocol": 3} if redis.VERSION[0] >= 5 else {})
    with Server(tmp_path, "--cluster-enabled", "yes", "--requirepass", "secret") as server:
        server.url = server.url.replace("//", "//:secret@")
        client = wrap(library.RedisCluster(host="127.0.0.1", port=server.ready().port, **settings))
        assert [client.run("k", lambda op: 1) for _ in range(2)] == [(1, False), (1, True)]
        assert client.execute_once("SET", "a", "b") == "OK"


def test_a_credential_provider_and_a_remapped_address(library, wrap, tmp_path):
    if "address_remap" not in inspect.signature(library.RedisCluster).parameters:
        return  # before redis-py 4.5.5

    class Provider(redis.CredentialProvider):
        def get_credentials(self):
            return ("secret",)

        async def get_credentials_async(self):
            return ("secret",)

    with Server(tmp_path, "--cluster-enabled", "yes", "--requirepass", "secret") as server, Proxy(server.port) as proxy:
        server.url = server.url.replace("//", "//:secret@")
        settings = {"credential_provider": Provider(), "address_remap": lambda _: ("127.0.0.1", proxy.port)}
        client = wrap(library.RedisCluster(host="127.0.0.1", port=server.ready().port, **settings))
        assert client.run("k", lambda op: 1, lease=HOUR) == (1, False)
        assert len(proxy.requests) == 2


def test_the_decorator(db, key):
    client, runs = patient(db), []
    once = client.idempotent(shared_keys=True, key=lambda order, amount: order)

    @once
    def pay(order, amount=5):
        runs.append(amount)
        return hapax.current_operation().id

    @once
    def refund(order, amount=5):
        never(None)

    assert pay(key) == pay(amount=5, order=key) == key
    assert runs == [5]
    for other in lambda: pay(key, 6), lambda: refund(key):
        with pytest.raises(hapax.KeyReused):
            other()


def test_decorated_functions_do_not_share_a_value(db, key):
    once = patient(db).idempotent(key=lambda *_: key, fingerprint=lambda *_: 5)

    class Card:
        @once
        def pay(self):
            return "card"

    class Bank:
        @once
        def pay(self):
            return "bank"

    assert Card().pay() == "card"
    with pytest.raises(hapax.KeyReused):
        Bank().pay()


def test_the_decorator_with_asyncio(server, key):
    client, runs = hapax.AsyncClient(redis.asyncio.Redis.from_url(server.url), timeout=TIMEOUT), []

    @client.idempotent(shared_keys=True, key=lambda amount: key, fingerprint=str, wait=60)
    async def pay(amount):
        runs.append(amount)
        await asyncio.sleep(0)
        return str(amount)

    async def main():
        values = await asyncio.gather(*(pay(Decimal("1.50")) for _ in range(10)))
        await client.aclose()
        return values

    assert asyncio.run(main()) == asyncio.run(main()) == ["1.50"] * 10
    assert len(runs) == 1


def test_mixing_up_asyncio_is_refused(db, key):
    async def pay(op):
        never(op)

    for make in lambda: hapax.AsyncClient(db), lambda: hapax.Client(redis.asyncio.Redis()), lambda: hapax.Client("url"):
        with pytest.raises(TypeError, match="client"):
            make()
    with pytest.raises(TypeError, match="AsyncClient"):
        patient(db).run(key, pay)
    assert patient(db).run(key, lambda op: 1) == (1, False)


def test_idem(any_client, key):
    assert any_client.idem_info(key) is None
    assert any_client.idem_await(key, "f", 1).state == "missing"
    assert any_client.idem_begin(key, "f", "me", 60).state == "acquired"
    assert any_client.idem_begin(key, "f", "you", 60).state == any_client.idem_await(key, "f", 0.01).state == "pending"
    assert [any_client.idem_owns(key, "f", owner) for owner in ("me", "you")] == [True, False]
    assert [any_client.idem_complete(key, "f", owner, b"\xff") for owner in ("you", "me")] == [False, True]
    assert any_client.idem_begin(key, "f", "you", 60) == any_client.idem_await(key, "f", 1) == ("completed", b"\xff")
    assert any_client.idem_info(key, tokens=True)["owner"] == b"me"
    with pytest.raises(redis.ResponseError, match="BADRECORD"):
        any_client.dedup_claim(key, 1)
    with pytest.raises(hapax.StoreUnavailable, match="BADRECORD"):
        any_client.run(key + "x", lambda op: 1, mode="strict") and any_client.run(key + "x", never)


def test_dedup(any_client, key):
    first = any_client.dedup_claim(key, 60, retention=timedelta(hours=1), fingerprint="f", hold=True, label="é")
    assert 0 < any_client.dedup_claim(key, 60, wait=0.01).remaining <= 61
    assert any_client.dedup_claim(key, 60, fingerprint="g").state == "conflict"
    assert any_client.dedup_info(key).items() >= {"label": "é", "hold": 1, "retain_ms": 3600000}.items()
    assert any_client.dedup_renew(key, first.token, 60) and any_client.dedup_abandon(key, first.token)
    second = any_client.dedup_claim(key, 60)
    assert second.fence > first.fence
    assert [any_client.dedup_accept(key, claim.token, b"") for claim in (first, second, second)] == [False, True, True]
    assert not any_client.dedup_accept(key, second.token, "another")
    assert any_client.dedup_claim(key, 60) == hapax.Claim("duplicate", result=b"")


def test_an_accepted_claim_can_be_kept_for_400_days(any_client, key):
    assert any_client.dedup_accept(key, any_client.dedup_claim(key, 60).token, "r", retention=timedelta(days=400))
    assert any_client.dedup_info(key)["ttl_ms"] > 399 * 86_400_000
    assert any_client.dedup_claim(key, 60) == hapax.Claim("duplicate", result=b"r")


def test_once_and_limit(any_client, key):
    assert [any_client.once(key, 60), any_client.once(key, 60)] == [True, False]
    assert any_client.limit(key + "l", 2, 3600) == (True, 1, 0, 1800)
    refused = any_client.limit(key + "l", 2, 3600, cost=3)
    assert not refused and refused.retry_after == math.inf


def test_a_value_that_would_lose_a_part_is_refused(client, key):
    class Form(dict):
        """As the MultiDict of Werkzeug and the QueryDict of Django."""

        def items(self):
            return [(name, values[0]) for name, values in super().items()]

        def getlist(self, name):
            return self[name]

    for n, value in enumerate([Form(a=[1, 2]), [Decimal(1), Form(a=[1, 2])]]):
        for fn in (lambda op, value=value: value), never:
            with pytest.raises(hapax.NotReplayable):
                client.run(f"{key}{n}", fn)
    assert client.run(key, lambda op: Form(a=[1])).value == {"a": 1}


@pytest.mark.parametrize("mode", MODES)
def test_drain_waits_for_a_running_operation(client, key, mode):
    running, finish = threading.Event(), threading.Event()

    def run():  # in another thread and event loop, with the same client
        result = getattr(client, "client", client).run(key, lambda op: running.set() or finish.wait(), mode=mode)
        return asyncio.run(result) if inspect.iscoroutine(result) else result

    with pytest.raises(ZeroDivisionError):
        client.run(key + "failed", lambda op: 1 / 0, mode=mode)
    with pytest.raises(hapax.KeyReused):
        client.run(key + "failed", never, mode=mode, fingerprint=1)
    assert client.drain(0)
    with ThreadPoolExecutor() as pool:
        pool.submit(run)
        running.wait()
        drained = client.drain(timedelta(milliseconds=20))
        finish.set()
        assert not drained and client.drain(60)
        assert client.run(key, never, mode=mode) == (True, True)


def test_a_value_over_the_limit_of_the_server(connect, tmp_path):
    with Server(tmp_path, "--proto-max-bulk-len", "1mb") as server:
        client = connect(server.ready())
        for mode, size_bytes in itertools.product(MODES, [(1 << 20) - 10, (1 << 20) + 10]):
            key, value = f"{mode}{size_bytes}", "x" * size_bytes
            assert client.run(key, lambda op, value=value: value, mode=mode) == (value, False)
            with pytest.raises(hapax.NotReplayable):
                client.run(key, never, mode=mode)


def test_a_server_that_is_not_hapax():
    class Redis(socketserver.StreamRequestHandler):
        def handle(self):
            while count := self.rfile.readline()[1:]:
                name, *_ = [self.rfile.read(int(self.rfile.readline()[1:]) + 2)[:-2] for _ in range(int(count))]
                self.wfile.write(b"-ERR unknown command '%s'\r\n" % name)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Redis) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            with pytest.raises(hapax.StoreUnavailable, match="Is it a Hapax server"):
                hapax.Client(redis.Redis(*server.server_address), timeout=60).run("k", never)
        finally:
            server.shutdown()


class Declined(Exception):
    pass


def charge(client, key, card, **options):
    def work(operation):
        if card != "good":
            raise Declined if card == "declined" else TimeoutError
        return card

    return client.run(key, work, fingerprint=card, nothing_done_on=Declined, **options).value


@pytest.mark.parametrize("mode", ["hold", "lease"])
def test_another_card_after_one_was_declined(any_client, key, mode):
    with pytest.raises(Declined):
        charge(any_client, key, "declined", mode=mode)
    assert charge(any_client, key, "good", mode=mode) == "good"
    with pytest.raises(hapax.KeyReused):
        charge(any_client, key, "declined", mode=mode)
    with pytest.raises(TimeoutError):
        charge(any_client, key + "2", "slow", mode=mode)
    with pytest.raises(hapax.KeyReused):  # the first card may have paid
        charge(any_client, key + "2", "good", mode=mode)


@pytest.mark.parametrize("modes", [("hold", "strict"), ("strict", "lease")])
def test_a_record_of_another_mode(any_client, key, modes):
    any_client.run(key, lambda op: 1, mode=modes[0])
    with pytest.raises(hapax.StoreUnavailable, match=r"another mode.*Use the earlier mode"):
        any_client.run(key, never, mode=modes[1])


def test_no_thread_is_left_after_close(client, library, key):
    before = set(threading.enumerate())
    client.run(key, lambda op: op.outcome_unknown(), lease=3600)
    for _ in range(2):  # a closed client can be used again
        client.run(key, never, reconcile=lambda attempt: hapax.Happened(1), reconcile_after=0)
        client.run(key + str(_), lambda op: 1, lease=3600)
        assert set(threading.enumerate()) - before
        client.close() if library is redis else client.aclose()
        assert not [thread for thread in set(threading.enumerate()) - before if thread.name.startswith("hapax")]


def test_the_settings_that_undo_the_defaults_of_redis_py_8(library, wrap, server: Server, key: str) -> None:
    """The README gives these two."""
    patient_client = library.Redis(host="127.0.0.1", port=server.port, socket_timeout=None)
    assert hapax._connection.Connection(patient_client, 30).reply_timeout_s == 30
    client = wrap(library.Redis.from_url(server.url, **({"protocol": 2} if redis.VERSION[0] >= 5 else {})))
    assert client.execute_once("ZINCRBY", key, 1.5, "a") == b"1.5"
