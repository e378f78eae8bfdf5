"""The mode and the times of an operation."""

import difflib
import functools
import math
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Literal

Mode = Literal["hold", "lease", "strict"]
Seconds = float | timedelta
ErrorClasses = type[BaseException] | Collection[type[BaseException]]

_DAY_S = 86400
_LONGER_RETENTION = ". For up to 400 days, use dedup_claim and dedup_accept: docs/how-it-works.md#default-times"
_MAX_GRACE_S = 10  # long enough for an owner to give up one call that hangs, and to make another

DEFAULT_MODE: Mode = "hold"
DEFAULT_LEASE: Seconds = 30
DEFAULT_GRACE: Seconds = _MAX_GRACE_S
DEFAULT_RETENTION: Seconds = _DAY_S
DEFAULT_WAIT: Seconds = 0
DEFAULT_RECONCILE_AFTER: Seconds = 60
DEFAULT_PREFIX = "hapax:"
DEFAULT_TIMEOUT: Seconds = 5


def seconds(value: Seconds) -> float:
    if isinstance(value, timedelta):
        return value.total_seconds()
    if not hasattr(value, "__float__"):
        raise TypeError(f"a time must be a number of seconds or a timedelta, not {value!r}")
    return float(value)


def ms(value: Seconds) -> int:
    return math.ceil(round(seconds(value) * 1000, 3))


@dataclass(frozen=True, slots=True)
class Options:
    mode: Mode
    lease_ms: int
    retention_ms: int
    unknown_retention_ms: int
    wait_ms: float
    reconcile_after_ms: float
    reconciles: bool
    grace_ms: int = _MAX_GRACE_S * 1000  # a shorter lease takes its place
    # For a job with a time limit: it spends at most so much of a grace period here, and then goes back into its queue.
    requeue_after_ms: float | None = None

    @property
    def claim_grace_ms(self) -> int:
        return min(self.lease_ms, self.grace_ms)

    @property
    def claim_retention_ms(self) -> int:
        """The retention until the operation ends."""
        return max(self.retention_ms, self.unknown_retention_ms) if self.mode == "hold" else self.retention_ms


def check_flags(**flags: object) -> None:
    for name, value in flags.items():
        if not isinstance(value, bool):  # the text "false" would count as True
            raise TypeError(f"{name} must be True or False, not {value!r}")


def check_names(given: Iterable[str], known: Collection[str], owner: str) -> None:
    """Raise TypeError for an option that does not exist, and name the option that it resembles."""
    for name in given:
        if name not in known:
            similar = "".join(f": did you mean {one!r}?" for one in difflib.get_close_matches(name, known, 1))
            raise TypeError(f"{owner} has no option {name!r}{similar}")


def checked_errors(errors: ErrorClasses) -> tuple[type[BaseException], ...]:
    found = tuple(errors) if isinstance(errors, (tuple, list, set, frozenset)) else (errors,)
    if not all(isinstance(one, type) and issubclass(one, BaseException) for one in found):
        raise TypeError(f"nothing_done_on must be a tuple of exception classes, not {errors!r}")
    return found


def checked_options(
    *,
    mode: Mode,
    lease: Seconds,
    retention: Seconds,
    unknown_retention: Seconds | None,
    wait: Seconds,
    reconcile_after: Seconds,
    reconciles: bool,
    grace: Seconds = DEFAULT_GRACE,
    requeue_after_s: float | None = None,
) -> Options:
    """Convert what the user has set. An error names the option."""
    if mode not in ("hold", "lease", "strict"):
        raise ValueError(f"mode must be 'hold', 'lease' or 'strict', not {mode!r}")
    for name, value, days in ("lease", lease, 7), ("retention", retention, 7 if mode == "strict" else 30):
        if not 0.001 <= seconds(value) <= days * _DAY_S:
            advice = _LONGER_RETENTION if name == "retention" and seconds(value) > 30 * _DAY_S else ""
            raise ValueError(f"{name} must be 1 ms to {days} days in {mode} mode, not {seconds(value)} s{advice}")
    if isinstance(grace, bool) or not (isinstance(grace, timedelta) or hasattr(grace, "__float__")):
        raise TypeError(f"grace must be a number of seconds or a timedelta, not {grace!r}")
    if not 0 <= seconds(grace) <= _MAX_GRACE_S:
        raise ValueError(f"grace must be 0 to {_MAX_GRACE_S} s, not {seconds(grace)} s")
    if unknown_retention is None:
        unknown_retention = 30 * _DAY_S
    if not seconds(retention) <= seconds(unknown_retention) <= 30 * _DAY_S:
        raise ValueError(
            f"unknown_retention must be between the retention ({seconds(retention)} s) and 30 days, "
            f"not {seconds(unknown_retention)} s"
        )
    for name, value in ("wait", wait), ("reconcile_after", reconcile_after):
        if not seconds(value) >= 0:
            raise ValueError(f"{name} must be 0 or more, not {value!r}")
    if reconciles and mode != "hold":
        raise ValueError(f"reconcile needs hold mode, because {mode} mode has no unknown outcomes")
    if reconciles and seconds(reconcile_after) >= seconds(unknown_retention):
        raise ValueError(
            f"reconcile_after is {seconds(reconcile_after)} s, but an unknown outcome is forgotten after "
            f"{seconds(unknown_retention)} s: set a longer unknown_retention"
        )
    wait_ms, after_ms = seconds(wait) * 1000, seconds(reconcile_after) * 1000  # both may be infinite
    times_ms = ms(lease), ms(retention), ms(unknown_retention), wait_ms, after_ms
    requeue_after_ms = None if requeue_after_s is None else requeue_after_s * 1000
    return Options(mode, *times_ms, reconciles, ms(grace), requeue_after_ms)


_CONSTANT = frozenset((type(None), bool, int, float, str, timedelta))
_remembered = functools.lru_cache(256, typed=True)(checked_options)


def options_of_call(given: dict[str, Any]) -> Options:
    """Like `checked_options`, but check values that cannot change only once."""
    return (_remembered if _CONSTANT.issuperset(map(type, given.values())) else checked_options)(**given)
