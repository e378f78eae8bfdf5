// The reconciler of a wrapped processor. A retry asks it, and for jobs that get no retry, their worker does.
import type { Attempt } from '../attempt.js';
import { digest } from '../digest.js';
import { warn, warnOnce } from '../options.js';
import type { Reconcile } from '../reconciler.js';
import type { Runner } from '../runner.js';
import { claimRetentionMs, type OperationOptions, optionsOf, type Reconciler, type Settings } from '../settings.js';
import type { Answer } from '../store.js';
import { instanceOf, type JobLike, queueOf, type Worker, workerOf } from './identity.js';
import { Steps } from './steps.js';
import { askInTurn, Sweeper, takeTurn, type Turn } from './sweeper.js';

interface JobClass<J> {
  new (worker: Worker, name: unknown, data: unknown, opts: unknown, id?: string): J;
  fromId?(worker: Worker, id?: string): Promise<J | undefined>;
}

/** BullMQ may remove a job that has failed, so the store keeps it until its outcome is known. */
interface Note {
  job: Pick<JobLike, 'id' | 'name' | 'data' | 'opts' | 'timestamp'>;
  /** The digest of the reconciler's source. */
  by: string;
}

/** With the fence, so that removing a note late never removes that of the next attempt. */
const noteName = (fence = 0): string => `job:${fence}`;

/** The digests of all reconcilers of this process. */
const sources = new Set<string>();

const maxNames = 10_000;

/** BullMQ loads the file of a sandbox only when it has a job for it. So the first job is older than any wrapper. */
let isFirstJob = true;

export class JobReconciler<J extends JobLike> {
  readonly #runner: Runner;
  readonly #settings: Required<Settings>;
  readonly #reconcile: Reconcile<unknown, [job: J]>;
  readonly #encode: Reconciler['encode'];
  readonly #source: string;
  readonly #createdMs = Date.now();
  /** By queue. Jobs with other names may belong to another processor, whose reconciler looks elsewhere. */
  readonly #queues = new Map<string, { names: Set<unknown>; last: J; sweeper: Sweeper }>();

  constructor(
    runner: Runner,
    settings: Required<Settings>,
    reconcile: Reconcile<unknown, [job: J]>,
    encode: Reconciler['encode'],
  ) {
    this.#runner = runner;
    this.#settings = settings;
    this.#reconcile = reconcile;
    this.#encode = encode;
    this.#source = digest([String(reconcile)]);
    sources.add(this.#source);
  }

  reconcilerOf(job: J, forgets = true): Reconciler {
    const resolved = (options: OperationOptions, fence?: number) => this.#removeNote(options, fence);
    return { reconcile: (attempt) => this.#reconcile(attempt, job), encode: this.#encode, forgets, resolved };
  }

  /** Starts to search the queue of this job, which only a job shows. */
  watch(job: J): void {
    if (job.processedOn === undefined) return; // a unit test has made this job
    const queue = queueOf(job);
    const mayHaveLoadedUs = isFirstJob && !workerOf(job);
    isFirstJob = false;
    if (job.processedOn <= this.#createdMs && mayHaveLoadedUs) return;
    // Such a reconciler may be a closure over its one job, and would answer for that job whichever we ask about.
    if (job.processedOn <= this.#createdMs)
      return warnOnce(
        `idempotent() was called during a job of ${queue}. To reconcile in the background, call it before the worker starts`,
      );
    let watched = this.#queues.get(queue);
    if (!watched) {
      const last = () => this.#queues.get(queue)?.last ?? job;
      const isOver = () => Boolean(workerOf(last())?.closing);
      const visit = (key: string) => this.#visit(key, last());
      const sweeper = new Sweeper(this.#runner, this.#settings, `${this.#settings.prefix}${queue}:`, visit, isOver);
      this.#queues.set(queue, (watched = { names: new Set(), last: job, sweeper }));
    }
    if (watched.names.size < maxNames) watched.names.add(job.name);
    watched.last = job;
    watched.sweeper.start();
  }

  /** Writes the note before the work, because the process may die in it. */
  async withNote<T>(job: J, attempt: Attempt, work: () => Promise<T>): Promise<T> {
    if (job.processedOn === undefined) return work();
    const [{ options, operation }, { id, name, data, opts, timestamp }] = [attempt, job];
    const write = async () => {
      const note: Note = { job: { id, name, data, opts, timestamp }, by: this.#source };
      const ttlMs = claimRetentionMs(options) + options.leaseMs;
      await this.#runner.store.writeNote(options, noteName(operation.fence), JSON.stringify(note), ttlMs);
    };
    await write().catch(() =>
      warnOnce(
        `Cannot keep a job of ${queueOf(job)} for its reconciler, which needs the permission for SET. Retries still ask the reconciler`,
      ),
    );
    try {
      return await work();
    } finally {
      // A result that is not stored yet leaves an unknown outcome if the process dies.
      if (attempt.ending !== 'unknown' && attempt.isRecorded) this.#removeNote(options, operation.fence);
    }
  }

  /** Unlike DEL, this needs no further permission. */
  #removeNote(options: OperationOptions, fence?: number): void {
    this.#runner.track(this.#runner.store.writeNote(options, noteName(fence), '', 1)).catch(() => undefined);
  }

  async #visit(key: string, sample: J): Promise<Turn | undefined> {
    const runner = this.#runner;
    const id = key.slice(this.#settings.prefix.length);
    const options = optionsOf(this.#settings, id, key, '', id);
    const seen = await runner.look(options);
    if (seen?.kind !== 'unknown' || (seen.unknownForMs ?? 0) < options.reconcileAfterMs) return undefined;
    const text = await runner.store.readNote(options, noteName(seen.fence));
    if (!text) return undefined;
    const note = JSON.parse(text) as Note;
    // A source that this process lacks is that of an earlier deployment.
    const isOfAnother = note.by !== this.#source && sources.has(note.by);
    if (isOfAnother || !this.#queues.get(queueOf(sample))?.names.has(note.job.name)) return undefined;
    if (!(await takeTurn(runner, options, seen))) return undefined;
    return {
      waitForOwner: () => runner.isOwnerGone(options, seen.label),
      ask: async () => this.#ask(await restore(note, sample), options, seen),
    };
  }

  async #ask(job: J, options: OperationOptions, seen: Answer): Promise<void> {
    const runner = this.#runner;
    const steps = new Steps(runner, options, instanceOf(job));
    const reconciler = this.reconcilerOf(job, !(await steps.load()));
    const verdict = await askInTurn(runner, { ...options, reconciler }, seen);
    if (verdict) await steps.shorten();
    if (verdict === 'nothing-done')
      warn(
        `The reconciler says that the job ${job.id} (${options.id}) did not happen. If it has failed, call job.retry(). ` +
          'If it is waiting, it runs by itself. Do not add it again unless BullMQ has removed it, or both jobs can run',
      );
  }
}

/** Prefers the job in the queue, which has the data of its last step. */
async function restore<J extends JobLike>({ job: kept }: Note, sample: J): Promise<J> {
  const [worker, Job] = [workerOf(sample), sample.constructor as JobClass<J>];
  if (!worker) return { ...kept, queueQualifiedName: queueOf(sample) } as J;
  const queued = await Job.fromId?.(worker, kept.id);
  if (queued?.timestamp === kept.timestamp) return queued;
  return Object.assign(new Job(worker, kept.name, kept.data, kept.opts, kept.id), { timestamp: kept.timestamp });
}
