"""Unknown outcomes: how long they are kept, and the reconciler. The middleware and Celery have their own tests."""

import asyncio
import json
import socket
import sys
import threading
from datetime import timedelta

import pytest
import redis.asyncio
from kit import HOUR, TIMEOUT, eventually, never, patient

import hapax

DAY_MS = 86_400_000
AT_ONCE = {"reconcile_after": 0, "wait": 60}


def record(db, key):
    return patient(db).dedup_info("hapax:" + key, tokens=True)


def note_key(key):
    return f"hapax:{key}".encode() + b"\xffreconciler"


def note(db, key):
    return json.loads(db.get(note_key(key)))


@pytest.fixture
def unknown(db, key):
    """The record of an attempt at `key` that could not tell what happened."""
    patient(db).run(key, lambda op: op.outcome_unknown(), label="order 7")
    return eventually(lambda: (info := record(db, key))["state"] == "unknown" and info)


@pytest.mark.parametrize(
    ("options", "open_days", "ended_days"),
    [
        ({}, 30, 1),
        ({"retention": timedelta(days=7)}, 30, 7),
        ({"retention": timedelta(days=30)}, 30, 30),
        ({"retention": timedelta(days=2), "unknown_retention": timedelta(days=9)}, 9, 2),
        ({"unknown_retention": timedelta(days=9)}, 9, 1),
        ({"mode": "lease"}, 1, 1),
    ],
    ids=str,
)
def test_retentions(db, key, options, open_days, ended_days):
    client = patient(db)
    for name, end in (key, lambda op: None), (key + "released", hapax.Operation.release):
        held = client.run(name, lambda op, end=end: end(op) or record(db, op.id)["retain_ms"], **options).value
        assert (held, record(db, name)["retain_ms"]) == (open_days * DAY_MS, ended_days * DAY_MS)


def test_an_attempt_says_why_its_outcome_is_unknown(client, db, key):
    def fail(op):
        raise TimeoutError("the card of Ann")

    with pytest.raises(TimeoutError):
        client.run(key + "error", fail)
    client.run(key + "declared", lambda op: op.outcome_unknown())
    assert client.drain(HOUR)
    for kind, detail in ("error", "TimeoutError"), ("declared", ""):
        said, fence = (
            json.loads(db.get(f"hapax:{key}{kind}".encode() + b"\xfffailure")),
            record(db, key + kind)["fence"],
        )
        assert said == {
            "at_ms": said["at_ms"],
            "fence": fence,
            "kind": kind,
            "detail": detail,
            "host": socket.gethostname(),
        }


def test_it_happened(client, db, key, unknown):
    def reconcile(attempt):
        asked.append(attempt)
        return hapax.Happened({"paid": (5,)})

    asked = []
    for _ in range(2):
        assert client.run(key, never, reconcile=reconcile, **AT_ONCE) == ({"paid": [5]}, True)
    (attempt,) = asked
    assert (attempt.id, attempt.fence, attempt.label) == (key, unknown["fence"], "order 7")
    assert round(attempt.started.timestamp() * 1000) == unknown["claimed_at"]
    assert record(db, key)["retain_ms"] == DAY_MS
    assert note(db, key).items() >= {"said": "done", "fence": unknown["fence"]}.items()


def test_it_did_not_happen(db, key):
    @patient(db).idempotent(
        shared_keys=True, key=lambda: key, reconcile=lambda attempt: hapax.DidNotHappen(), **AT_ONCE
    )
    def pay():
        fences.append(hapax.current_operation().fence)
        return 1 / (len(fences) - 1)

    fences = []
    with pytest.raises(ZeroDivisionError):
        pay()
    assert pay() == pay() == 1
    assert fences[0] < fences[1] and note(db, key)["said"] == "nothing-done"


def test_everything_else_means_that_it_does_not_know(client, db, key, unknown):
    def fails(attempt):
        raise hapax.NothingDone("the ledger is down")

    unfit = hapax.Happened(object()), hapax.Happened(status=200)
    answers = None, True, False, "done", {}, hapax.DidNotHappen, hapax.Happened, *unfit
    for reconcile in *(lambda attempt, answer=answer: answer for answer in answers), lambda attempt: sys.exit(), fails:
        with pytest.raises(hapax.OutcomeUnknown):
            client.run(key, never, reconcile=reconcile, **AT_ONCE)
    assert note(db, key).items() >= {"said": "unsure", "detail": "NothingDone: the ledger is down"}.items()


def test_silence_means_that_it_does_not_know(client, db, key, unknown, monkeypatch):
    monkeypatch.setattr("hapax._machine.ASK_LIMIT_MS", 10)
    answer = threading.Event()
    try:
        with pytest.raises(hapax.OutcomeUnknown):
            client.run(key, never, reconcile=lambda attempt: answer.wait() and hapax.DidNotHappen(), **AT_ONCE)
    finally:
        answer.set()
    assert "no verdict" in note(db, key)["detail"]


def test_a_coroutine(server, key, unknown, loop, monkeypatch):
    client = hapax.AsyncClient(redis.asyncio.Redis.from_url(server.url), timeout=TIMEOUT)

    async def silent(attempt):
        await asyncio.Event().wait()

    async def happened(attempt):
        return hapax.Happened(1)

    with monkeypatch.context() as patch, pytest.raises(hapax.OutcomeUnknown):
        patch.setattr("hapax._machine.ASK_LIMIT_MS", 10)
        loop.run_until_complete(client.run(key, never, reconcile=silent, **AT_ONCE))
    call = client.run(key, never, reconcile=lambda attempt: happened(attempt), **AT_ONCE)
    assert loop.run_until_complete(call) == (1, True)
    loop.run_until_complete(client.aclose())
    assert not asyncio.all_tasks(loop)


def test_it_is_not_asked_too_early(client, key, unknown):
    asked = []
    with pytest.raises(hapax.OutcomeUnknown):
        client.run(key, never, reconcile=asked.append, reconcile_after=HOUR, wait=60)
    assert not asked


def test_retries_do_not_pile_up_at_it(db, key, unknown):
    def reconcile(attempt):
        try:
            client.run(key, never, reconcile=lambda attempt: None, reconcile_after=0)
        except hapax.InProgress:
            return next(verdicts)

    client, verdicts = patient(db), iter([None, hapax.Happened(1)])
    with pytest.raises(hapax.OutcomeUnknown):
        client.run(key, never, reconcile=reconcile, reconcile_after=0)
    for _ in range(2):
        assert client.run(key, never, reconcile=reconcile, reconcile_after=0) == (1, True)


def test_an_owner_that_comes_back_wins(client, db, key, unknown):
    def reconcile(attempt):
        owner = patient(db)
        owner.dedup_renew("hapax:" + key, owner.dedup_info("hapax:" + key, tokens=True)["token"], HOUR)
        return hapax.DidNotHappen()

    with pytest.raises(hapax.InProgress):
        client.run(key, never, reconcile=reconcile, reconcile_after=0)


def test_the_note_of_a_slower_retry_reports_no_failure(client, db, key, unknown):
    def reconcile(attempt):
        patient(db).run(key, lambda op: 2, reconcile=lambda attempt: hapax.DidNotHappen(), **AT_ONCE)
        return hapax.DidNotHappen()

    assert client.run(key, never, reconcile=reconcile, **AT_ONCE) == (2, True)
    assert note(db, key)["detail"] == "" and db.pttl(note_key(key)) <= DAY_MS


def test_an_answer_that_the_server_cannot_apply(connect, proxy, db, key, unknown):
    proxy.fault = lambda request: "old" if b"RECONCILED" in request else None
    with pytest.raises(hapax.OutcomeUnknown):
        connect(proxy).run(key, never, reconcile=lambda attempt: hapax.DidNotHappen(), **AT_ONCE)
    assert "too old" in note(db, key)["detail"]


@pytest.mark.parametrize("word", ["WITHTOKENS", "RECONCILED"])
@pytest.mark.parametrize(("fault", "retryable"), [("request", True), ("forbid", False)])
def test_only_an_outage_during_reconciliation_is_retryable(connect, proxy, key, unknown, word, fault, retryable):
    client, options = connect(proxy), {"reconcile": lambda attempt: hapax.Happened("paid"), **AT_ONCE}
    proxy.lose(fault, word)
    with pytest.raises(hapax.OutcomeUnknown) as raised:
        client.run(key, never, **options)
    assert raised.value.retryable is retryable
    assert client.run(key, never, **options).value == "paid"


def test_bad_options_send_nothing(proxy):
    async def coroutine(attempt):
        pass

    client = patient(redis.Redis("127.0.0.1", proxy.port))
    for options in (
        {"reconcile": "https://ledger.test"},
        {"reconcile": False},
        {"reconcile": lambda: None},
        {"reconcile": coroutine},
        {"reconcile": print, "mode": "lease"},
        {"reconcile": print, "mode": "strict"},
        {"reconcile_after": -1},
        {"reconcile_after": 60, "reconcile": print, "retention": 60, "unknown_retention": 60},
        {"retention": timedelta(days=31)},
        {"unknown_retention": 60},
        {"unknown_retention": timedelta(days=31)},
    ):
        with pytest.raises((TypeError, ValueError), match=next(iter(options))):
            client.run("k", never, **options)
        with pytest.raises((TypeError, ValueError), match=next(iter(options))):
            client.idempotent(str, **options)
    assert proxy.requests == []
