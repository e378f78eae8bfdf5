"""Time limits for a reply, which end early if the wait has become pointless."""

import asyncio
import math
import time
from collections.abc import Callable, Coroutine
from typing import Any

GiveUp = Callable[[], Coroutine[Any, Any, bool]]

_MIN_STEPS = 10
_LATE_S = 1.0  # no node replaces a leader sooner, by default
STEP_S = 0.5


async def wait_readable(connection: Any, seconds: float, give_up: GiveUp | None) -> bool:
    """Wait for a reply on a blocking connection. While it is late, ask `give_up` from time to time."""
    deadline, step_s = time.monotonic() + seconds, _LATE_S if give_up else seconds
    while not connection.can_read(min(step_s, max(deadline - time.monotonic(), 0))):
        if time.monotonic() >= deadline or not give_up or await give_up():
            return bool(connection.can_read(0))
        step_s = STEP_S
    return True


class LoopTimeout:
    """Like asyncio.timeout, as a plain context manager. It raises TimeoutError.

    With one timer, a loop that was blocked for long would report a timeout, although the answer has arrived.
    So the time passes in steps, and a blocked loop uses up only one of them.
    While the reply is late, `give_up` runs in a task of its own.
    """

    def __init__(self, seconds: float, give_up: GiveUp | None = None) -> None:
        self._max_steps = max(_MIN_STEPS, math.ceil(seconds / STEP_S))
        self._step_s, self._steps = seconds / self._max_steps, 0
        self._give_up = give_up
        self._asking: asyncio.Task[None] | None = None

    def __enter__(self) -> None:
        task = asyncio.current_task()
        assert task
        self._task = task
        self._cancellations = task.cancelling()
        self._timer = task.get_loop().call_later(self._step_s, self._step)

    def _step(self) -> None:
        self._steps += 1
        if self._steps >= self._max_steps:
            self._task.cancel()
            return
        self._timer = self._task.get_loop().call_later(self._step_s, self._step)
        if self._give_up and not self._asking and self._steps * self._step_s >= _LATE_S:
            self._asking = asyncio.create_task(self._ask(self._give_up))

    async def _ask(self, give_up: GiveUp) -> None:
        if await give_up():
            self._max_steps = min(self._max_steps, self._steps + 1)
        self._asking = None

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._timer.cancel()
        if self._asking:
            self._asking.cancel()
        if self._steps < self._max_steps:
            return
        if self._task.uncancel() > self._cancellations:
            return  # another task has cancelled this one too
        if kind is asyncio.CancelledError:
            raise TimeoutError
