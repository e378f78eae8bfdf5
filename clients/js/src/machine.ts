// The rules of docs/internals/protocol.md. The names of steps, replies and outcomes are those of its scenarios.
import { claimRetentionMs, type OperationOptions } from './settings.js';
import type { Reply } from './store.js';

/** `ask` calls the reconciler, and the others call the store. */
export type Step = 'claim' | 'look' | 'renew' | 'complete' | 'release' | 'fail' | 'ask' | 'resolve';

export interface DueCall {
  step: Step;
  limitMs: number;
  /** Each number needs its own random id. */
  attempt: number;
  /** An earlier claim of this attempt got no reply. */
  resent: boolean;
}

export type Ending = 'done' | 'nothing-done' | 'unknown' | 'never-began';

export type Outcome =
  | 'run'
  | 'replay'
  | 'in-progress'
  | 'outcome-unknown'
  | 'store-unavailable'
  | 'key-reused'
  | 'recorded'
  | 'not-recorded'
  | 'ownership-lost';

/** `freeing`: the caller has its answer, but a claim of this attempt may hold the key. */
type Phase = 'claiming' | 'reconciling' | 'working' | 'settling' | 'freeing' | 'over';

const firstPauseMs = 10;
const maxWaitPauseMs = 500;
const maxRetryPauseMs = 1000;
const maxWatchPauseMs = 5000;
/** For how long a call on a broken connection may still arrive. */
const lateCallMs = 60_000;
/** The longest time for which an unknown outcome prolongs the retries in the background. */
const maxBlockedMs = 3_600_000;
/** The time limit for a background call. It is short, so that a dead connection does not use up a grace period. */
const quietCallMs = 5000;
export const askLimitMs = 30_000;

const failed = ({ kind }: Reply): boolean => kind === 'no-reply' || kind === 'refused' || kind === 'broken';

/**
 * One attempt at an operation. It reads no clock, and does no input or output.
 *
 * When `dueAt` has come, call `send`, make that call, and pass its reply to `receive`. As soon as `outcome` is set,
 * answer the caller, and go on in the background. After the outcome `run`, call `end` when the work has ended.
 */
export class Machine {
  outcome?: Outcome;
  /** The time of the next call, if there is one. */
  dueAt?: number;
  /** The lease that the last renewal has asked for. */
  renewalMs = 0;

  readonly #options: OperationOptions;
  readonly #waitEnd: number;
  /** The caller's deadline, if the options have `minLeaseMs`. */
  readonly #firstLeaseEnd: number;
  #phase: Phase = 'claiming';
  #step: Step = 'claim';
  #sentAt = 0;
  #pauseMs = 0;
  /** The end of the retries. */
  #deadline: number;
  /** The end of the watch for a late claim. */
  #watchEnd?: number;
  /** The lease began at this time or later. */
  #leaseAt = 0;
  #leaseMs: number;
  #attempt = 0;
  /** A claim of this attempt, or while settling any call, has got no reply. */
  #unanswered = false;
  #reconciler: 'not-asked' | 'unsure' | 'sure' = 'not-asked';
  /** A renewal has found that the record is not this attempt's. */
  #stale = false;
  /** While settling, this attempt has waited for a grace period. */
  #waited = false;

  constructor(options: OperationOptions, now: number, waitMs = options.waitMs) {
    this.#options = options;
    this.#waitEnd = now + waitMs;
    this.#leaseMs = options.leaseMs;
    this.#firstLeaseEnd = now + options.leaseMs;
    this.#deadline = now + options.storeTimeoutMs;
    this.dueAt = now;
  }

  /** The process must let no other attempt claim the key, because the store may have lost the record. */
  get guards(): boolean {
    return this.#phase === 'working' || (this.#phase === 'settling' && this.outcome !== 'ownership-lost');
  }

  /** The caller has its answer, but the attempt still has to update the store. */
  get inBacklog(): boolean {
    if (this.#phase === 'freeing') return this.#watchEnd === undefined || this.#step === 'release';
    return this.#phase === 'settling' && this.outcome !== undefined;
  }

  /** From this time on, another attempt may run the work, unless a renewal succeeds before. */
  get safeUntil(): number {
    const [{ mode, retentionMs }, leaseMs] = [this.#options, this.#leaseMs];
    if (this.#stale) return this.#sentAt;
    return (
      this.#leaseAt + { lease: leaseMs, hold: leaseMs + claimRetentionMs(this.#options), strict: retentionMs }[mode]
    );
  }

  /** Returns the call that is due. */
  send(now: number): DueCall {
    const step = this.#step;
    if (step === 'claim' && !this.#unanswered) this.#leaseAt = now;
    if (step === 'renew') {
      const { leaseMs, minLeaseMs = leaseMs } = this.#options;
      this.renewalMs = Math.min(Math.max(Math.ceil(this.#firstLeaseEnd - now), minLeaseMs), leaseMs);
    }
    this.#sentAt = now;
    this.dueAt = undefined;
    return { step, limitMs: this.#limitMs(now), attempt: this.#attempt, resent: step === 'claim' && this.#unanswered };
  }

  #limitMs(now: number): number {
    const { storeTimeoutMs } = this.#options;
    if (this.#step === 'ask') return askLimitMs;
    if (this.#phase === 'working')
      return Math.min(this.renewalMs / 3, Math.max(this.#leaseAt + this.#leaseMs - now, quietCallMs));
    if (this.outcome) return Math.max(storeTimeoutMs, quietCallMs);
    return Math.max(Math.min(storeTimeoutMs, this.#deadline - now), 1);
  }

  /** Takes the reply to the last call. */
  receive(now: number, reply: Reply): void {
    if ((reply.kind === 'no-reply' || reply.retried) && (this.#step === 'claim' || this.#phase === 'settling'))
      this.#unanswered = true;
    switch (this.#phase) {
      case 'claiming':
        return this.#claimed(now, reply);
      case 'reconciling':
        return this.#reconciled(now, reply);
      case 'working':
        return this.#renewed(now, reply);
      case 'settling':
        return this.#settled(now, reply);
      case 'freeing':
        return this.#freed(now, reply);
    }
  }

  /** The caller no longer waits for another attempt. */
  leave(now: number): void {
    this.#refuse(now, 'in-progress');
  }

  /** The work has ended. Drop the reply to a renewal that is still on its way. */
  end(now: number, ending: Ending): void {
    const { mode } = this.#options;
    this.outcome = undefined;
    this.#phase = 'settling';
    this.#unanswered = false;
    if (ending === 'done' || (mode === 'strict' && ending !== 'never-began')) this.#start(now, 'complete');
    else this.#start(now, ending === 'unknown' && mode === 'hold' ? 'fail' : 'release');
    if (this.#stale) this.#settled(now, { kind: 'stale' });
  }

  #claimed(now: number, reply: Reply): void {
    const { kind } = reply;
    if (failed(reply)) {
      // If the store refuses the first call, nothing was claimed, so give up. After a lost reply, only a retry shows
      // whether the claim holds the key.
      const isFinal = kind === 'broken' || (kind === 'refused' && !this.#unanswered);
      if (isFinal || !this.#retry(now)) this.#refuse(now, 'store-unavailable');
    } else if (kind === 'lapsed' && !this.#options.requeues) {
      // Wait out the grace period even beyond `waitMs`. Otherwise each crash would cost the caller a retry.
      this.dueAt = now + this.#longerPauseMs(maxWaitPauseMs);
      this.#deadline = this.dueAt + this.#options.storeTimeoutMs;
    } else if (kind === 'granted' || kind === 'ok') {
      this.#granted(now, kind === 'ok');
    } else if (kind === 'done' || kind === 'conflict') {
      this.#finish(kind === 'done' ? 'replay' : 'key-reused');
    } else if (kind === 'stale') {
      this.#nextAttempt();
      this.#wait(now);
    } else if (kind === 'running' || kind === 'lapsed') {
      this.#wait(now);
    } else if (this.#options.reconciler && this.#reconciler === 'not-asked') {
      this.#phase = 'reconciling';
      this.#reconciler = 'unsure';
      this.#start(now, 'look');
    } else {
      this.#refuse(now, 'outcome-unknown');
    }
  }

  /** Starts the work, unless the grant is so late that the key may have another owner. Then a renewal must confirm it. */
  #granted(now: number, byRenewal: boolean): void {
    if (byRenewal) this.#noteRenewal();
    const [{ mode }, leaseMs] = [this.#options, this.#leaseMs];
    if (mode === 'strict' || now - this.#leaseAt <= (leaseMs * 2) / 3) {
      this.outcome = 'run';
      this.#phase = 'working';
      if (mode !== 'strict') this.#schedule(this.#leaseAt + leaseMs / 3, 'renew');
    } else if (!byRenewal) {
      this.#unanswered = true; // so that the claim is freed if no confirmation comes
      this.#start(now, 'renew');
    } else if (!this.#retry(now)) {
      this.#refuse(now, 'store-unavailable');
    }
  }

  /** Claims again later, and a last time at the end of the wait. */
  #wait(now: number): void {
    if (now >= this.#waitEnd) return this.#refuse(now, 'in-progress');
    const at = Math.min(now + this.#longerPauseMs(maxWaitPauseMs), this.#waitEnd);
    this.#schedule(at, 'claim');
    this.#deadline = at + this.#options.storeTimeoutMs;
  }

  #reconciled(now: number, reply: Reply): void {
    const { kind, unknownForMs = 0 } = reply;
    if (this.#step === 'ask') {
      if (kind === 'done' || kind === 'nothing-done') this.#reconciler = 'sure';
      return this.#start(now, 'resolve');
    }
    if (this.#step === 'look' && kind === 'unknown' && unknownForMs >= this.#options.reconcileAfterMs)
      return this.#start(now, 'ask');
    const mayHaveChanged = this.#step === 'look' ? kind !== 'unknown' && !failed(reply) : this.#reconciler === 'sure';
    if (!mayHaveChanged) return this.#refuse(now, 'outcome-unknown');
    this.#phase = 'claiming';
    this.#start(now, 'claim');
  }

  /** Renewals go on after the lease has ended, because after an outage the owner must be the first to ask. */
  #renewed(now: number, { kind }: Reply): void {
    if (kind === 'ok') {
      this.#noteRenewal();
      this.dueAt = this.#sentAt + this.#leaseMs / 3;
    } else if (kind === 'stale') {
      this.#stale = true;
    } else if (kind !== 'broken') {
      this.dueAt = now + this.#maxRetryPauseMs;
    }
  }

  #noteRenewal(): void {
    this.#leaseAt = this.#sentAt;
    this.#leaseMs = this.renewalMs;
  }

  #settled(now: number, reply: Reply): void {
    const { kind } = reply;
    if (kind === 'ok') return this.#finish('recorded');
    if (kind === 'broken') return this.#finish('not-recorded');
    if (failed(reply)) return this.#keepSettling(now, 'not-recorded');
    // A release or a fail is also stale if an earlier copy of the same call has arrived, and then it has worked.
    if (this.#step === 'release' || this.#step === 'fail')
      return this.#finish(this.#unanswered ? 'recorded' : 'ownership-lost');
    switch (kind) {
      case 'stale':
        // The key may be nobody's now. Claim it only to store the result, or the next attempt would run again.
        this.#nextAttempt();
        return this.#keepSettling(now, 'not-recorded');
      case 'granted':
        return this.#schedule(now, 'complete');
      case 'done':
        return this.#finish('ownership-lost');
      case 'conflict':
        return this.#finish('key-reused');
      default:
        // After two dead owners, the store refuses the attempt that has waited, and serves any other.
        if (kind === 'running' && this.#waited) this.#nextAttempt();
        this.#waited = kind === 'lapsed';
        // The other attempt may still fail. Then this result prevents a third run.
        if (!this.outcome) this.#toBackground(now, 'ownership-lost');
        this.outcome = 'ownership-lost';
        return this.#keepSettling(now, 'ownership-lost');
    }
  }

  /** Tries again. When the caller's time is over, it goes on in the background. */
  #keepSettling(now: number, outcome: Outcome): void {
    if (this.#retry(now)) return;
    if (this.outcome) this.#finish(outcome);
    else this.#toBackground(now, outcome);
  }

  /** Answers without running the work. A claim without a reply may hold the key, or may still arrive. */
  #refuse(now: number, outcome: Outcome): void {
    if (!this.#unanswered) return this.#finish(outcome);
    this.#phase = 'freeing';
    this.#start(now, 'look');
    this.#toBackground(now, outcome);
  }

  #freed(now: number, reply: Reply): void {
    const { kind, mine } = reply;
    if (kind === 'broken' || kind === 'done') return this.#finish();
    if (failed(reply)) return this.#retry(now) ? undefined : this.#finish();
    if (this.#watchEnd === undefined) [this.#watchEnd, this.#pauseMs] = [now + lateCallMs, 0];
    if (mine && (kind === 'running' || kind === 'unknown')) this.#schedule(now, 'release');
    else if (now < this.#watchEnd) this.#schedule(now + this.#longerPauseMs(maxWatchPauseMs), 'look');
    else this.#finish();
  }

  #nextAttempt(): void {
    this.#attempt++;
    this.#unanswered = false;
    this.#step = 'claim';
  }

  #schedule(at: number, step: Step): void {
    this.dueAt = at;
    this.#step = step;
  }

  /** Makes a call due, with a new time limit for its retries. */
  #start(now: number, step: Step): void {
    this.#schedule(now, step);
    this.#deadline = now + this.#options.storeTimeoutMs;
    this.#pauseMs = 0;
  }

  /**
   * Answers the caller, and allows retries for as long as the store would keep the result. An unknown outcome can block
   * the key for longer, so they also last for that time, within a limit.
   */
  #toBackground(now: number, outcome: Outcome): void {
    this.outcome = outcome;
    const { retentionMs, leaseMs } = this.#options;
    const blockedMs = Math.min(claimRetentionMs(this.#options) + leaseMs, maxBlockedMs);
    this.#deadline = now + Math.max(retentionMs + leaseMs, blockedMs, lateCallMs);
  }

  /** Makes the call due again after a pause. Returns false if that is too late. */
  #retry(now: number): boolean {
    this.dueAt = now + this.#longerPauseMs(this.#maxRetryPauseMs);
    return this.dueAt < this.#deadline;
  }

  #longerPauseMs(maxMs: number): number {
    return (this.#pauseMs = Math.min(Math.max(2 * this.#pauseMs, firstPauseMs), maxMs));
  }

  /** The longest pause between retries. It is short, because after an outage others may soon take over. */
  get #maxRetryPauseMs(): number {
    return Math.min(Math.max(this.#options.leaseMs / 12, 1), maxRetryPauseMs);
  }

  #finish(outcome = this.outcome): void {
    this.outcome = outcome;
    this.#phase = 'over';
    this.dueAt = undefined;
  }
}
