// The user's code that finds out what became of an attempt whose outcome is unknown.
import { type Clock, within } from './clock.js';
import { checkFunction } from './options.js';
import type { Mode, OperationOptions, Unresolved } from './settings.js';
import type { Answer, Finding } from './store.js';

/** The answer of a reconciler. Only `happened` and `didNotHappen` make one, so that no other value can free a key by mistake. */
export class Verdict<T = unknown> {
  readonly #happened: boolean;

  constructor(
    happened: boolean,
    readonly value?: T,
  ) {
    this.#happened = happened;
  }

  get happened(): boolean {
    return this.#happened;
  }
}

/** The attempt took effect. Every retry gets this value. For middleware, the value is `{ status, headers, body }` or a Response. */
export const happened = <T>(value: T): Verdict<T> => new Verdict(true, value);

/**
 * The attempt had no effect, and can no longer have one. The operation runs again. A provider's "not found" does not
 * prove that, because a late request may still take effect.
 */
export const didNotHappen = (): Verdict<never> => new Verdict(false);

/**
 * Looks into your ledger, or asks your payment provider, when a retry meets an unknown outcome. It needs hold mode.
 * Anything but a verdict means that it does not know: `undefined`, an error, or no answer within 30 seconds.
 * Meanwhile other retries in the process are in progress.
 *
 * @example
 * reconcile: async ({ id }) => {
 *   const charge = await findCharge(id);
 *   return charge ? happened(charge) : undefined; // the bank may still book it
 * }
 */
export type Reconcile<T, Context extends unknown[] = []> = (
  attempt: Unresolved,
  ...context: Context
) => Verdict<T> | undefined | void | Promise<Verdict<T> | undefined | void>;

export function checkReconcile(reconcile: unknown, mode: Mode): void {
  if (reconcile === undefined) return;
  checkFunction('reconcile', reconcile);
  if (mode !== 'hold') throw new TypeError(`reconcile needs hold mode, but the mode is ${mode}`);
}

/** Calls the reconciler about the record that a look has seen. Never throws. */
export async function ask(
  { id, reconciler }: OperationOptions,
  seen: Answer,
  clock: Clock,
  limitMs: number,
  keepsAlive = true,
): Promise<Finding> {
  const timeout = new AbortController();
  const find = async (): Promise<Finding> => {
    const verdict = await reconciler?.reconcile({
      id,
      fence: seen.fence ?? 0,
      started: new Date(seen.startedMs ?? 0),
      label: seen.label ?? '',
      signal: timeout.signal,
    });
    if (verdict === undefined || verdict === null || !reconciler) return { kind: 'unknown' };
    if (!(verdict instanceof Verdict))
      throw new TypeError(
        `reconcile must return happened(value), didNotHappen() or undefined, not a value of type ${typeof verdict}`,
      );
    return verdict.happened
      ? { kind: 'done', result: await reconciler.encode(verdict.value) }
      : { kind: 'nothing-done' };
  };
  try {
    const finding = await within(clock, limitMs, find(), keepsAlive);
    if (finding) return finding;
    timeout.abort(new Error(`reconcile has not answered within ${limitMs} ms`));
    throw timeout.signal.reason;
  } catch (error) {
    return { kind: 'unknown', error, detail: error instanceof Error ? String(error.message) : 'reconcile has failed' };
  }
}
