"""When a task goes back into its queue, and what its message then looks like. `celery_trial` has the real RabbitMQ."""

from datetime import datetime
from types import SimpleNamespace

import pytest
import redis
from celery import Celery
from celery.exceptions import Ignore, Retry
from kit import HOUR, Server, eventually, patient, since
from kombu import Exchange, Queue, binding, serialization
from kombu.common import Broadcast

import hapax
from hapax.celery import IdempotentTask

TOPIC, QUORUM = Exchange("shop", "topic"), {"x-queue-type": "quorum"}
ONE_SECOND = "0." * 27 + "1."
QUEUES = [
    Queue("default", TOPIC, "default", queue_arguments=QUORUM),
    Queue("payments", TOPIC, "payments", queue_arguments=QUORUM),
    Queue("cards", TOPIC, "card.*.#", queue_arguments=QUORUM),
    Queue("direct", Exchange("plain"), "direct", queue_arguments=QUORUM),
    Queue("bound", routing_key="a", bindings=[binding(TOPIC, "a"), binding(TOPIC, "b")], queue_arguments=QUORUM),
    Broadcast("news", routing_key="news"),
]
delays_in_rabbitmq = since("celery", "5.5", "a delay in RabbitMQ")


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """After a stall, the server's own grace period would prevent a takeover."""
    with Server(tmp_path_factory.mktemp("server"), "--dedup-grace-period", 0) as server:
        yield server.ready()


def deliver(task, *args, **request):
    """Call a task as a worker does."""
    task.push_request(id="1", args=args, kwargs={}, called_directly=False, **request)
    try:
        return task(*args)
    except Retry:
        return "requeued"
    except Ignore:
        return "ignored"
    finally:
        task.pop_request()


@pytest.fixture
def requeue(db, key, monkeypatch):
    """Deliver a task that must wait, and return what Celery would publish to RabbitMQ."""
    patient(db).dedup_claim(f"hapax:celery:{key}:1", HOUR)
    sent = []
    monkeypatch.setattr("kombu.transport.memory.Transport.driver_type", "amqp")
    monkeypatch.setattr("kombu.Producer.publish", lambda self, body, **options: sent.append(options))

    def requeue(exchange="", routing_key="default", *, conf=(), request=(), **options):
        app = Celery(broker="memory://", set_as_current=False)
        app.conf.update({"task_queues": QUEUES, "task_default_queue": "default", **dict(conf)})
        task = app.task(name=key, base=IdempotentTask, hapax=patient(db), shared=False, **options)(pay)
        delivery = {"exchange": exchange, "routing_key": routing_key}
        assert deliver(task, delivery_info=delivery, **dict(request)) == "requeued"
        (message,) = sent
        exchange = getattr(message["exchange"], "name", message["exchange"])
        return SimpleNamespace(**message, route=(exchange, message["routing_key"]))

    return requeue


def pay():
    return "paid"


@delays_in_rabbitmq
@pytest.mark.parametrize("routes", [None, {"*": {"exchange": "shop", "routing_key": "payments"}}], ids=["", "routes"])
@pytest.mark.parametrize(
    ("exchange", "prefix", "routing_key"),
    [
        ("", "", "payments"),
        ("shop", "", "payments"),
        ("shop", "", "card.visa"),
        ("shop", "", "card.visa.eu.debit"),
        ("celery_delayed_delivery", ONE_SECOND, "payments"),
        ("celery_delayed_delivery", ONE_SECOND * 2, "card.visa"),
    ],
    ids=lambda text: text[:24],
)
def test_rabbitmq_delays_a_task_for_the_queue_that_it_came_from(requeue, routes, exchange, prefix, routing_key):
    message = requeue(exchange, prefix + routing_key, conf={"task_routes": routes})
    assert message.route == ("celery_delayed_27", ONE_SECOND + routing_key)


@pytest.mark.parametrize(
    ("route", "delay_s"),
    [
        (("shop", "card"), 1),
        (("shop", "payments.eu"), 1),
        (("other", "payments"), 1),
        (("plain", "direct"), 1),
        (("", "direct"), 1),
        (("shop", "a"), 1),
        (("news", "news"), 1),
        (("celery_delayed_delivery", ONE_SECOND + "eu.payments"), 1),
        (("shop", "payments"), 0.5),
    ],
)
def test_the_worker_delays_a_task_that_rabbitmq_cannot_delay(requeue, caplog, route, delay_s):
    before = datetime.now().astimezone()
    message = requeue(*route, hapax_requeue_delay=delay_s)
    assert message.route == route and "Direct exchanges" not in caplog.text
    assert (datetime.fromisoformat(message.headers["eta"]) - before).total_seconds() >= delay_s


OTHER, PLAIN = Exchange("other", "topic"), Exchange("plain")


@pytest.mark.parametrize(
    ("arguments", "rival", "route"),
    [
        # Celery's delayed delivery has one exchange for all queues, and ignores the first words of a key.
        (QUORUM, {"exchange": OTHER, "routing_key": "#"}, ("shop", "eu.payments")),
        (QUORUM, {"exchange": OTHER, "routing_key": "eu.payments"}, ("", "payments")),
        (QUORUM, {"exchange": TOPIC, "routing_key": "payments"}, ("shop", "eu.payments")),
        (QUORUM, {"bindings": [binding(OTHER, "*.eu.*")]}, ("celery_delayed_delivery", ONE_SECOND + "eu.payments")),
        (None, {"exchange": TOPIC, "routing_key": "eu.#"}, ("shop", "eu.payments")),
        (None, {"bindings": [binding(TOPIC, "*.payments")]}, ("", "payments")),
    ],
)
def test_a_waiting_task_is_not_copied_to_another_queue_that_matches(requeue, arguments, rival, route):
    own = Queue("payments", TOPIC, "eu.payments", queue_arguments=arguments)
    message = requeue(*route, conf={"task_queues": [own, Queue("default", queue_arguments=arguments, **rival)]})
    assert message.route == ("", "payments") and message.headers["eta"]


@pytest.mark.parametrize(("exchange", "routing_key"), [(OTHER, "#"), (TOPIC, "payments"), (PLAIN, "eu.payments")])
def test_a_queue_that_gets_no_copy_changes_no_route(requeue, exchange, routing_key):
    queues = [Queue("payments", TOPIC, "eu.payments"), Queue("default", exchange, routing_key)]
    assert requeue("shop", "eu.payments", conf={"task_queues": queues}).route == ("shop", "eu.payments")


def test_a_requeue_binds_no_new_routing_key(requeue):
    message = requeue("shop", "card.visa", hapax_requeue_delay=0.5)
    assert [queue.no_declare for queue in message.declare] == [True]


def test_a_task_loses_the_headers_of_its_last_delay(requeue):
    headers = {"x-death": [{"queue": "celery_delayed_0"}], "x-first-death-queue": "celery_delayed_0", "tenant": "a"}
    message = requeue("celery_delayed_delivery", ONE_SECOND + "payments", request={"headers": headers})
    assert headers.keys() & message.headers.keys() == {"tenant"}


def test_without_quorum_queues_the_route_is_celerys(requeue):
    message = requeue(
        "shop", "payments", conf={"task_queues": [Queue("default"), Queue("payments", TOPIC, "payments")]}
    )
    assert (message.route, [queue.name for queue in message.declare]) == (("shop", "payments"), ["default"])
    assert message.headers["eta"]


@pytest.mark.parametrize(
    ("content_type", "own", "used"),
    [
        ("application/x-python-serialize", "json", "pickle"),
        ("application/json", "pickle", "json"),
        ("application/x-shop", "first", "first"),
        ("application/x-legacy", "json", "json"),
        ("application/x-unknown", "json", "json"),
        (None, "pickle", "pickle"),
    ],
)
def test_a_task_keeps_the_serializer_of_its_message(requeue, monkeypatch, content_type, own, used):
    for table in "_encoders", "_decoders", "type_to_name", "name_to_type":
        monkeypatch.setattr(serialization.registry, table, dict(getattr(serialization.registry, table)))
    for name in "first", "second":
        serialization.register(name, repr, str, "application/x-shop")
    serialization.register("legacy", None, str, "application/x-legacy")
    assert requeue(request={"properties": {"content_type": content_type}}, serializer=own).serializer == used


def test_a_task_waits_with_a_serializer_that_unpacks_the_body(requeue, monkeypatch):
    def encode(body):
        args, kwargs, embed = body
        return repr((args, kwargs, embed["chain"]))

    for table in "_encoders", "_decoders", "type_to_name", "name_to_type":
        monkeypatch.setattr(serialization.registry, table, dict(getattr(serialization.registry, table)))
    serialization.register("unpacking", encode, str, "application/x-unpacking")
    assert requeue(request={"properties": {"content_type": "application/x-unpacking"}}).serializer == "unpacking"


class Countdown:
    """A task in lease mode that stands for one that has replaced itself, and for its replacement."""

    def __init__(self, db, proxy, key, options):
        self.store, self.record, self.runs = patient(db), f"hapax:celery:{key}:1", []
        self.db, self.app = db, Celery(broker="memory://", set_as_current=False)

        def count(left):
            self.runs.append(left)
            self.claim = self.store.dedup_info(self.record, tokens=True)
            return left

        options = options | {
            "hapax": patient(redis.Redis("127.0.0.1", proxy.port)),
            "hapax_mode": "lease",
            "hapax_grace": 0,
        }
        self.task = self.app.task(name=key, base=IdempotentTask, shared=False, lazy=False, **options)(count)

    def lapse(self, left):
        """Leave the claim of a process that has been killed, or has paused. Return its token."""
        deliver(self.task, left)
        self.db.execute_command("DELEX", self.record)
        seen, self.runs = self.claim, []
        token = self.store.dedup_claim(self.record, 0.002, fingerprint=seen["fingerprint"], label=seen["label"]).token
        eventually(lambda: self.store.dedup_info(self.record)["lease_ms"] == 0)
        return token

    def store_the_end(self, token):
        assert self.store.dedup_accept(self.record, token, b"hapax-celery-v1 replaced 0 1")

    def deliver_replacement(self, left):
        return deliver(self.task, left, replaced_task_nesting=1)


KEYS = pytest.mark.parametrize("options", [{}, {"key": lambda left: 1}], ids=["id", "own key"])


@KEYS
def test_a_killed_replacement_takes_over_its_own_claim(db, proxy, key, options):
    countdown = Countdown(db, proxy, key, options)
    countdown.lapse(0)
    assert ([countdown.deliver_replacement(0) for _ in range(2)], countdown.runs) == ([0, 0], [0])


@KEYS
def test_a_replacement_waits_for_a_task_that_has_only_paused(db, proxy, key, options):
    countdown = Countdown(db, proxy, key, options)
    token = countdown.lapse(1)
    assert (countdown.deliver_replacement(0), countdown.runs) == ("requeued", [])
    countdown.store_the_end(token)
    assert ([countdown.deliver_replacement(0) for _ in range(2)], countdown.runs) == ([0, 0], [0])


@KEYS
def test_the_paused_task_ends_while_its_replacement_claims_with_the_same_arguments(db, proxy, key, options):
    countdown = Countdown(db, proxy, key, options)
    token = countdown.lapse(0)
    proxy.lose(None, "CLAIM", meanwhile=lambda: countdown.store_the_end(token))
    assert [countdown.deliver_replacement(0) for _ in range(2)] == ["requeued", 0]
    assert countdown.runs == [0]


def test_a_replacement_whose_own_work_raises_key_reused_fails(db, proxy, key):
    countdown = Countdown(db, proxy, key, {})
    countdown.lapse(0)

    def append(left):
        raise hapax.KeyReused

    countdown.runs = SimpleNamespace(append=append)
    with pytest.raises(hapax.KeyReused):
        countdown.deliver_replacement(0)
