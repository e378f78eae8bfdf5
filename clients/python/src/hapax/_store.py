"""What the runner needs of a store: docs/internals/protocol.md, "The calls"."""

from dataclasses import dataclass
from typing import NamedTuple, Protocol

from ._machine import Kind, Reply
from ._options import Options


@dataclass(frozen=True, slots=True)
class Spec:
    """Names an operation, and says how it runs."""

    key: str  # in the store
    id: str  # for the user's code
    fingerprint: str  # empty: nothing is compared, and the record keeps its own
    label: str
    options: Options
    forgets: bool = False  # after nothing was done, the next attempt may have another fingerprint
    only_counts: bool = False  # a claim advances the grace period, but does not act when that is over


class Record(NamedTuple):
    """The answer to a claim or a look."""

    reply: Reply
    token: bytes = b""
    fence: int = 0
    result: bytes | None = None
    # Only a look sets these.
    label: str = ""
    claimed_at_unix_ms: int = 0


class Resolution(NamedTuple):
    """What a reconciler has said."""

    kind: Kind  # DONE, NOTHING_DONE or UNKNOWN
    result: bytes = b""
    detail: str = ""  # for the operator


class CallFailed(Exception):
    """A call has ended with the reply STALE, NO_REPLY, REFUSED or BROKEN."""

    def __init__(self, kind: Kind, reason: object, is_outage: bool = False) -> None:
        super().__init__(str(reason))
        self.kind, self.is_outage = kind, is_outage


class Store(Protocol):
    """Keeps the records of operations. Each call is safe to retry, and raises CallFailed.

    `attempt` is 32 random hexadecimal digits. For a blocking client, the coroutines must never suspend.
    """

    async def claim(self, spec: Spec, attempt: str, resent: bool, limit_ms: float) -> Record:
        """Answer GRANTED, also to a later copy of the same attempt, or RUNNING, LAPSED, UNKNOWN, DONE or CONFLICT."""

    async def look(self, spec: Spec, attempt: str, limit_ms: float) -> Record:
        """Return the record, whatever its fingerprint is. Write nothing."""

    async def renew(self, spec: Spec, own: Record, limit_ms: float) -> None:
        """Start the lease again."""

    async def complete(self, spec: Spec, own: Record, result: bytes, limit_ms: float) -> None:
        """Store the result that every later attempt gets."""

    async def release(self, spec: Spec, own: Record, limit_ms: float, forget: bool = False) -> None:
        """Let the next attempt run, with `forget` also if it has another fingerprint."""

    async def fail(self, spec: Spec, own: Record, limit_ms: float) -> None:
        """End a held lease at once, which leaves the outcome unknown."""

    async def note_failure(self, spec: Spec, own: Record, kind: str, detail: str, limit_ms: float) -> None:
        """Tell the operator why the outcome is unknown."""

    async def resolve(self, spec: Spec, seen: Record, resolution: Resolution, limit_ms: float) -> None:
        """Apply what a reconciler has said, but only if the outcome of the claim in `seen` is still unknown."""
