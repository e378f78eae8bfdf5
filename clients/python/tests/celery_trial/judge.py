"""The five properties. Each function yields what is wrong with the run that has Hapax."""

import itertools

DRAIN_S = 20  # a process that has waited so long for the store has done what it can


def judge(plan, plain, events):
    plain, events = Events(plain), Events(events)
    checks = effects_happen_once, jobs_finish, the_order_is_kept, a_crash_costs_little, jobs_stay_in_their_queue
    return [f"{n}: {text}" for n, check in enumerate(checks, 1) for text in check(plan, plain, events)]


class Events(list):
    def of(self, kind=None, **fields):
        fields |= {"kind": kind} if kind else {}
        return Events(one for one in self if all(getattr(one, name, None) == fields[name] for name in fields))

    def between(self, start=0, end=float("inf")):
        return Events(one for one in self if start <= one.at < end)

    @property
    def jobs(self):
        return list(dict.fromkeys(one.job for one in self))


def has_crashed(events, pid):
    """Whether the process is gone, and has had no chance to store what it held."""
    ending, ended = events.of("ending", pid=pid), events.of("ended", pid=pid)
    return bool(events.of("died", pid=pid)) and (not ended or ended[0].at - ending[0].at > DRAIN_S)


def has_failed(events, attempt):
    """Whether the attempt has raised, has timed out, or has died before its result was stored."""
    job = events.of(job=attempt.job).between(attempt.at)
    if job.of("stored", delivery=attempt.delivery) or job.of("stored", pid=attempt.pid, delivery=None):
        return False
    return bool(job.of("raised", delivery=attempt.delivery) or job.of("timed out")) or has_crashed(events, attempt.pid)


def effects_happen_once(plan, plain, events):
    """No outage of the trial lasts for a lease and a grace period, so no owner is cut off for that long."""
    for job in events.of("effect").jobs:
        for first, second in itertools.pairwise(events.of("effect", job=job)):
            if plan.mode != "lease" or not has_failed(events.between(end=second.at), first):
                yield f"{job} took effect twice"


def jobs_finish(plan, plain, events):
    finished = events.of("returned", state="SUCCESS").jobs
    for job in finished:
        if not events.of("effect", job=job):
            yield f"{job} succeeded without its effect"
    for job in plain.of("returned", state="SUCCESS").jobs:
        if job not in finished and is_due(plan, events, job) and not has_an_excuse(plan, events, job):
            yield f"{job} did not finish: {[one.state for one in events.of('returned', job=job)]}"


def is_due(plan, events, job):
    """Whether the jobs before this one in its canvas have ended in the way that sends it."""

    def ends(name):
        return {one.state for one in events.of("returned", job=name)} - {"RETRY", "REJECTED"}

    if job.endswith("-"):
        return bool(ends(job[:-1]) - {"SUCCESS"})
    if len(parts := jobs_before(plan, job)) > 1:  # one failed copy of a part fails the chord
        return all(ends(part) == {"SUCCESS"} and not events.of("timed out", job=part) for part in parts)
    return all("SUCCESS" in ends(part) for part in parts)


def jobs_before(plan, follower):
    for job in plan.jobs:
        if follower == job.name + "+":
            return [job.name, job.name + "&"] if job.canvas == "chord" else [job.name]
    return []


def has_an_excuse(plan, events, job):
    own = events.of(job=job)
    if own.of("returned", state="OutcomeUnknown"):
        return any(has_failed(events, claim) for claim in own.of("claim"))
    if own.of("expired"):  # how long Hapax may let a job wait is the fourth property
        return True
    for timeout in own.of("timed out"):  # only a busy machine lets a job of the trial reach its limit
        if sum(one.late_s for one in events.between(timeout.at - plan.limit_s, timeout.at).of("stall")) > 1:
            return True
    # With Redis, Celery itself loses a message that a worker is taking at the moment when it stops.
    stops = events.of("worker stopped") if plan.broker == "redis" else []
    is_waiting = not own.of("returned") or own.of("returned")[-1].state == "RETRY"
    restarts = events.between(stops[-1].at).of("worker started") if stops else []
    return bool(restarts) and is_waiting and not own.between(restarts[0].at).of("received")


def the_order_is_kept(plan, plain, events):
    """A canvas keeps its order. So does a worker that has one message at a time, until the job must leave it."""
    for follower in events.of("began"):
        for job in jobs_before(plan, follower.job):
            if not events.between(end=follower.at).of("effect", job=job):
                yield f"{follower.job} began before {job}"
    has_timers = plan.rate_limit or any(job.options.get("countdown") for job in plan.jobs)
    if plan.concurrency > 1 or plan.prefetch > 1 or has_timers:
        return
    reasons = events.of("store is gone") + events.of("reply", reply="failed") + events.of("reply", reply="running")
    reasons += events.of("timed out") + events.of("expired") + events.of("cut")
    replacements = [job.name for job in plan.jobs if job.canvas == "replace"]  # they look before they claim
    reasons += [one for one in events.of("returned", state="RETRY") if one.job in replacements]
    if plan.limit_s or plan.pool == "spawn":
        reasons += events.of("reply", reply="lapsed")
    if plan.reconcile_after_s:
        reasons += events.of("reply", reply="unknown")
    order = events.between(end=min((one.at for one in reasons), default=float("inf"))).of("effect").jobs
    wanted = [job for job in plain.of("effect").jobs if job in order]
    if [job for job in order if job in wanted] != wanted:
        yield f"the order is {order}, and not {wanted}"


def a_crash_costs_little(plan, plain, events):
    """Once its lease has ended, a job waits for one grace period, and then passes through the queue at most once.

    The other pass is the one in which the lease ends. A reconciler adds `reconcile_after` and a pass.
    """
    if (plan.limit_s or 30) < 30 or plan.pool == "spawn" or events.of("cut"):  # a cut makes copies
        return
    for job in (job.name for job in plan.jobs if job.copies == 1 and job.canvas != "replace"):
        own = events.of(job=job)
        if not (lapsed := [one for one in own.of("reply", reply="lapsed") if one.delivery]):
            continue
        first = own.of(delivery=lapsed[0].delivery)
        later = own.between(first[0].at)
        calls = [one.at for one in first if one.kind in ("claim", "reply")]
        has_stalled = any(end - start > 1 for start, end in zip(calls[::2], calls[3::2], strict=False))
        is_one_crash = len(later.of("delivered")) == len(later.of("returned")) and not later.of("raised")
        if has_stalled or not is_one_crash or met_an_outage(events, first[0].at, own[-1].at, later):
            continue
        waited_s = sum(min(b.at - a.at, 0.5) for a, b in itertools.pairwise(first.of("reply", reply="lapsed")))
        if waited_s > plan.grace_s + 1:
            yield f"{job} waited in the worker for {waited_s:.1f} s"
        passes = later.between(first[-1].at + (plan.reconcile_after_s or 0)).of("delivered")
        if len(passes) > 1 + bool(plan.reconcile_after_s):
            yield f"{job} passed through the queue {len(passes)} times after its lease had ended"


def jobs_stay_in_their_queue(plan, plain, events):
    for job in events.of("received").jobs:
        # Celery's delayed delivery puts a prefix before the routing key.
        queues = {one.route.rpartition(".")[2] for one in events.of("received", job=job)}
        if len(queues) > 1:
            yield f"{job} was in the queues {sorted(queues)}"


def met_an_outage(events, start, end, own):
    for gone in events.of("store is gone"):
        back = events.between(gone.at).of("store is back")[0]
        if gone.at < end and back.at > start:
            return True
    return bool(own.of("reply", reply="failed"))
