"""`shield=True`: a function that has begun outlives the cancellation of its caller."""

import asyncio
import contextlib
import sys
from collections.abc import Callable
from typing import Any

from ._call import Fingerprint
from ._log import log
from ._operation import Operation
from ._result import Result
from ._run import Ended, Run
from ._runner import Replay

_CANCEL_AGAIN_S = 0.05


class Shielded:
    """One call of `run`, with the claim, the function and the storing of its value in a task of their own.

    The claim is in that task because a task can be cancelled before its first line, and nobody would then release the
    key. The steps that warn stay in the caller's task, because only its stack has the user's line.
    """

    def __init__(self, run: Run, key: str, fn: Callable[[Operation], Any]) -> None:
        self._run, self._key, self._fn = run, key, fn
        self._has_begun = False
        # The caller awaits this, so it is cancelled at the same moment as the caller, who wakes only later.
        self._waiter = asyncio.get_running_loop().create_future()

    async def call(self, fingerprint: object) -> Result[Any]:
        checked = self._run.check(self._key, self._fn, fingerprint)
        task = asyncio.create_task(self._work(checked), name="hapax-shield")
        task.add_done_callback(self._wake_caller)
        try:
            await self._waiter
        except asyncio.CancelledError as first:
            cancellation = first
        else:
            ended = task.result()
            if isinstance(ended, Replay):
                return await self._run.replay(ended, self._key, checked.marks)
            return self._run.result(ended)
        cancellation = await self._outlast(task) or cancellation
        self._log_failure(task)
        raise cancellation

    async def _work(self, fingerprint: Fingerprint) -> Ended | Replay:
        attempt = await self._run.claim(self._key, fingerprint)
        if isinstance(attempt, Replay):
            return attempt
        if self._waiter.cancelled():
            await attempt.release()
            raise asyncio.CancelledError
        self._has_begun = True
        return await self._run.store(attempt, await self._run.call(attempt, self._fn))

    def _wake_caller(self, task: object) -> None:
        if not self._waiter.done():
            self._waiter.set_result(None)

    async def _outlast(self, task: asyncio.Task[Any]) -> asyncio.CancelledError | None:
        """Wait until the task has ended, and return the last further cancellation.

        That one must be raised. The first may be that of an anyio scope, which would catch it and let the caller go on.
        """
        cancellation = None
        # Without a scope of our own, a cancelled scope of anyio cancels this task again at each turn of the loop.
        anyio = sys.modules.get("anyio")
        with anyio.CancelScope(shield=True) if anyio else contextlib.nullcontext():
            while not task.done():
                if not self._has_begun:
                    task.cancel()  # repeatedly, because asyncio.wait_for in redis-py can swallow a cancellation
                try:
                    await asyncio.wait([task], timeout=None if self._has_begun else _CANCEL_AGAIN_S)
                except asyncio.CancelledError as error:
                    cancellation = error
        return cancellation

    def _log_failure(self, task: asyncio.Task[Any]) -> None:
        if not task.cancelled():
            if error := task.exception():
                log.error("%r has failed after its caller was cancelled", self._key, exc_info=error)
        elif self._has_begun:
            log.error(
                "%r was cancelled in spite of shield=True, so its outcome may be unknown. "
                "asyncio.run cancels all tasks when it ends: await drain() before that",
                self._key,
            )
