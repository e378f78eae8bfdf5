// How a processor puts its job back into the queue.
import { named } from './identity.js';

/** A processor throws these to put its job back. They are known as BullMQ knows them, so we need not import it. */
export const postpones = (error: unknown): boolean =>
  error instanceof Error &&
  (['DelayedError', 'WaitingChildrenError', 'WaitingError'].includes(error.name) ||
    error.message === 'bullmq:rateLimitExceeded');

const errorsByMove = {
  moveToDelayed: 'DelayedError',
  moveToWaitingChildren: 'WaitingChildrenError',
  moveToWait: 'WaitingError',
};

/**
 * Runs a processor. If it moves its job and then returns, BullMQ logs an error and delivers the job again. The next
 * delivery would get the stored value and never do its work, so this throws the error that the processor has left out.
 */
export async function watchMoves<T>(job: object, processor: () => T): Promise<Awaited<T>> {
  const moves: Promise<string | undefined>[] = [];
  const undos = Object.entries(errorsByMove).map(([method, errorName]) => {
    const move = Reflect.get(job, method) as ((...args: unknown[]) => unknown) | undefined;
    if (!move) return undefined;
    const own = Object.getOwnPropertyDescriptor(job, method);
    const value = (...args: unknown[]) => {
      const result = move.apply(job, args);
      // moveToWaitingChildren returns false if no child is left. The processor may not wait for the result.
      const nameIfMoved = (moved: unknown) => (moved === false ? undefined : errorName);
      moves.push(Promise.resolve(result).then(nameIfMoved, () => undefined));
      return result;
    };
    Object.defineProperty(job, method, { value, configurable: true, writable: true });
    return () => (own ? Object.defineProperty(job, method, own) : Reflect.deleteProperty(job, method));
  });
  try {
    const value = await processor();
    const errorName = (await Promise.all(moves)).find(Boolean);
    if (errorName) throw named(errorName, new Error('The processor has moved its job, which will be delivered again'));
    return value;
  } finally {
    for (const undo of undos) undo?.();
  }
}
