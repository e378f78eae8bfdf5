"""The threads that renew leases, and make the calls of the backlog."""

import _thread
import asyncio
import contextlib
import math
import sys
import threading
from collections.abc import Awaitable, Callable, Hashable
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass

from . import _clock
from ._connection import block, gevent_monkey

ThreadContext = Callable[[], AbstractAsyncContextManager[None]]

_POLL_S = 0.001
_BATCH = 20  # after so many jobs, the thread looks for renewals again


@dataclass(eq=False)
class Job:
    step: Callable[[], Awaitable[float | None]]  # returns when it is due again, and raises nothing
    due_ms: float
    urgent: bool = False  # renewals go first
    key: str = ""  # of its operation
    limit_ms: float = 0  # how long a step can wait for a silent server
    removed: bool = False


class Renewers:
    """Spreads jobs over threads: one for each group of nodes, and for time limits within a factor of two.

    With a single thread, the calls to a silent group would let all leases end. So would one call with a long time limit
    on a dead connection.
    """

    def __init__(self, is_async: bool, context: ThreadContext, group_of: Callable[[str], Hashable]) -> None:
        self._is_async, self._context, self._group_of = is_async, context, group_of
        self._by_group: dict[Hashable, Renewer] = {}
        self._postponed: list[Job] = []  # no thread could start for them

    def add(self, job: Job) -> None:
        """Raise RuntimeError if no thread can start, as at the system's limit or while Python exits."""
        self._renewer_of(job).add(job)

    def add_or_postpone(self, job: Job) -> None:
        """If no thread can start, keep the job for `resume`."""
        try:
            self.add(job)
        except RuntimeError:
            self._postponed.append(job)

    def resume(self) -> None:
        """Try again to start threads for the postponed jobs."""
        for _ in range(len(self._postponed)):
            with contextlib.suppress(IndexError):  # another thread may take the last one
                self.add_or_postpone(self._postponed.pop(0))

    def remove(self, job: Job) -> None:
        job.removed = True
        for renewer in list(self._by_group.values()):
            renewer.remove(job)

    async def close(self) -> None:
        for renewer in list(self._by_group.values()):
            await renewer.close()

    def _renewer_of(self, job: Job) -> Renewer:
        group = self._group_of(job.key), math.frexp(job.limit_ms)[1]
        return self._by_group.get(group) or self._by_group.setdefault(
            group, Renewer(self._is_async, self._context, self._renewer_of)
        )


class Renewer:
    """Runs jobs in one thread, which exists only while there are jobs. The thread runs inside `context`."""

    def __init__(self, is_async: bool, context: ThreadContext, renewer_of: Callable[[Job], Renewer]) -> None:
        self._is_async, self._context, self._renewer_of = is_async, context, renewer_of
        # A greenlet would renew nothing while a function computes, or blocks in C. So take a real thread.
        self._gevent = gevent_monkey()
        new_lock = self._gevent.get_original("_thread", "allocate_lock") if self._gevent else _thread.allocate_lock
        self._lock = new_lock()
        self._alarm = new_lock()  # the thread sleeps by waiting for it
        self._jobs: set[Job] = set()
        self._wakes_at: float | None = None  # None: there is no thread
        self._threads: list[threading.Thread] = []  # the last may start while an earlier one is ending
        self._running = 0  # threads that have not closed their connections yet
        self._closing = False  # the thread does not wait for further jobs

    def add(self, job: Job) -> None:
        with self._lock:
            if self._wakes_at is None:
                if self._gevent:
                    self._gevent.get_original("_thread", "start_new_thread")(self._main, ())
                else:
                    thread = threading.Thread(target=self._main, name="hapax", daemon=True)
                    thread.start()
                    self._threads = [*filter(threading.Thread.is_alive, self._threads), thread]
                self._wakes_at, self._running, self._closing = job.due_ms, self._running + 1, False
            else:
                self._wake(job.due_ms)
            self._jobs.add(job)

    def remove(self, job: Job) -> None:
        with self._lock:
            self._jobs.discard(job)
            if self._closing and not self._jobs:
                self._wake(0)

    async def close(self) -> None:
        """Wait until the thread is gone. If it still has jobs, return at once: it then ends with the last one."""
        while True:
            with self._lock:
                self._closing = True
                self._wake(0)
                if self._jobs or not (self._running or any(thread.is_alive() for thread in self._threads)):
                    return
            await _clock.sleep(_POLL_S, self._is_async)

    def _wake(self, at_ms: float) -> None:
        if self._wakes_at is not None and at_ms < self._wakes_at:
            self._wakes_at = at_ms
            if self._alarm.locked():
                self._alarm.release()

    def _main(self) -> None:
        try:
            (asyncio.run if self._is_async else block)(self._work())
            if self._gevent:
                sys.modules["gevent"].get_hub().destroy(destroy_loop=True)  # each thread gets its own
        finally:
            with self._lock:
                self._running -= 1

    async def _work(self) -> None:
        async with self._context():
            while jobs := self._wait():
                for job in jobs:
                    if not await self._run(job):
                        self.remove(job)

    async def _run(self, job: Job) -> bool:
        """Run one step of a job. Return whether the job stays with this renewer."""
        if job.removed or job not in self._jobs:
            return False
        if job.key and (other := self._renewer_of(job)) is not self:  # its slot has moved
            with contextlib.suppress(RuntimeError):  # if no thread can start, this one keeps the job
                other.add(job)
                return False
        if (due_ms := await job.step()) is not None:
            job.due_ms = due_ms
        return due_ms is not None

    def _wait(self) -> list[Job]:
        """Return the next jobs, renewals first, or none if the thread shall end."""
        while True:
            with self._lock:
                now = _clock.now_ms()
                if self._wakes_at is None or self._wakes_at <= now:
                    if due := [job for job in self._jobs if job.due_ms <= now]:
                        return sorted(due, key=lambda job: (not job.urgent, job.due_ms))[:_BATCH]
                    self._wakes_at = min((job.due_ms for job in self._jobs), default=None)
                if self._wakes_at is None:
                    return []
                delay_ms = self._wakes_at - now
            self._alarm.acquire(timeout=delay_ms / 1000)
