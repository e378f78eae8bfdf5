// Draws the options, jobs and faults of one trial from a seed.
import { createHash } from 'node:crypto';
import { isBefore, terminatesThreads } from '../kit.mjs';

/** A worker is killed, or a sandbox exits. */
export const isCrash = ({ kind }) => kind === 'kill' || kind === 'exit';

function randomOf(seed) {
  let count = 0;
  const below = (n) => createHash('sha256').update(`${seed} ${count++}`).digest().readUInt32BE() % n;
  return { below, pick: (...values) => values[below(values.length)], oneIn: (n) => below(n) === 0 };
}

/**
 * The first three trials of each seed are short, and cover the main cases: a crash in a serial queue, a worker that
 * stops during an outage, and a crash with few deliveries allowed. Every fourth trial mixes all faults.
 */
export function drawPlan(seed, index) {
  const random = randomOf(`${seed} ${index}`);
  const { pick, oneIn } = random;
  const theme = ['serial', 'outage', 'limited', 'mixed'][index % 4];
  const isShort = index < 3;
  /** Order and maxStartedAttempts cannot work with what delays a job: see the README. */
  const mayDelay = theme === 'outage' || theme === 'mixed';
  const mode = pick('hold', 'lease');
  const plan = {
    theme,
    mode: isShort && theme === 'serial' ? 'lease' : mode,
    reconciles: mayDelay && mode === 'hold' && oneIn(2),
    identity: pick('delivery', 'jobId', 'key'),
    graceMs: isShort ? 4000 : pick(4000, 10_000),
    /** What a dead owner's lease has left when BullMQ notices the death. */
    leaseLeftMs: mayDelay ? pick(2, 1500) : 2,
    outageMs: isShort ? 3000 : pick(3000, 15_000),
    workers: isShort ? 1 : pick(1, 2),
    jobsPerWorker: isShort ? undefined : pick(undefined, undefined, 7),
    sandbox: isShort ? { limited: 'process' }[theme] : pick(undefined, 'process', 'thread'),
    isSerial: theme === 'serial',
    attempts: pick(1, 2, 3),
    worker: {
      concurrency: isShort && theme === 'limited' ? 1 : pick(1, 3),
      limiter: pick(undefined, undefined, { max: 5, duration: 200 }),
    },
  };
  plan.jobs = drawJobs(plan, random, mayDelay);
  addFaults(plan, random);
  const crashes = plan.jobs.filter(({ fault }) => fault && isCrash(fault)).length;
  if (crashes > 1) plan.worker.maxStalledCount = crashes;
  if (theme === 'limited') plan.worker.maxStartedAttempts = plan.attempts + crashes;
  // An older BullMQ gives a thread no time to drain, and keeps a sandboxed job's place only with graceInWorker.
  if (terminatesThreads && plan.sandbox && hasOutage(plan)) plan.sandbox = 'process';
  plan.lacksMoveToWait = Boolean(plan.sandbox) && isBefore('bullmq', '5.55.0');
  return plan;
}

function drawJobs({ identity, attempts }, { below, pick, oneIn }, mayDelay) {
  const [hasPriorities, lifo, removes] = [oneIn(3), oneIn(4), oneIn(2)];
  const backoff = mayDelay ? pick(undefined, 200, { type: 'exponential', delay: 100 }) : undefined;
  return Array.from({ length: 12 }, (_, n) => {
    const order = identity === 'key' && mayDelay && oneIn(5) ? below(n + 1) : n;
    const options = {
      attempts,
      backoff,
      lifo,
      removeOnComplete: removes,
      removeOnFail: removes,
      priority: hasPriorities ? below(3) : undefined,
      delay: mayDelay && oneIn(6) ? 300 : undefined,
      jobId: identity === 'jobId' ? `order-${n}` : undefined,
    };
    return { n, order, options };
  });
}

/** A fault strikes when its job first reaches a point: before its effect, after it, or when the processor has returned. */
function addFaults({ theme, sandbox, attempts, jobs }, { below, pick }) {
  const crash = (...points) => {
    const kind = sandbox && attempts > 1 ? pick('kill', 'exit') : 'kill';
    return { kind, at: pick(...points) };
  };
  const mild = () =>
    pick({ kind: 'decline', at: 'before' }, { kind: 'throw', at: 'after' }, { kind: 'deploy', at: 'after' });
  const any = () =>
    pick(crash('before', 'after', 'returned'), mild(), { kind: 'outage', at: pick('before', 'after', 'returned') });
  const faults = {
    serial: () => [crash('before'), mild()],
    outage: () => [{ kind: 'outage and deploy', at: 'after' }, mild()],
    limited: () => [crash('before', 'after'), mild()],
    mixed: () => [crash('before', 'after', 'returned'), ...Array.from({ length: 1 + below(4) }, any)],
  }[theme]();
  // The jobs at both ends get none, so that there is a backlog in either direction.
  const free = jobs.slice(2, -2);
  for (const fault of faults) free.splice(below(free.length), 1)[0].fault = fault;
}

export const hasOutage = ({ jobs }) => jobs.some(({ fault }) => fault?.kind.startsWith('outage'));
