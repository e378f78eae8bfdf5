"""What a seed stands for."""

import random
from dataclasses import dataclass, field

HOUR = 3600
SHORT_LIMIT_S = 6


@dataclass
class Job:
    name: str
    # "kill process", "kill worker", "deploy", "outage", "outage and deploy", "raise", "busy" or "overrun"
    fault: str = ""
    after_effect: bool = True  # when the fault strikes
    copies: int = 1
    chained: bool = False  # the job `name + "+"` follows it
    options: dict = field(default_factory=dict)  # of apply_async


@dataclass
class Plan:
    jobs: list[Job]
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
    lease_ends_late: bool = False  # but only after a delivery has met it
    grace_s: int = 3
    outage: str = "request"  # a fault of kit.Proxy

    @property
    def has_outage(self):
        return any("outage" in job.fault for job in self.jobs)


def draw(seed):
    chance = random.Random(seed)
    pick = chance.choice
    plan = Plan([], pick(["prefork"] * 6 + ["threads", "threads", "solo", "gevent", "gevent", "spawn"]))
    if plan.pool != "solo" and chance.random() < 0.6:
        plan.concurrency, plan.prefetch = pick([2, 3]), pick([1, 4])
    if plan.pool == "prefork":
        plan.tasks_per_child = pick([None, 2, 4])
    plan.rate_limit = pick([None] * 4 + ["8/s"])
    plan.limit_s = pick([None] * 3 + [SHORT_LIMIT_S, 30, 300])
    plan.limit_name, plan.limit_from = pick(["time_limit", "soft_time_limit"]), pick(["task", "message", "app", "flag"])
    plan.mode, plan.own_key = pick(["hold", "lease"]), pick([False, True])
    plan.reconcile_after_s = pick([None, 1, 5]) if plan.mode == "hold" else None
    plan.lease_ends_late, plan.outage = chance.random() < 0.3, pick(["request", "reply", "refuse"])
    if chance.random() < 0.15:  # the defaults
        plan.lease_s, plan.grace_s = 30, 10
    _draw_jobs(plan, chance)
    return plan


def _draw_jobs(plan, chance):
    options = {"priority": [0, 3, 6, 9], "expires": [None, 20, HOUR], "countdown": [None, None, 1]}
    options = {name: values for name, values in options.items() if chance.random() < 0.25}
    for n in range(chance.randint(12, 24)):
        job = Job(f"job{n}", copies=1 + (chance.random() < 0.15), chained=chance.random() < 0.15)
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
