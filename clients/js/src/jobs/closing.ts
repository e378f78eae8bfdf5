// Makes a worker or sandbox of BullMQ wait for unstored results before it ends. BullMQ has no hook that it awaits.
import { parentPort } from 'node:worker_threads';
import type { Runner } from '../runner.js';
import { drainAtClose, endAfterDrain } from '../shutdown.js';
import { type JobLike, type Worker, workerOf } from './identity.js';

/** The runners for which each worker's `close` waits. */
const runnersByWorker = new WeakMap<Worker, Set<Runner>>();

/** Only a job shows its worker. Returns false if it is too late, because `close` has been called already. */
export function drainWhenClosed(runner: Runner, job: JobLike): boolean {
  const worker = workerOf(job);
  if (!worker?.close) return true;
  if (runnersByWorker.get(worker)?.add(runner)) return true;
  if (worker.closing) return false;
  const [runners, close] = [new Set([runner]), worker.close.bind(worker)];
  runnersByWorker.set(worker, runners);
  const value = async (force?: boolean) => {
    await close(force);
    if (!force) await Promise.all([...runners].map((runner) => drainAtClose(runner)));
  };
  Object.defineProperty(worker, 'close', { value, configurable: true, writable: true });
  return true;
}

/** ChildCommand.Stop of BullMQ, which a thread gets in place of SIGTERM. */
const stopCommand = 2;

let watchesSandbox = false;

/**
 * BullMQ answers a request to stop a sandbox with `process.exit`, as soon as the current job has ended. So from that
 * request on, `process.exit` first waits for the store. Holding the job instead would count against its time limit.
 */
export function drainWhenSandboxStops(): void {
  if (watchesSandbox || !/bullmq.*[\\/]classes[\\/]main(-worker)?\.js$/.test(process.argv[1] ?? '')) return;
  watchesSandbox = true;
  let exit: typeof process.exit | undefined;
  const delayExit = () => {
    exit ??= process.exit.bind(process);
    process.exit = ((code) => endAfterDrain(() => exit?.(code))) as typeof process.exit;
  };
  process.on('SIGTERM', delayExit).on('SIGINT', delayExit);
  parentPort?.on('message', (message?: { cmd?: unknown }) => message?.cmd === stopCommand && delayExit());
}
