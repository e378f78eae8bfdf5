"""The page's payment provider. $FAULT says what becomes of the first request, and the later ones are answered at once.

"slow" is booked, and answered only after the framework has given up on it.
"unanswered" is booked, and never answered. "unsent" never leaves the worker.
"""

import asyncio
import contextvars
import os
import time

import hapax

from .events import note, noted

_OUTLASTS_AN_EXIT_S = 2  # a process that does not wait for the payment has ended by then
_caller = contextvars.ContextVar("caller")
_draining = asyncio.Event()
_run, _drain = hapax.AsyncClient.run, hapax.AsyncClient.drain


async def _watch_run(*args, **kwargs):
    _caller.set(asyncio.current_task())
    return await _run(*args, **kwargs)


async def _watch_drain(*args, **kwargs):
    _draining.set()
    return await _drain(*args, **kwargs)


hapax.AsyncClient.run, hapax.AsyncClient.drain = _watch_run, _watch_drain


def _receive(reference):
    """Return the fault of this request."""
    fault = None if noted("began") else os.environ["FAULT"]
    if fault != "unsent":
        note("paid", reference)
    note("began")
    return fault


async def charge(reference, cents):
    if fault := _receive(reference):
        while fault != "slow" or not (_caller.get().cancelling() or _draining.is_set()):
            await asyncio.sleep(0.05)
        await asyncio.sleep(_OUTLASTS_AN_EXIT_S)
    return f"receipt of {reference}"


def charge_in_thread(reference, is_cancelled):
    if fault := _receive(reference):
        while fault != "slow" or not is_cancelled():
            time.sleep(0.05)
        time.sleep(_OUTLASTS_AN_EXIT_S)
    return f"receipt of {reference}"


async def find(reference):
    note("asked")
    return f"receipt of {reference}" if reference in noted("paid") else None


async def resend(reference):
    """Stands for a provider with idempotency keys."""
    if not await find(reference):
        note("paid", reference)
    return f"receipt of {reference}"
