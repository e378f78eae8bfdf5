"""The worker's application. It reports what happens as events, which it appends to a file."""

import fcntl
import json
import os
import secrets
import time
from contextvars import ContextVar
from pathlib import Path

import redis
from billiard.connection import Connection
from celery import Celery, Task, signals, signature
from celery.worker.request import Request

from .plan import HOUR, Job, Plan
from .settings import configure

SETTINGS = json.loads(os.environ["TRIAL"])
plan = Plan(**SETTINGS["plan"] | {"jobs": [Job(**job) for job in SETTINGS["plan"]["jobs"]]})
jobs = {job.name: job for job in plan.jobs}
db = redis.Redis.from_url(SETTINGS["redis"] + "/1")
delivery = ContextVar("delivery", default=None)

app = Celery(broker=SETTINGS["broker"])
configure(app, plan, SETTINGS["name"], SETTINGS["redis"])
app.conf.update(worker_lost_wait=0.1, broker_connection_retry_on_startup=True, worker_proc_alive_timeout=60)
app.conf.update(worker_prefetch_multiplier=plan.prefetch, worker_max_tasks_per_child=plan.tasks_per_child)
if plan.pool == "spawn":
    app.conf.worker_pool_start_method = "spawn"
if plan.limit_from == "app":
    app.conf["task_" + plan.limit_name] = plan.limit_s


def send_in_one_piece(pipe, message):
    """If Celery reconnects while it has half of a result from its pool, the worker stalls, also without Hapax."""
    fcntl.fcntl(pipe.fileno(), fcntl.F_SETPIPE_SZ, 1 << 20)
    pipe._send(len(message).to_bytes(4, "big") + bytes(message))


if hasattr(fcntl, "F_SETPIPE_SZ") and any(job.fault in ("cut", "outlast") for job in plan.jobs):
    Connection._send_bytes = send_in_one_piece


def emit(kind, job=None, **fields):
    where = {"pid": os.getpid(), "worker": os.getpgid(0), "delivery": delivery.get(), "at": time.monotonic()}
    with open(SETTINGS["events"], "ab", buffering=0) as events:
        events.write(json.dumps({"kind": kind, "job": job, **where, **fields}).encode() + b"\n")


def on(*events):
    return lambda receiver: [event.connect(receiver, weak=False) for event in events]


on(signals.task_revoked)(lambda request, expired, **_: emit("expired" if expired else "revoked", request.args[0]))
on(signals.worker_process_shutdown, signals.worker_shutdown)(lambda **_: emit("ending"))  # before Hapax's receivers


def message_of(headers):
    """Return what tells a message from the other messages of its task. A redelivery is the same message."""
    return headers.get("trial_message") or headers.get("id")


on(signals.before_task_publish)(lambda headers, **_: headers.update(trial_message=secrets.token_hex(8)))
on(signals.after_task_publish)(lambda headers, **_: emit("message sent", message=message_of(headers)))


@on(signals.task_received)
def receive(request, **_):
    emit("message open", message=message_of(request.request_dict))
    if request.args:
        emit("received", request.args[0], route=request.delivery_info["routing_key"])


@on(signals.task_prerun)
def begin_delivery(args, **_):
    if args:
        delivery.set(secrets.token_hex(8))
        emit("delivered", args[0])


@on(signals.task_postrun)
def end_delivery(task, args, state, retval, **_):
    if args:
        emit("returned", args[0], state=type(retval).__name__ if state == "FAILURE" else state)
    if state != "REJECTED":  # the broker delivers that one again, or drops it
        emit("message closed", message=message_of(task.request))


class Watched(Request):
    def on_timeout(self, soft, timeout):
        emit("timed out", self.args[0])
        if not soft:
            emit("message closed", message=message_of(self.request_dict))
        super().on_timeout(soft, timeout)


class Busy(Exception):
    """The bank has done nothing."""


class Declined(Exception):
    """The job has failed for good."""


def strike(job):
    if job.fault in ("raise", "busy"):
        emit("raised", job.name)
        raise Busy if job.fault == "busy" else TimeoutError
    if job.fault == "overrun":
        time.sleep(HOUR)
    emit("fault", job.name)
    while not db.exists("go:" + job.name):
        time.sleep(0.01)


def pay(name):
    job = jobs.get(name) or Job(name)
    emit("began", name)
    strikes = db.incr("attempts:" + name) == 1 and job.fault
    if strikes and not job.after_effect:
        strike(job)
    emit("effect", name)
    if strikes and job.after_effect:
        strike(job)
    time.sleep(0.05)
    if job.canvas == "link_error":
        emit("raised", name)
        raise Declined
    return name


def hapax_options():
    import hapax
    from hapax._server_store import ServerStore
    from hapax.celery import IdempotentTask

    claim, complete = ServerStore.claim, ServerStore.complete

    async def watched_claim(self, spec, attempt, *rest):
        job, reply = spec.id.rpartition(":")[2], "failed"
        emit("claim", job, attempt=attempt, record=spec.key)
        try:
            record = await claim(self, spec, attempt, *rest)
            reply = record.reply.kind.value
            return record
        finally:
            emit("reply", job, reply=reply)

    async def watched_complete(self, spec, *rest):
        await complete(self, spec, *rest)
        emit("stored", spec.id.rpartition(":")[2])

    def reconcile(self, attempt):
        (name,) = self.request.args
        paid = f'"kind": "effect", "job": "{name}"' in Path(SETTINGS["events"]).read_text()
        return hapax.Happened(name) if paid else hapax.DidNotHappen()

    ServerStore.claim, ServerStore.complete = watched_claim, watched_complete
    client = hapax.Client(redis.Redis.from_url(SETTINGS["store"]), timeout=1 if plan.has_outage else 60)
    options = {"base": IdempotentTask, "hapax": client, "hapax_mode": plan.mode, "nothing_done_on": Busy}
    options |= {"hapax_lease": plan.lease_s, "hapax_grace": plan.grace_s}
    if plan.reconcile_after_s:
        options |= {"hapax_reconcile": reconcile, "hapax_reconcile_after": plan.reconcile_after_s}
    return options | ({"key": lambda name: name} if plan.own_key else {})


options = hapax_options() if SETTINGS["store"] else {"base": Task, "acks_late": True, "reject_on_worker_lost": True}
if plan.limit_from == "task":
    options[plan.limit_name] = plan.limit_s
options |= {"rate_limit": plan.rate_limit, "autoretry_for": (Busy, TimeoutError), "default_retry_delay": 0}
if plan.from_readme:
    from . import readme  # it imports Hapax, which the plain run lacks

    readme.load(app, options["hapax"], pay)
else:
    app.task(name="pay", Request=Watched, **options)(pay)
    app.task(name="refund", Request=Watched, **options | {"key": lambda name: name})(pay)
on(signals.worker_process_shutdown, signals.worker_shutdown)(lambda **_: emit("ended"))  # after Hapax's receivers


@app.task(name="forward", bind=True, acks_late=True, reject_on_worker_lost=True)
def forward(self, replacement):
    return self.replace(signature(replacement))


@app.task(name="ping", acks_late=True)
def ping():
    emit("pong")
