"""What a seed stands for."""

import random
from dataclasses import dataclass, field

HOUR = 3600
SHORT_LIMIT_S = 6
BROKERS = "redis", "classic", "quorum"  # the last two are kinds of queues in RabbitMQ
BEYOND_DELIVERY_LIMIT = 22  # a quorum queue drops a message after 20 redeliveries


@dataclass
class Job:
    name: str
    # "kill process", "kill worker", "deploy", "outage", "outage and deploy", "raise", "busy" or "overrun".
    # With RabbitMQ also "cut", which ends the worker's connections, and "outlast", which exceeds `consumer_timeout`.
    fault: str = ""
    after_effect: bool = True  # when the fault strikes
    copies: int = 1
    # After "chain", "link" or "chord", the job `name + "+"` follows. The chord's header also has `name + "&"`.
    # With "link_error", the job fails for good, and `name + "-"` refunds it. With "replace", it replaces another task.
    canvas: str = ""
    options: dict = field(default_factory=dict)  # of apply_async


@dataclass
class Plan:
    jobs: list[Job]
    broker: str = "redis"
    routing: str = "default"  # see `settings.queues`
    consumer_timeout_ms: int | None = None
    reconnects: bool = False  # after RabbitMQ has closed the channel
    from_readme: bool = False  # the jobs are the steps of the README's canvas
    pool: str = "prefork"  # or "spawn", which is prefork without fork
    concurrency: int = 1
    prefetch: int = 1
    tasks_per_child: int | None = None
    rate_limit: str | None = None
    limit_s: int | None = None
    limit_name: str = "time_limit"
    limit_from: str = "task"  # or "message", "app" or "flag"
    # The rest matters only with Hapax.
    mode: str = "hold"
    own_key: bool = False
    reconcile_after_s: int | None = None
    lease_s: int = HOUR  # the trial ends such a lease by a command when its owner is dead
    lease_ends_after: int = 0  # but only after so many deliveries have met it
    grace_s: int = 3
    outage: str = "request"  # a fault of kit.Proxy

    @property
    def has_outage(self):
        return any("outage" in job.fault for job in self.jobs)


def draw(seed):
    chance = random.Random(seed)
    pick = chance.choice
    plan = Plan([], pool=pick(["prefork"] * 6 + ["threads", "threads", "solo", "gevent", "gevent", "spawn"]))
    if plan.pool != "solo" and chance.random() < 0.6:
        plan.concurrency, plan.prefetch = pick([2, 3]), pick([1, 4])
    if plan.pool == "prefork":
        plan.tasks_per_child = pick([None, 2, 4])
    plan.rate_limit = pick([None] * 4 + ["8/s"])
    plan.limit_s = pick([None] * 3 + [SHORT_LIMIT_S, 30, 300])
    plan.limit_name, plan.limit_from = pick(["time_limit", "soft_time_limit"]), pick(["task", "message", "app", "flag"])
    plan.mode, plan.own_key = pick(["hold", "lease"]), pick([False, True])
    plan.reconcile_after_s = pick([None, 1, 5]) if plan.mode == "hold" else None
    plan.lease_ends_after, plan.outage = int(chance.random() < 0.3), pick(["request", "reply", "refuse"])
    if chance.random() < 0.15:  # the defaults
        plan.lease_s, plan.grace_s = 30, 10
    _draw_jobs(plan, chance)
    if seed % 2 == 0:
        _draw_canvases(plan, chance)
    plan.broker = BROKERS[seed % len(BROKERS)]
    if plan.broker != "redis":
        _draw_for_rabbitmq(plan, chance)
    return plan


def _draw_jobs(plan, chance):
    options = {"priority": [0, 3, 6, 9], "expires": [None, 20, HOUR], "countdown": [None, None, 1]}
    options = {name: values for name, values in options.items() if chance.random() < 0.25}
    for n in range(chance.randint(12, 24)):
        job = Job(f"job{n}", copies=1 + (chance.random() < 0.15), canvas="chain" * (chance.random() < 0.15))
        job.options = {name: chance.choice(values) for name, values in options.items()}
        plan.jobs.append(job)
    forks = plan.pool in ("prefork", "spawn")
    faults = [chance.choice(["kill worker", "kill process"] if forks else ["kill worker"])]
    others = ["deploy", "outage", "outage and deploy", "raise", "busy"] + ["kill process"] * forks
    faults += chance.sample(others + ["overrun"] * (forks and plan.limit_s == SHORT_LIMIT_S), chance.randint(1, 3))
    # The first jobs get the faults, so that the others are a backlog.
    for job, fault in zip(chance.sample(plan.jobs[:8], len(faults)), faults, strict=True):
        job.fault, job.copies = fault, 1
        job.after_effect = fault != "busy" and chance.random() < 0.6


def _draw_canvases(plan, chance):
    for job in plan.jobs:
        if chance.random() < (0.6 if job.fault else 0.1):
            job.canvas = chance.choice(["chain", "link", "chord", "link_error", "replace"])


def _draw_for_rabbitmq(plan, chance):
    plan.routing = chance.choice(["default", "queue", "routing key", "bindings"])
    if plan.broker == "quorum" and chance.random() < 0.3:
        plan.lease_ends_after = BEYOND_DELIVERY_LIMIT
    for job in plan.jobs:
        job.options.pop("expires", None)  # RabbitMQ drops such a message without an event
        if plan.broker == "quorum":  # the sender's countdown needs the bindings that only a worker makes
            job.options.pop("countdown", None)
    # With gevent, Celery alone can stall after a cut: if an ack meets it first, kombu reconnects without the consumer.
    if plan.pool == "gevent":
        return
    for job in chance.sample([job for job in plan.jobs[:10] if not job.fault], chance.randint(0, 2)):
        job.fault, job.copies, job.after_effect = "cut", 1, chance.random() < 0.6
        job.canvas = chance.choice(["", "chain", "link", "chord", "link_error", "replace"])
    # A cut during an overrun gives that job a second delivery, perhaps in only one of the two runs.
    if any(job.fault == "cut" for job in plan.jobs):
        plan.jobs = [job for job in plan.jobs if job.fault != "overrun"]
