export type Cancel = () => void;

/** The time of a runner, in milliseconds. */
export interface Clock {
  now(): number;
  /** Only a timer with `keepsAlive` stops the process from ending. */
  after(delayMs: number, fire: () => void, keepsAlive?: boolean): Cancel;
  /** Only the clock of a test has this. */
  advance?(ms: number): void;
}

/** Node fires a longer timer at once. */
const maxTimerMs = 2 ** 31 - 1;

export const systemClock: Clock = {
  now: () => performance.now(),
  after(delayMs, fire, keepsAlive = false) {
    let timer: NodeJS.Timeout;
    const start = (leftMs: number) => {
      // Node keeps a list for each length, so lengths are whole numbers.
      timer =
        leftMs > maxTimerMs
          ? setTimeout(start, maxTimerMs, leftMs - maxTimerMs)
          : setTimeout(fire, Math.max(1, Math.ceil(leftMs)));
      if (!keepsAlive) timer.unref();
    };
    start(delayMs);
    return () => clearTimeout(timer);
  },
};

export const sleep = (clock: Clock, delayMs: number, keepsAlive: boolean): Promise<void> =>
  new Promise((resolve) => clock.after(delayMs, resolve, keepsAlive));

/** Waits for the promise, or returns undefined when the time is over. */
export function within<T>(
  clock: Clock,
  limitMs: number,
  promise: Promise<T>,
  keepsAlive = true,
): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(limitMs, () => resolve(undefined), keepsAlive);
    void promise.then(resolve, reject).then(cancel);
  });
}
