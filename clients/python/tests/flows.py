"""Celery's tasks that are replaced, ignored and chained. Hapax is the broker and has the results."""

import os
from signal import SIGKILL

import redis
from celery import Celery, chord, group, signals, signature
from celery.backends.redis import RedisBackend
from celery.exceptions import Ignore, Reject
from celery.result import AsyncResult, GroupResult

import hapax
from hapax.celery import IdempotentTask

URL = os.environ["HAPAX_URL"]
db = redis.Redis.from_url(URL)


class Results(RedisBackend):
    """`self.retry()` sends its message first. So Celery can store RETRY over the SUCCESS of that message."""

    def mark_as_retry(self, task_id, exc, *args, **kwargs):
        if not isinstance(exc, hapax.NothingDone):
            super().mark_as_retry(task_id, exc, *args, **kwargs)


app = Celery(broker=URL, backend="flows:Results+" + URL)
app.conf.update(task_default_queue="flows", broker_connection_retry_on_startup=True, accept_content=["json", "pickle"])
app.conf.worker_lost_wait = 0.1


class Base(IdempotentTask):
    hapax = hapax.Client(db, timeout=60)
    hapax_lease = 3600
    hapax_requeue_delay = 0.02


@signals.task_postrun.connect
def note_end(task, args, state, retval, **_):
    if task.name.startswith("flows."):
        key = args[1] if task.name == "flows.step" else args[0]
        prefix = "again:" if state == "RETRY" else "ends:"
        db.rpush(prefix + key, type(retval).__name__ if state == "FAILURE" else state)


@signals.before_task_publish.connect
def die_before_sending(headers, **_):
    if db.delete("die before:" + headers["id"]):
        os.kill(os.getpid(), SIGKILL)


@app.task
def plain(key):
    db.rpush("ran:" + key, "plain")
    return "plain"


@app.task(base=Base)
def step(before, key, name):
    db.rpush("ran:" + key, name)
    return [before, name] if before else name


@app.task(base=Base, bind=True)  # Celery always queues a bound error callback
def part(self, key, name):
    db.rpush("ran:" + key, name)
    if name == "fails":
        raise ValueError


@app.task(base=Base, store_errors_even_if_ignored=True)
def gated(key):
    db.blpop("gate:" + key)
    return "through"


@app.task(base=Base)
def split(key, cents):
    return repr(cents)


@app.task(base=Base)
def forward(key, grouped) -> AsyncResult | GroupResult:
    return (group(plain.s(key)) if grouped else plain.s(key)).delay()


def replace(self, key, replacement):
    db.rpush("ran:" + key, "replacing")
    return self.replace(signature(replacement))


def count(self, key, left, way=None):
    if way == "retry" and not self.request.retries:
        raise self.retry(exc=hapax.NothingDone(), countdown=0)
    db.rpush("ran:" + key, left)
    again, before = self.si(key, left - 1, way), plain.s(key + "other")
    return self.replace({"chain": before | again, "chord": chord([before], again)}.get(way, again)) if left else "done"


def bound(function, name, **options):
    return app.task(name="flows." + name, base=Base, bind=True, **options)(function)


replacing = {mode: bound(replace, mode, hapax_mode=mode) for mode in ("hold", "lease", "strict")}
countdown = bound(count, "countdown")
strict_countdown = bound(count, "strict_countdown", hapax_mode="strict")
countdown_by_name = bound(count, "countdown_by_name", idempotency_key=lambda self, key, *rest: key)


@app.task(base=Base)
def ending(key, how):
    db.rpush("ran:" + key, how)
    signal = Ignore() if "ignore" in how else Reject(requeue=False)
    if "release" in how:
        hapax.current_operation().release()
    raise signal from OSError() if "failure" in how else hapax.NothingDone() if "nothing" in how else None
