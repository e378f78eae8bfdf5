"""The rules of one attempt at an operation: docs/internals/protocol.md.

Nothing here reads a clock, or does input or output. All times are milliseconds. The values of the enums are the
words of the scenarios in conformance/testdata.
"""

from enum import Enum, auto
from typing import NamedTuple

from ._options import Options

_FIRST_PAUSE_MS = 10
_MAX_WAIT_PAUSE_MS = 500
_MAX_RETRY_PAUSE_MS = 1000
_MAX_WATCH_PAUSE_MS = 5000
_LATE_CALL_MS = 60_000  # for how long a call on a broken connection may still arrive
_MAX_BLOCKED_MS = 3_600_000  # see _to_background
QUIET_CALL_LIMIT_MS = 5000  # short, so that a dead connection does not use up a grace period
ASK_LIMIT_MS = 30_000


class Step(Enum):
    """What a call does."""

    CLAIM = "claim"
    LOOK = "look"
    RENEW = "renew"
    COMPLETE = "complete"
    RELEASE = "release"
    FAIL = "fail"
    ASK = "ask"  # the reconciler, not the store
    RESOLVE = "resolve"


class Kind(Enum):
    """The kind of a reply."""

    GRANTED = "granted"
    CONFLICT = "conflict"
    ABSENT = "absent"
    RELEASED = "released"
    RUNNING = "running"  # from a look also if the lease has ended
    LAPSED = "lapsed"  # the lease has ended, and its owner has a grace period to renew it
    UNKNOWN = "unknown"
    DONE = "done"
    NOTHING_DONE = "nothing-done"  # only from the reconciler
    OK = "ok"
    STALE = "stale"  # the record is not this attempt's
    NO_REPLY = "no-reply"  # the call may have taken effect, or may still do so
    REFUSED = "refused"  # the call has had no effect, but a retry may succeed
    BROKEN = "broken"  # the call has had no effect, and a retry cannot help

    @property
    def failed(self) -> bool:
        return self in (Kind.NO_REPLY, Kind.REFUSED, Kind.BROKEN)


class Ending(Enum):
    """How the work has ended."""

    DONE = "done"
    NOTHING_DONE = "nothing-done"
    UNKNOWN = "unknown"
    NEVER_BEGAN = "never-began"  # even strict mode frees the key


class Outcome(Enum):
    """What the caller is told."""

    RUN = "run"
    REPLAY = "replay"
    IN_PROGRESS = "in-progress"
    KEY_REUSED = "key-reused"
    UNKNOWN = "outcome-unknown"
    UNAVAILABLE = "store-unavailable"
    RECORDED = "recorded"
    NOT_RECORDED = "not-recorded"
    OWNERSHIP_LOST = "ownership-lost"


class Call(NamedTuple):
    step: Step
    limit_ms: float  # after this time, the reply is NO_REPLY
    attempt: int  # each number needs its own random id
    resent: bool  # an earlier claim of this attempt got no reply
    only_counts: bool = False  # the claim must not take the key when the grace period is over


class Reply(NamedTuple):
    kind: Kind
    # Only a look sets these.
    mine: bool = False
    unknown_for_ms: float = 0


class _Phase(Enum):
    CLAIMING = auto()
    COUNTING = auto()  # a job advances the grace period before it goes back into its queue
    RECONCILING = auto()  # the claim has met an unknown outcome
    WORKING = auto()
    SETTLING = auto()
    FREEING = auto()  # the caller has left, and a claim of this attempt may hold the key
    OVER = auto()


class Machine:
    """Whenever `due` has come, call `send`, make that call, and pass its reply to `receive`.

    As soon as there is an `outcome`, tell the caller, and go on in the background. After the outcome RUN, call
    `end` when the work has ended.
    """

    def __init__(self, options: Options, timeout_ms: float, now: float) -> None:
        self.outcome: Outcome | None = None
        self.due: float | None = now
        self._options, self._timeout_ms = options, timeout_ms
        self._phase, self._step = _Phase.CLAIMING, Step.CLAIM
        self._pause_ms = 0.0
        self._sent_at = now
        self._lease_from = now  # the lease began at this time or later
        self._deadline = now + timeout_ms  # of the retries
        self._wait_end = now + options.wait_ms
        self._count_end = now
        self._watch_end: float | None = None  # of the watch for a late claim
        self._attempt = 0
        self._unanswered = False  # a claim of this attempt, or while settling any call, has got no reply
        self._asked = False  # the reconciler has had its turn
        self._reconciler_knew = False
        self._stale = False  # a renewal has found that the record is not this attempt's
        self._waited = False  # while settling, this attempt has waited for a grace period

    @property
    def guards(self) -> bool:
        """Whether the process must let no other attempt claim the key. The store may have lost the record."""
        if self._phase is _Phase.SETTLING:
            return self.outcome is not Outcome.OWNERSHIP_LOST
        return self._phase is _Phase.WORKING

    @property
    def in_backlog(self) -> bool:
        """Whether the caller has left while the attempt still has to update the store."""
        if self._phase is _Phase.FREEING:
            return self._watch_end is None or self._step is Step.RELEASE
        return self._phase is _Phase.SETTLING and self.outcome is not None

    @property
    def safe_until(self) -> float:
        """The time from which another attempt may run the work, unless a renewal succeeds first."""
        options = self._options
        if self._stale:
            return self._sent_at
        if options.mode == "strict":
            return self._lease_from + options.retention_ms
        return self._lease_from + options.lease_ms + (options.claim_retention_ms if options.mode == "hold" else 0)

    def send(self, now: float) -> Call:
        """Return the call that is due."""
        claims = self._step is Step.CLAIM
        if claims and not self._unanswered:
            self._lease_from = now
        self._sent_at, self.due = now, None
        only_counts = self._phase is _Phase.COUNTING
        return Call(self._step, self._limit_ms(now), self._attempt, claims and self._unanswered, only_counts)

    def receive(self, now: float, reply: Reply) -> None:
        """Take the reply to the last call."""
        match self._phase:
            case _Phase.CLAIMING:
                self._claimed(now, reply.kind)
            case _Phase.COUNTING:
                self._counted(now, reply.kind)
            case _Phase.RECONCILING:
                self._reconciled(now, reply)
            case _Phase.WORKING:
                self._renewed(now, reply.kind)
            case _Phase.SETTLING:
                self._settled(now, reply.kind)
            case _Phase.FREEING:
                self._freed(now, reply)

    def end(self, now: float, how: Ending) -> None:
        """Say that the work has ended. Drop the reply to a renewal that is still on its way."""
        mode = self._options.mode
        self.outcome, self._phase, self._unanswered = None, _Phase.SETTLING, False
        if how is Ending.DONE or (mode == "strict" and how is not Ending.NEVER_BEGAN):
            self._start(now, Step.COMPLETE)
        else:
            self._start(now, Step.FAIL if how is Ending.UNKNOWN and mode == "hold" else Step.RELEASE)
        if self._stale:
            self._settled(now, Kind.STALE)

    def leave(self, now: float) -> None:
        """Say that the caller has gone, before or after the work. A call that is on its way counts as unanswered."""
        if self._phase is _Phase.WORKING:
            self.end(now, Ending.NEVER_BEGAN)
        if self.outcome:
            return
        if self.due is None and (self._phase is _Phase.SETTLING or self._step is Step.CLAIM):
            self._unanswered = True
        if self._phase is _Phase.SETTLING:
            self._to_background(now, Outcome.NOT_RECORDED)
            self.due = now
        else:
            self._refuse(now, Outcome.IN_PROGRESS)

    def _limit_ms(self, now: float) -> float:
        lease_ms = self._options.lease_ms
        if self._step is Step.ASK:
            return ASK_LIMIT_MS
        if self._phase is _Phase.WORKING:
            return min(lease_ms / 3, max(self._lease_from + lease_ms - now, QUIET_CALL_LIMIT_MS))
        if self.outcome:
            return max(self._timeout_ms, QUIET_CALL_LIMIT_MS)
        return max(min(self._timeout_ms, self._deadline - now), 1)

    def _claimed(self, now: float, kind: Kind) -> None:
        self._unanswered |= kind is Kind.NO_REPLY and self._step is Step.CLAIM
        if kind.failed:
            # If the store refuses the first call, nothing was claimed, so give up. After a lost reply, only a retry
            # shows whether the claim holds the key.
            if kind is Kind.BROKEN or (kind is Kind.REFUSED and not self._unanswered) or not self._retry(now):
                self._refuse(now, Outcome.UNAVAILABLE)
        elif kind is Kind.LAPSED and (requeue_after_ms := self._options.requeue_after_ms) is not None:
            self._phase, self._count_end = _Phase.COUNTING, now + min(requeue_after_ms, self._options.claim_grace_ms)
            self._count(now)
        elif kind is Kind.LAPSED:
            # Wait out the grace period even beyond the caller's `wait`. Otherwise each crash would cost a retry.
            self.due = now + self._longer_pause(_MAX_WAIT_PAUSE_MS)
            self._deadline = self.due + self._timeout_ms
        elif kind in (Kind.GRANTED, Kind.OK):
            self._granted(now, kind)
        elif kind is Kind.DONE:
            self._finish(Outcome.REPLAY)
        elif kind is Kind.CONFLICT:
            self._finish(Outcome.KEY_REUSED)
        elif kind is Kind.STALE:  # the claim was lost before the work began
            self._attempt, self._unanswered = self._attempt + 1, False
            self._wait(now)
        elif kind is Kind.RUNNING:
            self._wait(now)
        elif self._options.reconciles and not self._asked:
            self._phase, self._asked = _Phase.RECONCILING, True
            self._start(now, Step.LOOK)
        else:
            self._refuse(now, Outcome.UNKNOWN)

    def _counted(self, now: float, kind: Kind) -> None:
        """The job has used up some of its time, so it neither works nor asks the reconciler in this delivery."""
        if kind is Kind.LAPSED:
            self._count(now)
        elif kind is Kind.DONE:
            self._finish(Outcome.REPLAY)
        else:  # a claim succeeds if the owner has come back and has released the key
            self._unanswered |= kind in (Kind.NO_REPLY, Kind.GRANTED)
            self._refuse(now, Outcome.UNAVAILABLE if kind.failed else Outcome.IN_PROGRESS)

    def _count(self, now: float) -> None:
        """Claim again, and a last time at the end of the count."""
        limit_ms = self._options.requeue_after_ms
        if not limit_ms or self._sent_at >= self._count_end:
            self._refuse(now, Outcome.IN_PROGRESS)
        else:
            self.due = min(now + self._longer_pause(_MAX_WAIT_PAUSE_MS), max(self._count_end, now))
            self._deadline = self.due + min(self._timeout_ms, limit_ms)

    def _granted(self, now: float, kind: Kind) -> None:
        """Start the work. After a late grant, the key may have another owner, so a renewal must confirm it first."""
        lease_ms = self._options.lease_ms
        if kind is Kind.OK:
            self._lease_from = self._sent_at
        if self._options.mode == "strict":
            self.outcome, self._phase = Outcome.RUN, _Phase.WORKING
        elif now - self._lease_from <= lease_ms * 2 / 3:
            self.outcome, self._phase = Outcome.RUN, _Phase.WORKING
            self._step, self.due = Step.RENEW, self._lease_from + lease_ms / 3
        elif kind is Kind.GRANTED:
            self._unanswered = True  # so that the claim is freed if no confirmation comes
            self._start(now, Step.RENEW)
        elif not self._retry(now):
            self._refuse(now, Outcome.UNAVAILABLE)

    def _wait(self, now: float) -> None:
        """Claim again later, and a last time at the end of the wait."""
        if now >= self._wait_end:
            self._refuse(now, Outcome.IN_PROGRESS)
            return
        self._step, self.due = Step.CLAIM, min(now + self._longer_pause(_MAX_WAIT_PAUSE_MS), self._wait_end)
        self._deadline = self.due + self._timeout_ms

    def _reconciled(self, now: float, reply: Reply) -> None:
        step, kind = self._step, reply.kind
        if step is Step.LOOK and kind is Kind.UNKNOWN and reply.unknown_for_ms >= self._options.reconcile_after_ms:
            self._start(now, Step.ASK)
        elif step is Step.ASK:
            self._reconciler_knew = kind in (Kind.DONE, Kind.NOTHING_DONE)
            self._start(now, Step.RESOLVE)
        elif self._reconciler_knew or (step is Step.LOOK and kind is not Kind.UNKNOWN and not kind.failed):
            self._phase = _Phase.CLAIMING  # the record has changed, or may have
            self._start(now, Step.CLAIM)
        else:
            self._refuse(now, Outcome.UNKNOWN)

    def _renewed(self, now: float, kind: Kind) -> None:
        """Take the reply to a renewal. Retries go on after the lease, so that after an outage the owner asks first."""
        match kind:
            case Kind.OK:
                self._lease_from = self._sent_at
                self.due = self._sent_at + self._options.lease_ms / 3
            case Kind.STALE:
                self._stale = True
            case Kind.NO_REPLY | Kind.REFUSED:
                self.due = now + self._longest_retry_pause_ms

    def _settled(self, now: float, kind: Kind) -> None:
        if kind is Kind.OK:
            self._finish(Outcome.RECORDED)
        elif kind is Kind.BROKEN:
            self._finish(Outcome.NOT_RECORDED)
        elif kind.failed:
            self._unanswered |= kind is Kind.NO_REPLY
            self._keep_settling(now, Outcome.NOT_RECORDED)
        elif self._step in (Step.RELEASE, Step.FAIL):  # it is stale also if an earlier copy has arrived
            self._finish(Outcome.RECORDED if self._unanswered else Outcome.OWNERSHIP_LOST)
        elif kind is Kind.DONE:
            self._finish(Outcome.OWNERSHIP_LOST)
        elif kind is Kind.STALE:
            # The record may be lost. Claim the key only to store the result, or the next attempt would run again.
            self._attempt, self._unanswered, self._step = self._attempt + 1, False, Step.CLAIM
            self._keep_settling(now, Outcome.NOT_RECORDED)
        elif kind is Kind.GRANTED:
            self._step, self.due = Step.COMPLETE, now
        elif kind is Kind.CONFLICT:
            self._finish(Outcome.KEY_REUSED)
        else:  # the other attempt may still fail, and then this result prevents a third run
            if kind is Kind.RUNNING and self._waited:  # after two dead owners, the store serves only another attempt
                self._attempt, self._unanswered = self._attempt + 1, False
            self._waited = kind is Kind.LAPSED
            if not self.outcome:
                self._to_background(now, Outcome.OWNERSHIP_LOST)
            self.outcome = Outcome.OWNERSHIP_LOST
            self._keep_settling(now, Outcome.OWNERSHIP_LOST)

    def _keep_settling(self, now: float, outcome: Outcome) -> None:
        """Try again. When the caller's time is over, go on in the background."""
        if self._retry(now):
            return
        if self.outcome:
            self._finish(outcome)
        else:
            self._to_background(now, outcome)

    def _refuse(self, now: float, outcome: Outcome) -> None:
        """Answer without running the work. A claim without a reply may hold the key, or may still arrive."""
        if self._unanswered:
            self._phase = _Phase.FREEING
            self._start(now, Step.LOOK)
            self._to_background(now, outcome)
        else:
            self._finish(outcome)

    def _freed(self, now: float, reply: Reply) -> None:
        kind = reply.kind
        if kind.failed:
            if kind is Kind.BROKEN or not self._retry(now):
                self._finish(self.outcome)
            return
        if self._watch_end is None:
            self._watch_end, self._pause_ms = now + _LATE_CALL_MS, 0
        if reply.mine and kind in (Kind.RUNNING, Kind.UNKNOWN):
            self._step, self.due = Step.RELEASE, now
        elif kind is not Kind.DONE and now < self._watch_end:
            self._step, self.due = Step.LOOK, now + self._longer_pause(_MAX_WATCH_PAUSE_MS)
        else:
            self._finish(self.outcome)

    def _start(self, now: float, step: Step) -> None:
        """Make a call due, with a new time limit for its retries."""
        self._step, self.due, self._deadline, self._pause_ms = step, now, now + self._timeout_ms, 0

    def _to_background(self, now: float, outcome: Outcome) -> None:
        """Answer the caller, and allow retries for as long as the store would keep the result.

        An unknown outcome can block the key for longer, so they also last for that time, within a limit.
        """
        self.outcome = outcome
        options = self._options
        blocked_ms = min(options.claim_retention_ms + options.lease_ms, _MAX_BLOCKED_MS)
        self._deadline = now + max(options.retention_ms + options.lease_ms, blocked_ms, _LATE_CALL_MS)

    def _retry(self, now: float) -> bool:
        """Make the next call due after a pause. Return False if that is too late."""
        self.due = now + self._longer_pause(self._longest_retry_pause_ms)
        return self.due < self._deadline

    def _longer_pause(self, most_ms: float) -> float:
        self._pause_ms = min(max(2 * self._pause_ms, _FIRST_PAUSE_MS), most_ms)
        return self._pause_ms

    @property
    def _longest_retry_pause_ms(self) -> float:
        """The longest pause between retries. It is short, because after an outage others may soon take over."""
        return min(max(self._options.lease_ms / 12, 1), _MAX_RETRY_PAUSE_MS)

    def _finish(self, outcome: Outcome | None) -> None:
        self.outcome, self._phase, self.due = outcome, _Phase.OVER, None
