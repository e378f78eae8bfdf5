"""Plays a plan once, and returns what has happened."""

import contextlib
import dataclasses
import json
import os
import secrets
import signal
import sys
import time
from types import SimpleNamespace

import redis
from celery import Celery, chord
from kit import PACKAGE, Process, Proxy, Server, eventually, free_port, patient

from . import readme
from .brokers import RabbitQueues, RedisQueues
from .plan import HOUR
from .settings import configure

PATIENCE_S = 180  # for the next effect or end of a job
OUTAGE_DELIVERIES = 8
TICK_S = 0.05


def run(plan, folder, rabbitmq, package=None):
    """`package` is the folder that has the package `hapax`. Without it, Celery runs alone."""
    folder.mkdir()
    with contextlib.ExitStack() as stack:
        return Run(plan, folder, rabbitmq, package, stack).play()


class Run:
    def __init__(self, plan, folder, rabbitmq, package, stack):
        self.plan, self.folder, self.package, self.stack = plan, folder, package, stack
        self.events, self.file = [], stack.enter_context((folder / "worker.events").open("w+b", buffering=0))
        self.unread = b""
        self.dead, self.owners = set(), {}  # process ids, and the process and job of each attempt
        self.outage = self.proxy = self.outlasting = None
        port = free_port()
        flags = "--port", port, "--bind", "127.0.0.1", "--dir", folder, "--save", "", "--logfile", "broker.log"
        stack.enter_context(Process("redis-server", *flags))
        self.url = f"redis://127.0.0.1:{port}"
        self.db = stack.enter_context(redis.Redis.from_url(f"{self.url}/1"))
        eventually(self.db.ping, [redis.RedisError])
        self.name = secrets.token_hex(4)  # the runs share one RabbitMQ
        self.app = stack.enter_context(Celery(broker=rabbitmq.url if rabbitmq else self.url, set_as_current=False))
        configure(self.app, plan, self.name, self.url)
        self.queues = stack.enter_context(RabbitQueues(self.app, rabbitmq) if rabbitmq else RedisQueues(self.url))
        self.app.backend.remove_pending_result = lambda result: result  # it would talk to Redis after the run
        if package:
            # After a stall, the server's own grace period would answer in place of the one under test.
            server = stack.enter_context(Server(folder, "--dedup-grace-period", 0)).ready()
            self.proxy = stack.enter_context(Proxy(server.port))
            self.store = stack.enter_context(contextlib.closing(patient(redis.Redis.from_url(server.url))))

    def play(self):
        if self.plan.from_readme:
            readme.send(self.app)
        else:
            for job in self.plan.jobs:
                self.send(job)
        self.start_worker()
        pinged_at = None  # the number of events by then
        while True:
            self.step()
            if self.outage or not self.broker_is_empty():
                continue
            # For a moment, a message that the worker takes is nowhere in the broker. A later one shows that it is over.
            kinds = {event.kind for event in self.events[pinged_at or 0 :]}
            if pinged_at is None or kinds & {"received", "delivered", "worker started"}:
                pinged_at = len(self.events)
                self.app.send_task("ping")
            elif "pong" in kinds:
                return sorted(self.events, key=lambda event: event.at)

    def send(self, job):
        limit = {self.plan.limit_name: self.plan.limit_s} if self.plan.limit_from == "message" else {}

        route = {"queue": self.name + ".payments"} if self.plan.routing == "queue" else {}

        def message(kind, *args, kwargs=None, **options):
            headers = {"trial_message": secrets.token_hex(8)}
            return self.app.signature(kind, args, kwargs, immutable=True).set(headers=headers, **options)

        def task(name, kind="pay", **options):
            return message(kind, name, **limit, **route, **options)

        for _ in range(job.copies):
            first, follower = task(job.name, task_id=job.name, **job.options), job.name + "+"
            match job.canvas:
                case "chain":
                    first |= task(follower, task_id=follower)
                case "link":  # without an id, as with any callback
                    first.link(task(follower))
                case "chord":
                    header = [first, task(job.name + "&", task_id=job.name + "&")]
                    first = chord(header, task(follower, task_id=follower), app=self.app)
                case "link_error":
                    first.link_error(task(job.name + "-", "refund"))
                case "replace":
                    first = message("forward", kwargs={"replacement": first}, task_id=job.name)
            first.apply_async()

    def start_worker(self):
        plan = self.plan
        flags = [f"--pool={plan.pool.replace('spawn', 'prefork')}", f"--concurrency={plan.concurrency}"]
        flags += ["--without-mingle", "--without-gossip", "--without-heartbeat", f"--logfile={self.folder}/worker.log"]
        if plan.limit_s and plan.limit_from == "flag":
            flags.append(f"--{plan.limit_name.replace('_', '-')}={plan.limit_s}")
        store = self.proxy and f"redis://127.0.0.1:{self.proxy.port}"
        settings = {"plan": dataclasses.asdict(plan), "name": self.name, "events": self.file.name}
        settings |= {"broker": self.queues.url, "redis": self.url, "store": store}
        env = {
            "TRIAL": json.dumps(settings),
            "PYTHONPATH": os.pathsep.join(map(str, filter(None, [self.package, PACKAGE / "tests"]))),
            "C_FORCE_ROOT": "1",
        }
        command = sys.executable, "-m", "celery", "--quiet", "-A", "celery_trial.tasks", "worker", *flags
        self.worker = self.stack.enter_context(Process(*command, **env))
        self.note("worker started")

    def note(self, kind, job=None, **fields):
        fields = {"pid": None, "worker": None, "delivery": None, **fields}
        self.events.append(SimpleNamespace(kind=kind, job=job, at=time.monotonic(), **fields))

    def step(self):
        began = time.monotonic()
        time.sleep(TICK_S)
        if (late_s := time.monotonic() - began - TICK_S) > 0.1:
            self.note("stall", late_s=late_s)
        has_ended = self.worker.process.poll() is not None
        *lines, self.unread = (self.unread + self.file.read()).split(b"\n")
        for text in lines:
            self.events.append(event := SimpleNamespace(**json.loads(text)))
            self.react(event)
        if self.outlasting and "PRECONDITION_FAILED" in (self.folder / "worker.log").read_text():
            self.db.set("go:" + self.outlasting, 1)  # RabbitMQ has closed the channel
        self.find_the_dead(has_ended)
        if self.proxy:
            self.end_leases()
        if self.outage and (self.outage.deliveries >= OUTAGE_DELIVERIES or time.monotonic() > self.outage.until):
            self.proxy.repair()
            self.outage = None
            self.note("store is back")
        if has_ended:
            stopped = [one.worker for one in self.events if one.kind == "worker stopped"]
            assert self.worker.process.pid in stopped, "the worker has ended by itself"
            self.queues.restore_messages()
            self.start_worker()
        progress = (one.at for one in reversed(self.events) if one.kind in ("began", "fault"))
        if time.monotonic() > next(progress, self.events[0].at) + PATIENCE_S:
            raise TimeoutError(f"no job has begun for {PATIENCE_S} s. The last events: {self.events[-20:]}")

    def react(self, event):
        if event.kind == "returned" and event.state == "RETRY":
            self.end_chord_claims(event.job)
        if event.kind == "claim":
            self.owners[event.attempt] = event
        elif event.kind == "fault":
            self.strike(event, next(job.fault for job in self.plan.jobs if job.name == event.job))
        elif self.outage and event.kind == "returned":
            self.outage.deliveries += 1
        elif self.outage and event.kind == "ending" and event.pid == self.outage.pid:
            # A process that does not wait for the store is gone by then.
            self.outage.until, self.outage.deliveries = time.monotonic() + 1.5, -HOUR

    def strike(self, event, fault):
        if "outage" in fault and self.proxy:
            self.proxy.fault = lambda request: self.plan.outage
            self.outage = SimpleNamespace(pid=event.pid, deliveries=0, until=time.monotonic() + 15)
            self.note("store is gone")
        with contextlib.suppress(ProcessLookupError):  # another fault was quicker
            if "deploy" in fault:
                os.kill(event.worker, signal.SIGTERM)
            elif fault == "kill process":
                os.kill(event.pid, signal.SIGKILL)
            elif fault == "kill worker":
                os.killpg(event.worker, signal.SIGKILL)
        if "deploy" in fault or fault == "kill worker":
            self.note("worker stopped", worker=event.worker)
        if fault == "cut":
            self.queues.cut()
            self.note("cut")
        if fault == "outlast":
            self.outlasting = event.job
        elif "kill" not in fault:
            self.db.set("go:" + event.job, 1)

    def find_the_dead(self, worker_has_ended):
        for pid in {event.pid for event in self.events if event.pid} - self.dead:
            if worker_has_ended or not exists(pid):
                self.dead.add(pid)
                self.note("died", pid=pid)

    def end_leases(self):
        """End the leases of dead processes. RENEW with 1 ms would also waive the grace period."""
        for attempt, claim in list(self.owners.items()):
            if claim.pid not in self.dead or self.plan.lease_s != HOUR:
                continue
            info = self.store.dedup_info(claim.record, tokens=True)
            if info and info["state"] == "claimed" and info["attempt"] == attempt.encode() and info["lease_ms"]:
                met = (one for one in self.events if one.job == claim.job and one.at > claim.at)
                # A replacement finds the claim with a look, so its requeue is the only sign.
                waits = sum(getattr(one, "state", "") in ("RETRY", "REJECTED") for one in met)
                if waits < self.plan.lease_ends_after:
                    continue
                self.store.dedup_renew(claim.record, info["token"], 0.002)
            del self.owners[attempt]

    def end_chord_claims(self, waiting):
        """With the trial's `broker_connection_timeout`, the claim of a dead process would last for five minutes."""
        if not any(job.canvas == "chord" and job.name == waiting.rstrip("&") for job in self.plan.jobs):
            return
        results = self.app.backend.client
        for claim in results.keys("celery-taskset-meta-*.c"):
            if results.get(claim) != b"done":
                results.delete(claim)

    def broker_is_empty(self):
        """It counts only if all events that led to it have been read."""
        if not self.queues.are_empty(self.events):
            return False
        return not self.unread and self.file.tell() == os.path.getsize(self.file.name)


def exists(pid):
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, 0)
        return True
    return False
