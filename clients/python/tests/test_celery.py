"""How tasks end, and what their copies do."""

import gc
import importlib
import sys
from datetime import UTC, datetime
from decimal import Decimal
from uuid import UUID

import pytest
from kit import HOUR, Process, eventually, never, patient, since, store_as_released

import hapax


@pytest.fixture(scope="module")
def flows(server):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HAPAX_URL", server.url)
        flags = "--concurrency=2", "--without-mingle", "--without-gossip", "--without-heartbeat"
        with Process(sys.executable, "-m", "celery", "-A", "flows", "worker", *flags, C_FORCE_ROOT="1"):
            yield importlib.import_module("flows")
        gc.collect()  # an AsyncResult talks to the server when it is collected


@pytest.fixture
def ends(db, key):
    """Wait for the states in which so many deliveries have ended, apart from those that went back into the queue."""
    return lambda count: sorted(eventually(lambda: db.lpop("ends:" + key)).decode() for _ in range(count))


def runs(db, key):
    return [name.decode() for name in db.lrange("ran:" + key, 0, -1)]


def twice(signature):
    """Deliver one message twice, as a broker may."""
    result = signature.freeze()
    signature.apply_async()
    signature.apply_async()
    return result


def value(result):
    return eventually(result.ready) and result.result


@pytest.mark.parametrize("mode", ["hold", "lease", "strict"])
def test_a_replacement_starts_once(flows, db, key, ends, mode):
    result = twice(flows.replacing[mode].s(key, flows.plain.s(key)))
    assert ends(3) == ["IGNORED", "IGNORED", "SUCCESS"]
    assert (value(result), runs(db, key)) == ("plain", ["replacing", "plain"])


@pytest.mark.parametrize(
    ("task", "way"),
    [("countdown_by_name", None), ("strict_countdown", None)]
    + [("countdown", way) for way in (None, "chain", "chord", "retry")],
)
def test_a_task_that_replaces_itself(flows, db, key, ends, task, way):
    result = twice(getattr(flows, task).s(key, 2, way))
    assert ends(4) == ["IGNORED"] * 3 + ["SUCCESS"]
    assert (value(result), runs(db, key)) == ("done", ["2", "1", "0"])


def test_a_copy_that_goes_back_into_the_queue_stores_no_state(flows, db, key, ends):
    result = twice(flows.gated.s(key))
    eventually(lambda: db.exists("again:" + key))
    state = result.state
    db.rpush("gate:" + key, 1)
    assert (state, ends(2), value(result)) == ("PENDING", ["SUCCESS"] * 2, "through")


def test_a_task_that_was_sent_with_pickle_keeps_its_arguments_while_it_waits(flows, db, key):
    client, record = patient(db), f"hapax:celery:flows.split:{key}"
    token = client.dedup_claim(record, HOUR).token
    result = flows.split.apply_async((key, {7: 500}), task_id=key, serializer="pickle")
    eventually(lambda: db.llen("again:" + key) >= 2)
    client.dedup_abandon(record, token)
    assert value(result) == "{7: 500}"


@pytest.mark.parametrize("grouped", [False, True])
def test_a_task_returns_the_result_of_another(flows, db, key, ends, grouped):
    from celery.result import result_from_tuple

    result = twice(flows.forward.s(key, grouped))
    assert (ends(3), runs(db, key)) == (["SUCCESS"] * 3, ["plain"])
    other = result_from_tuple(value(result), flows.app)
    assert value(other[0] if grouped else other) == "plain"


@pytest.mark.filterwarnings("error:The function's return type")
def test_only_a_delivered_task_can_return_the_result_of_another(db, key):
    from celery import Celery
    from celery.result import AsyncResult

    app = Celery(set_as_current=False)

    @app.task(base=hapax.celery.IdempotentTask, hapax=patient(db), key=lambda order: order, shared=False)
    def forward(order) -> AsyncResult:
        return app.AsyncResult("other")

    assert [forward.apply([key], throw=True).result for _ in range(2)] == [[["other", None], None]] * 2
    with pytest.raises(hapax.NotReplayable, match="cannot be stored"):
        forward(key + "direct")


def test_a_task_that_replaces_itself_in_eager_mode(flows, db, key):
    assert flows.countdown.apply((key, 2), throw=True).result == "done"
    assert runs(db, key) == ["2", "1", "0"]


def test_another_message_learns_where_the_value_of_a_replaced_task_is(flows, db, key):
    first = flows.countdown_by_name.delay(key, 1)
    assert value(first) == "done"
    assert first.id in str(value(flows.countdown_by_name.delay(key, 1)))
    assert runs(db, key) == ["1", "0"]


def test_a_replacement_by_a_group_in_a_chain(flows, db, key):
    from celery import group

    parts = group(flows.step.s(None, key, name) for name in "ab")
    result = twice(flows.replacing["hold"].s(key, parts) | flows.step.s(key, "last"))
    assert value(result) == [["a", "b"], "last"]
    assert sorted(runs(db, key)) == ["a", "b", "last", "replacing"]


@pytest.mark.parametrize(
    ("how", "states", "count"),
    [
        ("ignore", ["IGNORED", "IGNORED"], 1),
        ("reject", ["REJECTED", "REJECTED"], 1),
        ("ignore a failure", ["IGNORED", "OutcomeUnknown"], 1),
        ("reject a failure", ["OutcomeUnknown", "REJECTED"], 1),
        ("release and ignore", ["IGNORED", "IGNORED"], 2),
        ("reject nothing done", ["REJECTED", "REJECTED"], 2),
    ],
)
def test_ignore_and_reject(flows, db, key, ends, how, states, count):
    twice(flows.ending.s(key, how))
    assert (ends(2), len(runs(db, key))) == (states, count)


@pytest.mark.parametrize("kind", ["chain", "link", "linked chain", "linked group", "chord"])
def test_the_tasks_after_a_copy_run_once(flows, db, key, ends, kind):
    from celery import chord, group

    first, b, c = flows.step.s(None, key, "a"), flows.step.s(key, "b"), flows.step.s(key, "c")
    if kind == "chord":
        assert value(twice(chord([first, flows.step.s(None, key, "b")], c))) == [["a", "b"], "c"]
        ends(5)
    else:
        links = {"link": [b, c], "linked chain": [b | c], "linked group": [group(b, c)]}
        twice(first | b | c if kind == "chain" else first.set(link=links[kind]))
        assert ends(6) == ["SUCCESS"] * 6
    assert sorted(runs(db, key)) == ["a", "b", "c"]


def test_the_error_callback_of_a_copy_runs_once(flows, db, key, ends):
    twice(flows.part.si(key, "fails").on_error(flows.part.si(key, "refund")))
    assert ends(4) == ["OutcomeUnknown", "SUCCESS", "SUCCESS", "ValueError"]
    assert runs(db, key) == ["fails", "refund"]


@pytest.mark.parametrize("part", ["succeeds", pytest.param("fails", marks=since("celery", "5.7", "a chord's claim"))])
def test_a_chord_goes_on_if_the_process_that_ends_it_dies(flows, db, key, part):
    from celery import chord

    follower = flows.part.si(key, "follower").set(task_id=key)
    body = follower if part == "succeeds" else flows.part.si(key, "body").on_error(follower)
    db.set("die before:" + key, 1)
    header = chord([flows.part.si(key, part)], body, app=flows.app).delay().parent
    eventually(lambda: db.exists("again:" + key, "ends:" + key))  # the copy has met the dead process's claim
    db.pexpire(flows.app.backend.get_key_for_group(header.id, ".c"), 1)
    eventually(lambda: db.llen("ends:" + key) == 2)
    assert runs(db, key) == [part, "follower"]
    assert not db.exists("die before:" + key)


def pay_task(db, function, **options):
    from celery import Celery

    from hapax.celery import IdempotentTask

    def idempotency_key(self, *args, **kwargs):
        return self.key

    options |= {"base": IdempotentTask, "hapax": patient(db), "idempotency_key": idempotency_key}
    function.__name__ = "pay"  # Celery refuses the name of a lambda
    task = Celery(set_as_current=False).task(name="pay", shared=False, lazy=False, **options)(function)
    return lambda *args, **kwargs: task.apply(args, kwargs, throw=True).result


@pytest.mark.parametrize("options", [{}, {"autoretry_for": [hapax.NothingDone]}], ids=["plain", "autoretry"])
def test_arguments_count_by_name(db, key, options):
    pay = pay_task(db, lambda order, cents, currency="EUR": 1, key=key, **options)
    with pytest.raises(TypeError, match="cents"):
        pay("o")
    assert pay("o", 5) == 1
    pay = pay_task(db, lambda self, order, cents, currency="EUR", note=None: 2, key=key, bind=True, **options)
    assert pay("o", cents=5) == pay(cents=5, order="o") == pay("o", 5, "EUR") == 1
    for other in pay, pay_task(db, lambda order, cents, currency="USD": 3, key=key):
        with pytest.raises(hapax.KeyReused):
            other("o", 6 if other is pay else 5)


@pytest.mark.parametrize(
    "stored",  # by v0.3
    [
        pytest.param("bc4573b14d1305a030e4fa91757c3041e228727c41acf6ac07379fc56f337455", id="o, 5"),
        pytest.param("92c871ec492b14e0adc4576174b4c5f2cf59a40ed3fbf066031191b328ca08dc", id="o, cents=5"),
        pytest.param("7e2d39f4c38fb319011d7e194b84b975acd2a86e9b2e19307cc98b1b4121df5f", id="order=o, cents=5"),
        pytest.param("3cd50445fad78afa75252adf2bb7b99dc5a1948f04cf320faa4c7f3af5b2582b", id="o, 5, EUR"),
    ],
)
def test_a_record_of_the_last_release(db, key, stored):
    store_as_released(db, "hapax:celery:pay:" + key, stored, b'"old"')
    pay = pay_task(db, lambda order, cents, currency="EUR", *more, note=None, **options: "new", key=key)
    assert pay("o", 5) == pay("o", cents=5) == pay("o", 5, currency="EUR") == "old"
    for other in ("o", 6), ("o", 5, "USD"), ("o", 5, "EUR", 1):
        with pytest.raises(hapax.KeyReused):
            pay(*other)


@pytest.mark.parametrize("reconciled", [False, True])
def test_a_value_that_only_the_json_of_celery_can_carry(db, key, reconciled):
    from kombu.utils import json

    paid = {"at": datetime(2026, 1, 2, tzinfo=UTC), "amount": Decimal("1.10"), "ids": [UUID(int=1)]}
    values = [] if reconciled else [paid]
    options = {"hapax_reconcile": lambda self, attempt: hapax.Happened(paid), "hapax_reconcile_after": 0}
    pay = pay_task(db, lambda: values.pop(), key=key, **options)
    if reconciled:
        with pytest.raises(IndexError):
            pay()
    assert pay() == pay() == json.loads(json.dumps(paid))


def test_plain_json_is_stored_as_it_is(db, key):
    plain = {"__type__": "decimal", "__value__": "é"}
    pay = pay_task(db, lambda: plain, key=key)
    assert pay() == pay() == plain
    stored = patient(db).dedup_info("hapax:celery:pay:" + key, tokens=True)["result"]
    assert stored.decode() == '{"__type__":"decimal","__value__":"é"}'


def test_a_value_that_celery_cannot_carry(db, key):
    pay = pay_task(db, lambda: object(), key=key)
    for _ in range(2):
        with pytest.raises(hapax.NotReplayable):
            pay()


@pytest.mark.parametrize(
    ("mode", "releases", "end"), [("hold", False, "OutcomeUnknown"), ("hold", True, "paid"), ("lease", False, "paid")]
)
def test_retry(db, key, mode, releases, end):
    from celery import Celery

    from hapax.celery import IdempotentTask

    app = Celery(set_as_current=False)

    @app.task(base=IdempotentTask, hapax=patient(db), hapax_mode=mode, bind=True, shared=False)
    def pay(self):
        if self.request.retries:
            return "paid"
        if releases:
            hapax.current_operation().release()
        raise self.retry()

    assert end in repr(pay.apply(task_id=key).result)


class BankBusy(Exception):
    pass


@pytest.mark.parametrize(
    ("errors", "end", "count"),
    [
        ([BankBusy, BankBusy], "paid", 3),
        ([BankBusy, TimeoutError], "OutcomeUnknown", 2),
        ([TimeoutError], "nothing_done_on", 1),
        ([BankBusy] * 9, "BankBusy", 4),
    ],
)
def test_autoretry_in_hold_mode(db, key, errors, end, count):
    from celery import Celery

    app, attempts = Celery(set_as_current=False), []
    options = {"autoretry_for": (BankBusy, TimeoutError), "nothing_done_on": (BankBusy,), "shared": False}

    @app.task(base=hapax.celery.IdempotentTask, hapax=patient(db), **options)
    def pay():
        attempts.append(1)
        if len(attempts) <= len(errors):
            raise errors[len(attempts) - 1]
        return "paid"

    assert end in repr(pay.apply(task_id=key).result)
    assert len(attempts) == count


def test_wrong_options_of_a_task(db):
    for options in {"hapax_retension": 1}, {"hapax_nothing_done_on": ()}, {"nothing_done": ()}, {"hapax_wait": 1}:
        with pytest.raises(TypeError, match="has no option"):
            pay_task(db, lambda: 1, **options)
    with pytest.raises(TypeError, match="exception classes"):
        pay_task(db, lambda: 1, nothing_done_on=[BankBusy()])
    assert pay_task(db, lambda: 1, key=None, hapax_note="mine")() == 1


def test_options_that_celery_would_ignore(db):
    with pytest.raises(TypeError, match="would ignore retention=: did you mean hapax_retention="):
        pay_task(db, lambda: 1, key=None, retention=30 * 86400)
    from celery import Celery

    def pay():
        return 1

    with pytest.raises(TypeError, match="not protected: add base="):
        Celery(set_as_current=False).task(hapax=patient(db), shared=False, lazy=False)(pay)


class Money:
    def __init__(self, cents):
        self.cents = cents

    def __json__(self):
        return self.cents


@pytest.mark.parametrize("make", [Decimal, Money, lambda n: UUID(int=n), lambda n: {"at": datetime(2026, 1, n)}])
def test_an_argument_that_celery_can_send(db, key, make):
    pay = pay_task(db, lambda amount, runs=iter([1]): next(runs), key=key)  # noqa: B008
    assert pay(make(1)) == pay(make(1)) == 1
    with pytest.raises(hapax.KeyReused):
        pay(make(2))


@pytest.mark.filterwarnings("error:The function's return type")
def test_the_annotation_of_a_task(db, key):
    def row() -> Process:
        never(None)

    def money() -> Money:
        return Money(5)

    def pair() -> tuple[int, int]:
        return 1, 2

    with pytest.raises(hapax.ReturnTypeWarning, match="cannot store"):
        pay_task(db, row, key=key)()
    assert [pay_task(db, money, key=key)() for _ in range(2)] == [5, 5]
    assert [pay_task(db, pair, key=key + "2")() for _ in range(2)] == [[1, 2]] * 2  # as Celery would send it


def test_an_erased_value(db, key):
    pay = pay_task(db, lambda: 1, key=key)
    pay()
    db.execute_command("DEDUP", f"hapax:celery:pay:{key}", "ERASE")
    with pytest.raises(hapax.NotReplayable, match="erased"):
        pay()
