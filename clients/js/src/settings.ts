import type { ErrorDetails } from './errors.js';
import { checkNames, checkRange, type IfUnknown } from './options.js';

/** After a crash or an error: `hold` waits for a reconciler or an operator, `lease` runs again, `strict` never does. */
export type Mode = 'hold' | 'lease' | 'strict';

/** What all kinds of operations share. Set a default on the Client, and override it where you need to. */
export interface Settings {
  /**
   * What a retry gets after a crash or an error. Default: `hold`, which is right for payments.
   * @example mode: 'lease' // for work that can safely run again
   */
  mode?: Mode;
  /**
   * Begins each key in the store. Services that share a store need different prefixes. Default: `hapax:`.
   * @example prefix: 'billing:'
   */
  prefix?: string;
  /**
   * How long an owner counts as alive. A timer renews the lease every third of this time, so do not block the event
   * loop for two thirds of it. Default: 30 s.
   * @example leaseMs: 120_000
   */
  leaseMs?: number;
  /**
   * How long a retry waits for the owner of an ended lease, which may only have been cut off. Default and maximum:
   * 10 s, or `leaseMs` if that is shorter. Shorten it only if no owner of these keys can outlive its lease. Otherwise
   * the work can run twice. A lease beyond your platform's time limit has its own risk: docs/libraries.md#time-limits.
   * @example graceMs: 0 // no wait
   */
  graceMs?: number;
  /**
   * How long a finished operation is remembered. Choose it longer than any retry. Default: 24 h.
   * At most 30 days, or 7 in strict mode. For up to 400 days, use `dedupClaim` and `dedupAccept`.
   * @example retentionMs: 7 * 86_400_000
   */
  retentionMs?: number;
  /**
   * How long an unknown outcome is remembered in hold mode. After that, a retry runs again. 0 means `retentionMs`.
   * Default and maximum: 30 days, whatever `retentionMs` is.
   * @example unknownRetentionMs: 14 * 86_400_000
   */
  unknownRetentionMs?: number;
  /**
   * How long an outcome must have been unknown before `reconcile` is called. Default: 1 minute.
   * @example reconcileAfterMs: 300_000 // longer than a request to the bank can take
   */
  reconcileAfterMs?: number;
  /**
   * How long to wait for the value of another attempt that runs. Default: 0.
   * @example waitMs: 5000
   */
  waitMs?: number;
  /**
   * The time limit for the store before the operation, and again after it. Default: 5 s.
   * @example storeTimeoutMs: 15_000 // outlasts a change of the leader
   */
  storeTimeoutMs?: number;
}

/** An attempt whose outcome is unknown. */
export interface Unresolved {
  /** The `id` and `fence` that the attempt had. */
  readonly id: string;
  readonly fence: number;
  readonly started: Date;
  readonly label: string;
  /** Aborts after 30 seconds. A later answer is ignored. */
  readonly signal: AbortSignal;
}

/** A user's reconciler, and how its value is stored. */
export interface Reconciler {
  reconcile(attempt: Unresolved): unknown;
  encode(value: unknown): Buffer | Promise<Buffer>;
  /** Whether the next attempt may have another fingerprint if nothing was done. An HTTP request's key stays bound. */
  forgets?: boolean;
  /** The store has applied a verdict about the attempt with this fence. */
  resolved?(options: OperationOptions, fence?: number): void;
  /** Reports whether this result is kept for as long as an unknown outcome. */
  keepsLonger?(result: Buffer): boolean;
}

/** One operation, and the settings that apply to it. */
export interface OperationOptions extends Required<Settings> {
  id: string;
  /** The key that the caller knows. */
  callerKey: string;
  /** The whole key of the record. */
  key: string;
  /** Empty if nothing is compared. */
  fingerprint: string;
  label: string;
  reconciler?: Reconciler;
  /** The caller is a job that goes back into its queue, so it waits for a grace period only during `waitMs`. */
  requeues?: boolean;
  /** `leaseMs` is the time until the caller's deadline. A renewal asks for what is left of it, but at least for this. */
  minLeaseMs?: number;
}

/**
 * Builds the options of one operation. It avoids `...settings`, because V8 is slow to add properties to such a copy.
 */
export function optionsOf(
  settings: Required<Settings>,
  id: string,
  key: string,
  fingerprint: string,
  label: string,
  reconciler?: Reconciler,
  callerKey = id,
): OperationOptions {
  const { mode, prefix, leaseMs, retentionMs, unknownRetentionMs, reconcileAfterMs, waitMs, storeTimeoutMs } = settings;
  return {
    mode,
    prefix,
    leaseMs,
    graceMs: settings.graceMs,
    retentionMs,
    unknownRetentionMs,
    reconcileAfterMs,
    waitMs,
    storeTimeoutMs,
    id,
    key,
    fingerprint,
    label,
    reconciler,
    callerKey,
  };
}

export const detailsOf = ({ callerKey, id }: OperationOptions): ErrorDetails => ({ key: callerKey, operationId: id });

const dayMs = 86_400_000;
export const maxRetentionMs = 30 * dayMs;
const longerRetention = '. For up to 400 days, use dedupClaim and dedupAccept: docs/how-it-works.md#default-times';
/** Long enough for an owner to give up one call that hangs, and to make another. */
const maxGraceMs = 10_000;

/** The retention of a record until its operation ends. */
export const claimRetentionMs = ({ mode, retentionMs, unknownRetentionMs }: Required<Settings>): number =>
  mode === 'hold' ? Math.min(Math.max(retentionMs, unknownRetentionMs), maxRetentionMs) : retentionMs;

export const defaults: Required<Settings> = {
  mode: 'hold',
  prefix: 'hapax:',
  leaseMs: 30_000,
  graceMs: maxGraceMs,
  retentionMs: dayMs,
  unknownRetentionMs: Infinity, // as long as the server allows
  reconcileAfterMs: 60_000,
  waitMs: 0,
  storeTimeoutMs: 5000,
};

export const settingNames = Object.keys(defaults) as (keyof Settings)[];

/** Fills in what `given` leaves out, and checks the result. `names` are all options that the caller has. */
export function withSettings<T extends Settings>(
  base: Required<Settings>,
  given: T,
  names: readonly (keyof T & string)[] = settingNames,
  ifUnknown?: IfUnknown,
): Required<Settings> {
  checkNames(given, names, ifUnknown);
  const { mode = base.mode, prefix = base.prefix } = given;
  if (!['hold', 'lease', 'strict'].includes(mode)) throw new TypeError(`mode is ${mode}, not hold, lease or strict`);
  if (typeof prefix !== 'string') throw new TypeError('prefix must be text');
  const time = (name: keyof Settings & `${string}Ms`, min: number, days: number, ifTooLong?: string) =>
    checkRange(name, given[name] ?? base[name], min, days * dayMs, ifTooLong);
  const retentionMs = time('retentionMs', 1, mode === 'strict' ? 7 : 30, longerRetention);
  const unknownRetentionMs = given.unknownRetentionMs ?? base.unknownRetentionMs;
  if (![0, Infinity, base.unknownRetentionMs].includes(unknownRetentionMs)) time('unknownRetentionMs', retentionMs, 30);
  return {
    mode,
    prefix,
    leaseMs: time('leaseMs', 30, 7),
    graceMs: checkRange('graceMs', given.graceMs ?? base.graceMs, 0, maxGraceMs),
    retentionMs,
    unknownRetentionMs,
    reconcileAfterMs: time('reconcileAfterMs', 0, 30),
    waitMs: time('waitMs', 0, 7),
    storeTimeoutMs: time('storeTimeoutMs', 1, 7),
  };
}
