"""Keeps a process alive for a while if it still has to update the store.

A result that is not stored exists only here. If the process ends, a retry runs the work again or finds the outcome
unknown. Work that is still running is not waited for: that is the job of the server or worker that has started it.
"""

import atexit
import contextlib
import functools
import importlib
import os
import shlex
import threading
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from . import _clock, _hooks
from ._connection import block
from ._log import log

_LIMIT_S = 25  # Kubernetes and gunicorn kill a process after 30 s, and the keys must be in the log by then
_POLL_S = 0.01


@dataclass
class _Unsent:
    pid: int  # a forked child has no threads, so it cannot send its parent's calls
    key: str  # empty for a note, whose loss needs no action
    has_result: bool
    is_claim: bool  # its reply was lost, and no work has begun
    waits: bool


_unsent: dict[object, _Unsent] = {}  # each change is one step, so threads need no lock


def add(owner: object, key: str = "", *, waits: bool, has_result: bool = False, is_claim: bool = False) -> None:
    """Say that a thread is trying to send a call, until `discard`. Without `waits`, the process only logs its key."""
    _install(pid := os.getpid())
    _unsent.setdefault(owner, _Unsent(pid, key, has_result, is_claim, waits))


def discard(owner: object) -> None:
    _unsent.pop(owner, None)


def give_up(owners: Iterable[object]) -> None:
    """Only log these calls at the end of the process."""
    for owner in owners:
        if unsent := _unsent.get(owner):
            unsent.waits = False


def drain(with_claims: bool = False) -> None:
    """Wait until all calls are sent, or the time is over. Log each key that is left.

    Only `with_claims` waits to release a claim whose reply was lost. Without that release nothing runs twice, and a
    script that has got StoreUnavailable must be able to end at once.
    """
    block(_drain(is_async=False, with_claims=with_claims))


async def _drain(is_async: bool, with_claims: bool = False) -> None:
    deadline_s = _clock.now_s() + _LIMIT_S
    for one in _own():
        one.waits &= with_claims or not one.is_claim
    if keys := [one.key for one in _own() if one.key and one.waits]:  # in case the process is killed meanwhile
        log.warning("The process is ending, and waits up to %d s for the Hapax server to store %r", _LIMIT_S, keys)
    try:
        while any(one.waits for one in _own()) and _clock.now_s() < deadline_s:
            await _clock.sleep(_POLL_S, is_async)
    finally:  # also after Ctrl-C
        for one in _own():
            if one.key:
                _report(one)
            one.key, one.waits = "", False  # several hooks can run in one process


def _own() -> list[_Unsent]:
    return [one for one in _unsent.copy().values() if one.pid == os.getpid()]


def _report(unsent: _Unsent) -> None:
    if unsent.has_result:
        what = "the result of %r is stored. A retry may run the work again, or find the outcome unknown"
    else:
        what = "its claim of %r is ended. A retry may wait for the lease, or find the outcome unknown"
    log.error(f"The process ends before {what}. Look it up: hapax ops show %s", unsent.key, shlex.quote(unsent.key))


@functools.cache
def _install(pid: int) -> None:
    atexit.register(drain)  # for the calls of threads that outlive the main thread
    # The hooks of threading run earlier, and also in a child of multiprocessing, which skips those of atexit. The last
    # one runs first. So ours runs while asyncio still has the executor that resolves the server's name.
    with contextlib.suppress(RuntimeError, AttributeError):  # Python is exiting already, or lacks the private function
        importlib.import_module("concurrent.futures.thread")
        threading._register_atexit(drain)  # type: ignore[attr-defined]
    # uvicorn ends by raising its SIGTERM again, which skips all hooks. ASGI's lifespan is no help, because Django does
    # not support it and a route cannot see it.
    _hooks.wrap("uvicorn.lifespan.on", "LifespanOn.shutdown", _and_drain)
    _hooks.wrap("uvicorn.lifespan.off", "LifespanOff.shutdown", _and_drain)


def _and_drain(shutdown: _hooks.Function) -> _hooks.Function:
    async def call(*args: Any, **kwargs: Any) -> None:
        await shutdown(*args, **kwargs)
        await _drain(is_async=True)

    return call
