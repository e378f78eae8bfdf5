"""Celery runs the jobs of conformance/testdata/situations.json. A test's name is that of its row."""

import contextlib
import json
import sys
import threading
from types import SimpleNamespace

import flask
import pytest
from celery import Celery, Task, signals
from celery.exceptions import Ignore, Reject
from kit import MODES, ROOT, Process, eventually, patient, store_as_released

import hapax
from hapax._call import Fingerprint
from hapax.celery import IdempotentTask

ROWS = json.loads((ROOT / "conformance/testdata/situations.json").read_bytes())["jobs"]


class BankBusy(Exception):
    pass


@pytest.fixture
def runs():
    return []


@pytest.fixture
def make(db, runs, key):
    """Return a function that delivers a message to a new task, and gives its value, its error or its state."""

    def make(work=lambda: None, base=IdempotentTask, task_cls=None, client=None, **options):
        def pay(order, cents=5):
            runs.append(order)
            return work() or len(runs)

        app = Celery(set_as_current=False, task_cls=task_cls)
        task = app.task(name=key, base=base, hapax=client or patient(db), shared=False, lazy=False, **options)(pay)

        def deliver(*args, id="1", **kwargs):
            result = task.apply(args, kwargs, task_id=id)
            return type(result.result) if result.failed() else result.result if result.successful() else result.state

        return deliver

    return make


def test_the_table_has_no_other_rows():
    tests = {name for name in globals() if name.startswith("test_row_")}
    assert tests == {"test_row_" + row["name"].replace("-", "_") for row in ROWS}
    assert all("protects" in row["allowed"] for row in ROWS)  # each test expects that


def test_row_redelivery(make):
    pay = make()
    assert pay("o") == pay("o") == 1


def test_row_same_id_again(make):
    assert make()("o", 5) == make()("o", cents=5) == 1


class Card:
    def __init__(self, number):
        self.number = number


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("kind", [str, Card], ids=["json", "pickle"])
def test_row_same_id_other_arguments(make, mode, kind):
    pay = make(hapax_mode=mode)
    assert [pay(kind("ann")), pay(kind("bob")), pay(kind("ann"))] == [1, hapax.KeyReused, 1]


def test_other_arguments_do_not_reach_the_reconciler(make):
    pay = make(
        lambda: 1 / 0, hapax_reconcile=lambda self, _: hapax.Happened(self.request.args), hapax_reconcile_after=0
    )
    assert [pay("ann"), pay("bob"), pay("ann")] == [ZeroDivisionError, hapax.KeyReused, ["ann"]]


@pytest.mark.parametrize("mode", ["hold", "lease"])
def test_a_retry_may_have_other_arguments(db, key, mode):
    @Celery(set_as_current=False).task(base=IdempotentTask, hapax=patient(db), hapax_mode=mode, bind=True, shared=False)
    def pay(self, bank):
        if bank == "busy":
            raise self.retry(["second"], exc=hapax.NothingDone())
        return [bank, self.request.retries]

    assert [pay.apply(["busy"], task_id=key).result for _ in range(2)] == [["second", 1]] * 2


def test_a_worker_of_a_release_can_share_a_record(make, db, key):
    assert make()("o") == patient(db).run(f"celery:{key}:1", lambda op: "again").value


@pytest.mark.parametrize("function", [lambda order, cents=5: order, lambda self, order, cents=5: order])
@pytest.mark.parametrize("name", ["key", "hapax_key"])
def test_row_own_key(make, db, key, name, function):
    pay = make(**{name: function})
    assert [pay("o", id="1"), pay("o", id="2"), pay("o", 6, id="3"), pay("p", id="4")] == [1, 1, hapax.KeyReused, 2]
    assert pay("None", id="5") is pay("order:None", id="5") is ValueError
    assert make(**{name: function}, hapax_verbatim_key=True)("None", id="5") == 3
    store_as_released(db, f"hapax:celery:{key}:6", None, b'"old"')  # v0.4 ignored the option
    assert pay("q", id="6") == "old"


def test_an_own_key_that_is_the_id_of_its_task(make, db, key):
    pay = make(key=lambda order, cents: order)
    assert [pay("o", 5, id="o"), pay("o", 5, id="o"), pay("o", 5, id="2")] == [1, 1, 1]
    assert pay("o", 6, id="o") is hapax.KeyReused
    store_as_released(db, f"hapax:celery:{key}:p", Fingerprint.of(None).current, b'"old"')  # v0.4 ignored the option
    assert pay("p", 5, id="p") == "old"


def test_further_options(make):
    pay = make(key=lambda order, cents: order, fingerprint=lambda order, cents: order)
    assert pay("o", 5, id="1") == pay("o", 6, id="2") == 1
    for options in {"key": "order"}, {"wait": 5}, {"key": str, "idempotency_key": lambda self: "k"}:
        with pytest.raises(TypeError, match=f"the task pay would ignore {next(iter(options))}="):
            make(**options)


def test_the_options_that_a_refusal_names_find_the_records(make, db, key, last_release):
    old = last_release.Client(db, timeout=60)
    by_key = {"key": lambda order, cents=5: order, "hapax_verbatim_key": True}
    for id, options in ("1", {"hapax_retention": 60}), ("2", by_key):
        value = make(base=last_release.celery.IdempotentTask, client=old, **options)("order:None", id=id)
        assert make(**options)("order:None", id=id) == value == int(id)


def test_a_task_that_is_a_coroutine_function_is_refused(db):
    async def pay():
        pass

    with pytest.raises(TypeError, match=r"the task pay is a coroutine function.*AsyncClient"):
        Celery(set_as_current=False).task(base=IdempotentTask, hapax=patient(db), shared=False, lazy=False)(pay)


def in_context(base, calls):
    class FlaskTask(base):
        site = flask.Flask("shop")

        def __call__(self, *args, **kwargs):
            with self.site.app_context():
                return (self.run if calls == "run" else super().__call__)(*args, **kwargs)

    return FlaskTask


@pytest.mark.parametrize("calls", ["run", "super"])
@pytest.mark.parametrize("where", ["subclass", "before", "after", "application", "application and subclass"])
def test_row_subclass(make, runs, where, calls):
    theirs = in_context(IdempotentTask if "subclass" in where else Task, calls)
    bases = {"subclass": (theirs,), "before": (theirs, IdempotentTask), "after": (IdempotentTask, theirs)}
    pay = make(
        lambda: flask.current_app.name,
        type("Base", bases.get(where, (IdempotentTask,)), {}),
        None if where in bases else theirs,
        idempotency_key=lambda self, order: None if flask.current_app.name else "",
    )
    assert (pay("o"), pay("o"), runs) == ("shop", "shop", ["o"])


def test_a_subclass_that_avoids_us_gets_a_warning(make, key, caplog):
    class InThread(IdempotentTask):
        def __call__(self, *args):
            thread = threading.Thread(target=lambda: self.run(*args))
            thread.start()
            thread.join()

    make(base=InThread)("o")
    assert f"The task {key} is not protected" in caplog.text


def test_row_error_unhandled(make, runs):
    pay = make(lambda: 1 / 0)
    assert (pay("o"), pay("o"), runs) == (ZeroDivisionError, hapax.OutcomeUnknown, ["o"])


def test_row_nothing_done(make, runs):
    pay = make(lambda: 2 // (len(runs) - 1), nothing_done_on=ZeroDivisionError)
    assert (pay("o"), pay("o")) == (ZeroDivisionError, 2)


@pytest.mark.parametrize("chained", [False, True])
@pytest.mark.parametrize(("signal", "mode"), [(Ignore, "hold"), (Ignore, "lease"), (Reject, "hold")])
def test_row_handled_error(make, runs, signal, mode, chained):
    def work():
        try:
            raise BankBusy
        except BankBusy as error:  # the task pays at a second bank
            if chained:
                raise signal from error
            raise signal  # noqa: B904

    pay = make(work, nothing_done_on=BankBusy, hapax_mode=mode)
    assert pay("o") == pay("o") == ("IGNORED" if signal is Ignore else "REJECTED")
    assert runs == ["o"]


WORKER = """
import os, celery.signals, flask, hapax, redis
db = redis.Redis.from_url(os.environ["HAPAX_URL"])
class FlaskTask(celery.Task):
    def __call__(self, *args, **kwargs):
        with flask.Flask("shop").app_context():
            for _ in range(1 + bool(self.request.get("hapax_question"))):  # as a wrapper does that tries again
                value = self.run(*args, **kwargs)
            return value
app = celery.Celery(broker=os.environ["HAPAX_URL"], task_cls=FlaskTask)
app.conf.task_default_queue = os.environ["QUEUE"]
def reconcile(self, attempt):
    order, how = self.request.args[0], self.request.kwargs["how"]
    return hapax.Happened([order, flask.current_app.name]) if how == "paid" else hapax.DidNotHappen()
@app.task(name="pay", base=hapax.celery.IdempotentTask, hapax=hapax.Client(db, timeout=60, prefix="[a]*"),
          hapax_reconcile=reconcile, hapax_reconcile_after=0)
def pay(order, how):
    db.incr("runs:" + order)
    if how != "fine":
        raise TimeoutError
celery.signals.worker_process_init.connect(lambda **_: pay.hapax.close(), weak=False)
"""


def test_row_not_retried(server, db, key, tmp_path, capfd):
    (tmp_path / "lonely.py").write_text(WORKER)
    flags = "--concurrency=1", "--without-mingle", "--without-gossip", "--without-heartbeat"
    command = sys.executable, "-m", "celery", "--workdir", tmp_path, "-A", "lonely", "worker", *flags
    client, names = patient(db), {how: f"[a]*celery:pay:{key}{how}" for how in ("paid", "unpaid", "fine")}
    with Process(*command, C_FORCE_ROOT="1", HAPAX_URL=server.url, QUEUE=key):
        with Celery(broker=server.url, set_as_current=False) as app:
            for how in names:
                app.send_task("pay", [key], {"how": how}, task_id=key + how, queue=key)

        def states():
            return [(client.dedup_info(name, tokens=True) or {}).get("state") for name in names.values()]

        eventually(lambda: states() == ["accepted", "released", "accepted"])
        eventually(lambda: not db.keys(b"*" + key.encode() + b"*\xffjob*"))  # no arguments stay behind
    assert json.loads(client.dedup_info(names["paid"], tokens=True)["result"]) == [key, "shop"]
    assert db.get("runs:" + key) == b"3"
    assert f"task_id='{key}unpaid'" in capfd.readouterr().err  # the only safe way to send the task again


def test_a_worker_with_threads_asks_until_it_stops(db, proxy, key, caplog):
    app, client = Celery(set_as_current=False), patient(type(db)("127.0.0.1", proxy.port))
    options = {"hapax_reconcile": lambda self, attempt: None, "hapax_reconcile_after": 0, "shared": False}
    app.tasks.clear()  # Celery shares the tasks of earlier tests with each new app, and their clients would sweep too
    app.task(name=key, base=IdempotentTask, hapax=client, **options)(test_the_table_has_no_other_rows)
    proxy.fault = lambda request: "forbid" if b"SCAN" in request else None
    worker = type("Consumer", (SimpleNamespace,), {"__hash__": object.__hash__})(app=app, pool=None)
    with contextlib.closing(client):
        signals.worker_ready.send(worker)
        eventually(lambda: len(proxy.requests) > 1)
    assert caplog.text.count("Cannot reconcile in the background") == 1
    assert "hapax-sweep" not in [thread.name for thread in threading.enumerate()]
