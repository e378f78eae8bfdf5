package io.github.hapaxkv;

import io.github.hapaxkv.Reply.Kind;

/**
 * The rules of docs/internals/protocol.md for one attempt. It reads no clock, does no input or
 * output, and is not thread-safe. All times are milliseconds.
 *
 * <p>When {@link #dueAt()} has come, call {@link #send}, make that call, and pass its reply to
 * {@link #receive}. As soon as there is an outcome, answer the caller, and go on in the background.
 * After the outcome RUN, call {@link #end} when the work has ended.
 */
final class Machine {
  /** ASK calls the reconciler, and the others call the store. */
  enum Step {
    CLAIM,
    LOOK,
    RENEW,
    COMPLETE,
    RELEASE,
    FAIL,
    ASK,
    RESOLVE
  }

  enum Ending {
    DONE,
    NOTHING_DONE,
    UNKNOWN,
    NEVER_BEGAN
  }

  enum Outcome {
    RUN,
    REPLAY,
    IN_PROGRESS,
    OUTCOME_UNKNOWN,
    STORE_UNAVAILABLE,
    KEY_REUSED,
    RECORDED,
    NOT_RECORDED,
    OWNERSHIP_LOST
  }

  /**
   * The call to make now.
   *
   * @param attempt a number, which changes whenever claims need a new random id
   * @param resent whether an earlier claim with this id got no reply
   */
  record Due(Step step, long limitMs, int attempt, boolean resent) {}

  private enum Phase {
    CLAIMING,
    RECONCILING,
    WORKING,
    SETTLING,
    /** The caller has its answer, but a claim of this attempt may hold the key. */
    FREEING,
    OVER
  }

  static final long NEVER = Long.MAX_VALUE;

  private static final long FIRST_PAUSE_MS = 10;
  private static final long MAX_WAIT_PAUSE_MS = 500;
  private static final long MAX_RETRY_PAUSE_MS = 1000;
  private static final long MAX_WATCH_PAUSE_MS = 5000;
  private static final long BACKGROUND_CALL_MS = 5000;
  private static final long ASK_LIMIT_MS = 30_000;

  /** A call on a broken connection may arrive this much later. */
  private static final long LATE_CALL_MS = 60_000;

  /** The longest time for which an unknown outcome prolongs the retries in the background. */
  private static final long MAX_BLOCKED_MS = 3_600_000;

  private final RunOptions<?> options;
  private final long timeoutMs;
  private final long waitEnd;

  private Phase phase = Phase.CLAIMING;
  private Step step;
  private Outcome outcome;
  private long dueAt;
  private long sentAt;
  private long pauseMs;
  private long retriesEnd;
  private long watchEnd = NEVER;

  /** The lease began at this time or later. */
  private long leaseAt;

  private int attempt;

  /** A claim of this attempt, or while settling any call, has got no reply. */
  private boolean unanswered;

  private boolean triedReconciling;
  private boolean reconcilerKnew;
  private boolean renewalWasStale;

  /** While settling, the last claim that was answered got LAPSED. */
  private boolean waitedForGrace;

  Machine(RunOptions<?> options, long timeoutMs, long now, long waitEnd) {
    this.options = options;
    this.timeoutMs = timeoutMs;
    this.waitEnd = waitEnd;
    start(now, Step.CLAIM);
  }

  /** Returns the answer for the caller, or null if there is none yet. */
  Outcome outcome() {
    return outcome;
  }

  /** Returns the time of the next call, or NEVER. */
  long dueAt() {
    return dueAt;
  }

  /**
   * Returns whether the process must keep other attempts away, in case the store has lost the
   * record.
   */
  boolean guards() {
    return phase == Phase.WORKING || (phase == Phase.SETTLING && outcome != Outcome.OWNERSHIP_LOST);
  }

  /** Returns whether the caller has its answer while the store still has to be updated. */
  boolean inBacklog() {
    if (phase == Phase.FREEING) {
      return watchEnd == NEVER || step == Step.RELEASE;
    }
    return phase == Phase.SETTLING && outcome != null;
  }

  /** Returns the time from which another attempt may run, unless a renewal succeeds before. */
  long safeUntil() {
    if (renewalWasStale) {
      return sentAt;
    }
    return switch (options.mode) {
      case LEASE -> leaseAt + options.leaseMs;
      case HOLD -> leaseAt + options.leaseMs + options.claimRetentionMs;
      case STRICT -> leaseAt + options.retentionMs;
    };
  }

  Due send(long now) {
    if (step == Step.CLAIM && !unanswered) {
      leaseAt = now;
    }
    sentAt = now;
    dueAt = NEVER;
    return new Due(step, limitMs(now), attempt, step == Step.CLAIM && unanswered);
  }

  private long limitMs(long now) {
    if (step == Step.ASK) {
      return ASK_LIMIT_MS;
    }
    if (phase == Phase.WORKING) {
      return Math.min(
          options.leaseMs / 3, Math.max(leaseAt + options.leaseMs - now, BACKGROUND_CALL_MS));
    }
    if (outcome != null) {
      return Math.max(timeoutMs, BACKGROUND_CALL_MS);
    }
    return Math.max(Math.min(timeoutMs, retriesEnd - now), 1);
  }

  void receive(long now, Reply reply) {
    if (step == Step.CLAIM || phase == Phase.SETTLING) {
      unanswered |= reply.kind == Kind.NO_REPLY || reply.hasLostCopy;
    }
    switch (phase) {
      case CLAIMING -> claimed(now, reply);
      case RECONCILING -> reconciled(now, reply);
      case WORKING -> renewed(now, reply);
      case SETTLING -> settled(now, reply);
      case FREEING -> freed(now, reply);
      case OVER -> throw new IllegalStateException("No call was due");
    }
  }

  /** Ends an attempt whose caller no longer waits for a grant. */
  void leave(long now) {
    refuse(now, Outcome.IN_PROGRESS);
  }

  /** Begins to settle. The reply to a renewal that is still under way must be dropped. */
  void end(long now, Ending ending) {
    outcome = null;
    phase = Phase.SETTLING;
    unanswered = false;
    waitedForGrace = false;
    if (ending == Ending.DONE || (options.mode == Mode.STRICT && ending != Ending.NEVER_BEGAN)) {
      start(now, Step.COMPLETE);
    } else {
      start(now, ending == Ending.UNKNOWN && options.mode == Mode.HOLD ? Step.FAIL : Step.RELEASE);
    }
    if (renewalWasStale) {
      settled(now, new Reply(Kind.STALE));
    }
  }

  private void claimed(long now, Reply reply) {
    if (reply.failed()) {
      // If the store refuses the first call, nothing was claimed, so give up. After a lost reply,
      // only a retry shows whether the claim holds the key.
      boolean isFinal = reply.kind == Kind.BROKEN || (reply.kind == Kind.REFUSED && !unanswered);
      if (isFinal || !retry(now)) {
        refuse(now, Outcome.STORE_UNAVAILABLE);
      }
    } else {
      switch (reply.kind) {
        case GRANTED, OK -> granted(now);
        case DONE -> finish(Outcome.REPLAY);
        case CONFLICT -> finish(Outcome.KEY_REUSED);
        case UNKNOWN -> metUnknown(now);
        // Wait out the grace period even beyond maxWait, or every crash would cost a retry.
        case LAPSED -> claimAgain(now, NEVER);
        case STALE -> {
          nextAttempt();
          claimLater(now);
        }
        default -> claimLater(now);
      }
    }
  }

  private void metUnknown(long now) {
    if (options.reconciler == null || triedReconciling) {
      refuse(now, Outcome.OUTCOME_UNKNOWN);
    } else {
      phase = Phase.RECONCILING;
      triedReconciling = true;
      start(now, Step.LOOK);
    }
  }

  /**
   * Starts the work. After a late grant the key may have another owner, so a renewal must confirm
   * the grant first.
   */
  private void granted(long now) {
    if (step == Step.RENEW) {
      leaseAt = sentAt;
    }
    if (options.mode == Mode.STRICT || now - leaseAt <= options.leaseMs * 2 / 3) {
      outcome = Outcome.RUN;
      phase = Phase.WORKING;
      schedule(options.mode == Mode.STRICT ? NEVER : leaseAt + options.leaseMs / 3, Step.RENEW);
    } else if (step == Step.CLAIM) {
      unanswered = true; // This frees the claim if no confirmation comes.
      start(now, Step.RENEW);
    } else if (!retry(now)) {
      refuse(now, Outcome.STORE_UNAVAILABLE);
    }
  }

  private void claimLater(long now) {
    if (now >= waitEnd) {
      refuse(now, Outcome.IN_PROGRESS);
    } else {
      claimAgain(now, waitEnd);
    }
  }

  private void claimAgain(long now, long latest) {
    schedule(Math.min(now + longerPauseMs(MAX_WAIT_PAUSE_MS), latest), Step.CLAIM);
    retriesEnd = dueAt + timeoutMs;
  }

  private void reconciled(long now, Reply reply) {
    boolean isUnknown = reply.kind == Kind.UNKNOWN;
    boolean mayHaveChanged = step == Step.LOOK ? !isUnknown && !reply.failed() : reconcilerKnew;
    if (step == Step.ASK) {
      reconcilerKnew = reply.kind == Kind.DONE || reply.kind == Kind.NOTHING_DONE;
      start(now, Step.RESOLVE);
    } else if (step == Step.LOOK && isUnknown && reply.unknownForMs >= options.reconcileAfterMs) {
      start(now, Step.ASK);
    } else if (mayHaveChanged) {
      phase = Phase.CLAIMING;
      start(now, Step.CLAIM);
    } else {
      refuse(now, Outcome.OUTCOME_UNKNOWN);
    }
  }

  /**
   * Renewals go on after the lease has ended, so that the owner is the first to ask after an
   * outage.
   */
  private void renewed(long now, Reply reply) {
    switch (reply.kind) {
      case OK -> {
        leaseAt = sentAt;
        dueAt = sentAt + options.leaseMs / 3;
      }
      case STALE -> renewalWasStale = true;
      case BROKEN -> dueAt = NEVER;
      default -> dueAt = now + maxRetryPauseMs();
    }
  }

  private void settled(long now, Reply reply) {
    switch (reply.kind) {
      case OK -> finish(Outcome.RECORDED);
      case BROKEN -> finish(Outcome.NOT_RECORDED);
      case NO_REPLY, REFUSED -> keepSettling(now, Outcome.NOT_RECORDED);
      case GRANTED -> schedule(now, Step.COMPLETE);
      case DONE -> finish(Outcome.OWNERSHIP_LOST);
      case CONFLICT -> finish(Outcome.KEY_REUSED);
      case STALE -> {
        if (step == Step.RELEASE || step == Step.FAIL) {
          // These calls are also stale if an earlier copy has arrived.
          finish(unanswered ? Outcome.RECORDED : Outcome.OWNERSHIP_LOST);
        } else {
          // The record may be lost. Claim the key to store the result, or a retry would run again.
          nextAttempt();
          keepSettling(now, Outcome.NOT_RECORDED);
        }
      }
      default -> {
        // After two dead owners, the store gives the key only to an attempt that has not waited.
        if (waitedForGrace && reply.kind == Kind.RUNNING) {
          nextAttempt();
        }
        waitedForGrace = reply.kind == Kind.LAPSED;
        // Another attempt has the key, but may still fail. Then this result prevents a third run.
        if (outcome == null) {
          toBackground(now, Outcome.OWNERSHIP_LOST);
        }
        outcome = Outcome.OWNERSHIP_LOST;
        keepSettling(now, outcome);
      }
    }
  }

  private void keepSettling(long now, Outcome ifTooLate) {
    if (retry(now)) {
      return;
    }
    if (outcome == null) {
      toBackground(now, ifTooLate);
    } else {
      finish(ifTooLate);
    }
  }

  /** Answers without running the work. A claim that got no reply may hold the key, and is freed. */
  private void refuse(long now, Outcome answer) {
    if (unanswered) {
      phase = Phase.FREEING;
      start(now, Step.LOOK);
      toBackground(now, answer);
    } else {
      finish(answer);
    }
  }

  private void freed(long now, Reply reply) {
    if (reply.kind == Kind.BROKEN || reply.kind == Kind.DONE) {
      finish(outcome);
    } else if (!reply.failed()) {
      watchForLateClaim(now, reply);
    } else if (!retry(now)) {
      finish(outcome);
    }
  }

  private void watchForLateClaim(long now, Reply reply) {
    if (watchEnd == NEVER) {
      watchEnd = now + LATE_CALL_MS;
      pauseMs = 0;
    }
    if (reply.mine && (reply.kind == Kind.RUNNING || reply.kind == Kind.UNKNOWN)) {
      schedule(now, Step.RELEASE);
    } else if (now < watchEnd) {
      schedule(now + longerPauseMs(MAX_WATCH_PAUSE_MS), Step.LOOK);
    } else {
      finish(outcome);
    }
  }

  private void nextAttempt() {
    attempt++;
    unanswered = false;
    step = Step.CLAIM;
  }

  private void schedule(long at, Step next) {
    dueAt = at;
    step = next;
  }

  /** Makes a call due, with a new time limit for its retries. */
  private void start(long now, Step next) {
    schedule(now, next);
    retriesEnd = now + timeoutMs;
    pauseMs = 0;
  }

  /** Answers the caller, and allows retries for as long as the store would keep the result. */
  private void toBackground(long now, Outcome answer) {
    outcome = answer;
    // An unknown outcome can block the key for longer than a result is kept.
    long blockedMs = Math.min(options.claimRetentionMs + options.leaseMs, MAX_BLOCKED_MS);
    long keptMs = options.retentionMs + options.leaseMs;
    retriesEnd = now + Math.max(Math.max(keptMs, blockedMs), LATE_CALL_MS);
  }

  /** Makes the call due again after a pause. Returns false if that is too late. */
  private boolean retry(long now) {
    dueAt = now + longerPauseMs(maxRetryPauseMs());
    return dueAt < retriesEnd;
  }

  private long longerPauseMs(long maxMs) {
    pauseMs = Math.min(Math.max(2 * pauseMs, FIRST_PAUSE_MS), maxMs);
    return pauseMs;
  }

  private long maxRetryPauseMs() {
    return Math.min(options.leaseMs / 12, MAX_RETRY_PAUSE_MS);
  }

  private void finish(Outcome answer) {
    outcome = answer;
    phase = Phase.OVER;
    dueAt = NEVER;
  }
}
