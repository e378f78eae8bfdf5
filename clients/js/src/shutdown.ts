// What only this process knows gets some time to reach the store before the process ends. The rest is logged.
import { writeSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { sleep, systemClock } from './clock.js';
import { warn } from './options.js';

export interface Drainable {
  /** If false, no shutdown waits for its attempts. */
  readonly drainAtExit: boolean;
}

/** An attempt that has ended, and still has to update the store. */
export interface Unstored {
  readonly runner: Drainable;
  readonly key: string;
  readonly hasResult: boolean;
  /** A shutdown has given up on it, and has said so. */
  isLogged?: boolean;
}

/** With the store's timeout, this is below the 30 s after which Kubernetes kills a pod, and BullMQ a sandbox. */
export const drainLimitMs = 20_000;

/** A store that works needs less than this, so its shutdowns log nothing. */
const quietMs = 1000;

const signals = ['SIGTERM', 'SIGINT'] as const;

const unstored = new Set<Unstored>();
const awaited = (): Unstored[] => [...unstored].filter((entry) => entry.runner.drainAtExit);
/** Those whose callers have their answer. Only they make us listen for signals, so the usual path never does. */
const backlog = new Set<Unstored>();
let logsAtExit = false;
let ending: Promise<void> | undefined;

/** The process ends as soon as its results are stored, so work that began now would be cut off. */
export const isEnding = (): boolean => ending !== undefined;

export function remember(entry: Unstored, isInBacklog: boolean): void {
  if (entry.isLogged) return;
  if (!logsAtExit) process.on('exit', () => unstored.forEach((left) => logLoss(left, logNow)));
  logsAtExit = true;
  unstored.add(entry);
  if (isInBacklog && entry.runner.drainAtExit && backlog.add(entry).size === 1) listen();
}

export function forget(entry: Unstored): void {
  unstored.delete(entry);
  backlog.delete(entry);
}

/** Logs the key, once. */
export function logLoss(entry: Unstored, log = warn): void {
  if (entry.isLogged) return;
  entry.isLogged = true;
  forget(entry);
  const loss = entry.hasResult
    ? 'The result of an operation is not stored, so a retry may run it again or find its outcome unknown'
    : 'The store does not know how an operation has ended, so a retry may find its outcome unknown';
  log(`${loss}. Look it up: hapax ops show ${JSON.stringify(entry.key)}`);
}

/** Waits for what the runner has to store now, and logs what is left. No later hook of a shutdown waits for that again. */
export async function drainAtClose(runner: Drainable, limitMs = drainLimitMs, key?: string): Promise<void> {
  const own = awaited().filter((entry) => entry.runner === runner && entry.key === (key ?? entry.key));
  if (own.length === 0) return;
  await drain(() => own.filter((entry) => unstored.has(entry)), limitMs, warn);
  await setImmediate(); // Node prints a warning in the next tick, and the caller may exit at once
}

/** Calls `end` when all results are stored or the time is over, and at once if there are none. */
export function endAfterDrain(end: () => void): void {
  if (awaited().length === 0) return end();
  // The first process of a container survives a signal, and must then serve again.
  ending ??= drain(awaited, drainLimitMs, logNow).then(() => (ending = undefined));
  void ending.then(end);
}

async function drain(left: () => Unstored[], limitMs: number, log: (message: string) => void): Promise<void> {
  const isDone = () => left().length === 0;
  if (await waitUntil(isDone, Math.min(quietMs, limitMs))) return;
  // The keys are named early too, because `docker stop` kills a process after 10 s.
  for (const { key } of left())
    log(`Waiting for the store, which lacks the end of the operation ${JSON.stringify(key)}`);
  await waitUntil(isDone, limitMs - quietMs);
  for (const entry of left()) logLoss(entry, log);
}

async function waitUntil(isDone: () => boolean, limitMs: number): Promise<boolean> {
  for (const endMs = systemClock.now() + limitMs; !isDone(); await sleep(systemClock, 10, true))
    if (systemClock.now() >= endMs) return false;
  return true;
}

/**
 * The listener comes first and is removed before the others run. So a library that ends the process only if it is the
 * sole listener, as signal-exit does, works as it does without us.
 *
 * It stays when the backlog is empty again. Node drops a signal that it has caught if the last listener is removed
 * before the next turn of the event loop, and the process would then go on running.
 */
function listen(): void {
  for (const signal of signals) {
    if (ending) process.off(signal, onSignal);
    else if (backlog.size > 0 && !process.listeners(signal).includes(onSignal))
      process.prependOnceListener(signal, onSignal);
  }
}

/** Delays only the default action. A program with its own listener decides by itself when to end. */
function onSignal(signal: NodeJS.Signals): void {
  if (process.listenerCount(signal) === 0) endAfterDrain(() => process.kill(process.pid, signal));
  // NestJS, for example, sends the signal again after its hooks.
  queueMicrotask(listen);
}

/** A process that ends prints no warning any more. */
function logNow(message: string): void {
  try {
    writeSync(2, `(node:${process.pid}) HapaxWarning: ${message}\n`);
  } catch {
    // Standard error is closed or full.
  }
}
