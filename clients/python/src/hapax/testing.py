"""Test code that uses Hapax without a server. With pytest, take the fixtures `hapax_store` and `hapax_operation`."""

import asyncio
import contextlib
import math
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import redis
import redis.asyncio
from redis.exceptions import ResponseError

from . import _clock, _commands
from ._client import AsyncClient, Client
from ._commands import Backend
from ._connection import Connection, Unanswered, encode_word
from ._memory import Records
from ._operation import Operation, as_current
from ._options import DEFAULT_PREFIX, DEFAULT_TIMEOUT, Seconds, ms
from ._stored import Reason
from ._upgrade_mark import MARK

__all__ = ["FakeOperation", "MemoryStore", "operation"]

_POLL_S = 0.01


class MemoryStore:
    """Answers as a Hapax server does, except to `execute_once`. Its clock moves only with `advance`.

    >>> with MemoryStore().patch() as store:  # your own clients now use it
    ...     assert refund(order, 5) == refund(order, 5)
    ...     store.advance(timedelta(days=2))
    """

    def __init__(self) -> None:
        self._records = Records(time.time_ns() // 1_000_000)
        self._lock = threading.Lock()
        self._replies_to_lose = self._outcomes_to_lose = 0

    def client(self, *, prefix: str = DEFAULT_PREFIX, timeout: Seconds = DEFAULT_TIMEOUT) -> Client:
        """Return a new client on this store. Two clients are like two processes."""
        client = Client(redis.Redis(), prefix=prefix, timeout=timeout)
        client._commands._own_backend = self._backend_like(client._commands._own_backend)
        return client

    def async_client(self, *, prefix: str = DEFAULT_PREFIX, timeout: Seconds = DEFAULT_TIMEOUT) -> AsyncClient:
        """Return a new client for asyncio on this store."""
        client = AsyncClient(redis.asyncio.Redis(), prefix=prefix, timeout=timeout)
        client._own_backend = self._backend_like(client._own_backend)
        return client

    @contextlib.contextmanager
    def patch(self) -> Iterator[MemoryStore]:
        """In this block, every client of this process uses this store in place of its server.

        That includes the clients of functions, views and tasks that were decorated before. In a TestCase:

        >>> def setUp(self):
        ...     self.store = self.enterContext(MemoryStore().patch())
        """
        backends: dict[Backend, Backend] = {}

        def substitute(own: Backend) -> Backend:
            if isinstance(own.connection, _MemoryConnection):
                return own
            return backends.get(own) or backends.setdefault(own, self._backend_like(own))

        _commands.substitutes.append(substitute)
        try:
            yield self
        finally:
            _commands.substitutes.remove(substitute)

    def advance(self, seconds: Seconds) -> None:
        """Move the store's clock, so that leases and retentions end. A running attempt does not renew meanwhile."""
        if (step_ms := ms(seconds)) < 0:
            raise ValueError(f"the clock cannot go back, so seconds must be 0 or more, not {seconds!r}")
        with self._lock:
            self._records.now_ms += step_ms

    def lose_next_reply(self) -> None:
        """The next call takes effect in the store, but its reply is lost.

        An operation retries the call, and still runs once. `once` and `limit` raise StoreUnavailable.
        """
        with self._lock:
            self._replies_to_lose += 1

    def make_next_outcome_unknown(self) -> None:
        """The next operation that finishes its work does not store its result, as if its process had died.

        That call raises NotRecorded, or gets 503. A retry raises OutcomeUnknown in hold mode, runs in lease mode, and
        raises InProgress in strict mode. To reach a reconciler, call `advance(60)` first.
        """
        with self._lock:
            self._outcomes_to_lose += 1

    def _backend_like(self, own: Backend) -> Backend:
        return Backend.on(_MemoryConnection(self._execute, own.connection))

    def _execute(self, words: list[bytes]) -> Any:
        with self._lock:
            if self._outcomes_to_lose and _stores_a_result(words):
                self._outcomes_to_lose -= 1
                if words[0] == b"DEDUP":
                    self._records.execute(b"DEDUP", words[1], b"RENEW", words[3], b"1")
                # After this code, a client does not try again in the background.
                raise ResponseError("BADRECORD make_next_outcome_unknown() has discarded the result")
            lost, self._replies_to_lose = self._replies_to_lose > 0, max(self._replies_to_lose - 1, 0)
            with contextlib.suppress(*[ResponseError] * lost):
                reply = self._records.execute(*words)
        if lost:
            raise Unanswered("lose_next_reply() has discarded the reply", sent=True)
        return reply


def _stores_a_result(words: list[bytes]) -> bool:
    """Whether this command ends an attempt's work. An upgrade mark and a reconciler's verdict do not."""
    return words[2:3] in ([b"ACCEPT"], [b"COMPLETE"]) and MARK not in words and b"RECONCILED" not in words


class _MemoryConnection(Connection):
    def __init__(self, execute: Callable[[list[bytes]], Any], like: Connection) -> None:
        super().__init__((redis.asyncio.Redis if like.is_async else redis.Redis)(), like.timeout_s)
        self._execute = execute

    async def send(
        self, *command: Any, repeatable: bool = True, limit_s: float | None = None, slot: int | None = None
    ) -> Any:
        if self.is_async:
            await asyncio.sleep(0)  # other tasks run meanwhile, as with a server
        return self._execute([encode_word(word) for word in command])

    async def send_waiting(self, *command: Any, deadline: float) -> Any:
        reply = await self.send(*command, 0)
        if reply[0] in (b"inflight", b"pending"):
            await _clock.sleep(min(self._slice_s(deadline), _POLL_S), self.is_async)
        return reply


class FakeOperation(Operation):
    """An operation that no store knows. It shows what the code under test has said."""

    @property
    def released(self) -> bool:
        """Whether the code has called `release()`, or has raised NothingDone."""
        return self._said is Reason.NEVER_RAN

    @property
    def unknown(self) -> bool:
        """Whether the code has called `outcome_unknown()`, or has raised another exception."""
        return self._said is Reason.ABORTED


@contextlib.contextmanager
def operation(id: str = "test-operation", *, fence: int = 1, lost: bool = False) -> Iterator[FakeOperation]:
    """Give this block a current operation, so that it can call a handler or a task directly.

    >>> with hapax.testing.operation("order:7") as op:
    ...     pay(order)  # it calls hapax.current_operation()
    >>> assert not op.released
    """
    fake = FakeOperation(id)
    fake.fence, fake._safe_until_ms = fence, -math.inf if lost else math.inf
    try:
        with as_current(fake):
            yield fake
    except Exception as error:
        fake._note(error)
        raise
