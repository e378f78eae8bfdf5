"""The reconciler: the user's code that finds out what became of an attempt whose outcome is unknown."""

import asyncio
import concurrent.futures
import contextlib
import contextvars
import copy
import inspect
import threading
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import KW_ONLY, dataclass
from datetime import UTC, datetime
from typing import Any

from . import _django
from ._function import check_body
from ._log import log
from ._machine import Kind
from ._marks import without_marks
from ._operation import running
from ._store import Record, Resolution, Spec


@dataclass(frozen=True)
class Unresolved:
    """An attempt whose outcome is unknown. A reconciler gets this."""

    id: str
    """The `id` of the operation, as the attempt saw it."""
    fence: int
    """The fencing token of the attempt."""
    started: datetime
    """When the attempt began, by the server's clock, in UTC."""
    label: str


@dataclass(frozen=True)
class Happened:
    """A reconciler's verdict: the attempt took effect, and every retry gets this value or response.

    For a function or a task, return `Happened(value)`. For middleware, return
    `Happened(status=201, headers={"Content-Type": "application/json"}, body=b"{}")`. Cookies are not stored.
    """

    value: object = None
    _: KW_ONLY
    status: int | None = None
    headers: Mapping[str, str] | Iterable[tuple[str, str]] = ()
    body: bytes | str = b""


@dataclass(frozen=True)
class DidNotHappen:
    """A reconciler's verdict: the attempt had no effect, and can no longer have one. The operation runs again.

    A provider's "not found" does not prove that, because a late request may still take effect.
    """


Verdict = Happened | DidNotHappen | None
Reconcile = Callable[[Unresolved], Verdict | Awaitable[Verdict]]


class Reconciler:
    """Calls the user's function. `encode` makes the stored result of a verdict, or raises an error."""

    def __init__(self, function: Reconcile, encode: Callable[[Happened], bytes], is_async: bool) -> None:
        try:
            check_body(function, is_async)
        except TypeError as error:
            raise TypeError(f"reconcile cannot be called with a hapax.Unresolved: {error}") from None
        self._function, self._encode, self._is_async = function, encode, is_async
        self._check: Callable[[str], None] = lambda label: None

    def checking(self, check: Callable[[str], None]) -> Reconciler:
        """Return a reconciler that first passes the attempt's label to `check`, whose error the caller gets."""
        other = copy.copy(self)
        other._check = check
        return other

    def encoding(self, encode: Callable[[Happened], bytes]) -> Reconciler:
        """Return a reconciler that stores its verdicts in another way."""
        other = copy.copy(self)
        other._encode = encode
        return other

    async def ask(self, spec: Spec, seen: Record, limit_ms: float) -> Resolution:
        """Only a clear verdict counts. An exception or silence means that the reconciler does not know."""
        self._check(seen.label)
        started = datetime.fromtimestamp(seen.claimed_at_unix_ms / 1000, UTC)
        attempt = Unresolved(spec.id, seen.fence, started, without_marks(seen.label))
        answer: asyncio.Future[object] | concurrent.futures.Future[object]
        threads: list[threading.Thread] = []
        if self._is_async:
            answer = task = asyncio.ensure_future(self._call_in_task(attempt, threads))
            try:
                await asyncio.wait([task], timeout=limit_ms / 1000)
            finally:
                task.cancel()
        else:
            answer = self._call_in_thread(attempt, threads)
            concurrent.futures.wait([answer], limit_ms / 1000)
        if not answer.done() or answer.cancelled():
            return _unsure(spec, TimeoutError(f"no verdict has come in {limit_ms / 1000:.0f} s"))
        for thread in threads:  # it has answered, so this takes no time. It must not outlive `close`
            thread.join()
        if error := answer.exception():
            return _unsure(spec, error)
        try:
            return self._resolution(answer.result())
        except Exception as error:  # the verdict cannot be stored
            return _unsure(spec, error)

    def _resolution(self, verdict: object) -> Resolution:
        match verdict:
            case Happened():
                return Resolution(Kind.DONE, self._encode(verdict))
            case DidNotHappen():
                return Resolution(Kind.NOTHING_DONE)
            case None:
                return Resolution(Kind.UNKNOWN)
        if inspect.iscoroutine(verdict):
            verdict.close()
        raise TypeError(f"expected hapax.Happened(...), hapax.DidNotHappen() or None, not {type(verdict).__name__}")

    async def _call_in_task(self, attempt: Unresolved, threads: list[threading.Thread]) -> object:
        running.set(None)  # the reconciler is no part of an operation around this one
        if inspect.iscoroutinefunction(self._function):
            verdict: Any = self._function(attempt)
        else:
            verdict = await asyncio.wrap_future(self._call_in_thread(attempt, threads))
        if inspect.isawaitable(verdict):
            async with _django.async_request_cycle():
                return await verdict
        return verdict

    def _call_in_thread(
        self, attempt: Unresolved, threads: list[threading.Thread]
    ) -> concurrent.futures.Future[object]:
        """A blocking call cannot be interrupted. An executor will not do: the process would wait for it at its end."""
        answer: concurrent.futures.Future[object] = concurrent.futures.Future()
        answer.set_running_or_notify_cancel()

        def call() -> None:
            running.set(None)
            try:
                try:
                    verdict = self._function(attempt)
                finally:
                    with contextlib.suppress(Exception):
                        _django.close_connections()
                answer.set_result(verdict)
            except BaseException as error:
                answer.set_exception(error if isinstance(error, Exception) else RuntimeError(repr(error)))

        context = contextvars.copy_context()
        thread = threading.Thread(target=context.run, args=[call], name="hapax-reconciler", daemon=True)
        thread.start()
        threads.append(thread)
        return answer


def _unsure(spec: Spec, error: BaseException) -> Resolution:
    log.warning("The outcome of %r stays unknown, because its reconciler has failed", spec.key, exc_info=error)
    return Resolution(Kind.UNKNOWN, detail=f"{type(error).__name__}: {error}")
