// What must hold for a run with Hapax, beside the same run without. Each property yields its violations.
import { hasOutage, isCrash } from './plan.mjs';
import { reconcileAfterMs, retryDelayMs } from './run.mjs';

const cutsOf = (run, order) => run.cutShort.filter((cut) => cut.order === order);

/** No effect happens twice, except in lease mode after an attempt that raised, or died before its result was stored. */
function* once({ mode }, _, run) {
  for (const order of new Set(run.effects)) {
    const allowed = 1 + (mode === 'lease' ? cutsOf(run, order).length : 0);
    if (run.effectsOf(order) > allowed) yield `order ${order} took effect ${run.effectsOf(order)} times`;
  }
}

/** Each job that plain BullMQ finishes is finished, or is unknown after such an attempt. */
function* finished({ reconciles, attempts }, plain, run) {
  for (const { n, order, end, state, fault } of run.jobs) {
    // Such a job finishes only by luck, if its worker is killed before it has reported the error.
    const mustFail = attempts === 1 && ['decline', 'throw'].includes(fault?.kind);
    if (!plain.jobs[n].end) yield `job ${n} is stuck without Hapax`;
    if (!end) yield `job ${n} is stuck, and its record is ${state}`;
    else if (end.event === 'completed') {
      if (run.effectsOf(order) === 0 || end.returnvalue !== `"paid ${order}"`)
        yield `job ${n} has returned ${end.returnvalue} after ${run.effectsOf(order)} effects`;
    } else if (plain.jobs[n].end?.event === 'completed' && !mustFail) {
      const mayBeUnknown = !reconciles && cutsOf(run, order).length > 0;
      if (state !== 'unknown' || !mayBeUnknown)
        yield `job ${n} has failed, and its record is ${state}: ${end.failedReason}`;
    }
  }
}

/** A serial queue keeps its order. Its plans have no outage or reconciler, and a lease has ended at the redelivery. */
function* ordered({ isSerial }, plain, run) {
  const shared = (one, other) => [...new Set(one.effects)].filter((order) => other.effectsOf(order) > 0).join(' ');
  if (isSerial && shared(run, plain) !== shared(plain, run))
    yield `the order is ${shared(run, plain)}, and without Hapax ${shared(plain, run)}`;
}

/**
 * With the store up, one crash costs at most a lease, a grace period and two passes through the queue. A reconciler adds
 * reconcileAfterMs and one pass. This counts deliveries after the lease, because their duration is the machine's.
 */
function* prompt(plan, _, run) {
  if (hasOutage(plan) || plan.jobs.filter(({ fault }) => fault && isCrash(fault)).length !== 1) return;
  for (const { order, leaseEndMs } of run.cutShort.filter((cut) => cut.leaseEndMs)) {
    // Duplicates and a background reconciler may wait out the grace period in the job's place, while it is delayed.
    const [job, duplicate] = run.jobs.filter((job) => job.order === order);
    const next = (point) =>
      run.reports.find((one) => one.order === order && one.point === point && one.atMs >= leaseEndMs)?.atMs ?? Infinity;
    if (duplicate) continue;
    const [fromMs, untilMs] = [plan.reconciles ? next('reconcile') : leaseEndMs, next('before')];
    const events = job.events.filter(({ atMs }) => atMs >= fromMs && atMs < untilMs);
    const deliveries = events.filter(({ event }) => event === 'active');
    const passes = events.filter(({ event, atMs }) => event === 'delayed' && atMs > deliveries[0]?.atMs);
    const maxPasses = plan.reconciles ? 3 : 2;
    if (passes.length > maxPasses) yield `job ${job.n} went to the back of its queue ${passes.length} times`;
    if (deliveries.length > plan.graceMs / 1000 + 1 + maxPasses)
      yield `job ${job.n} was delivered ${deliveries.length} times`;
    for (const { delay, atMs } of passes)
      if (delay - atMs > (plan.reconciles ? reconcileAfterMs : retryDelayMs))
        yield `job ${job.n} was delayed by ${delay - atMs} ms`;
  }
}

/** The trial's application is correct, so it gets only the warnings that its faults explain. */
function* quiet(plan, _, run) {
  const expected = hasOutage(plan)
    ? /did not happen|Look it up|Waiting for the store|Cannot (keep|reconcile)/
    : /did not happen/;
  // BullMQ reads the clock twice for the pause of its limiter. After a stall between the two, that pause is negative.
  const isBullMQs = (line) => plan.worker.limiter && line.includes('TimeoutNegativeWarning');
  yield* run.output
    .split('\n')
    .filter((line) => line.includes('Warning: ') && !expected.test(line) && !isBullMQs(line));
}

export const violations = (plan, plain, run) =>
  [once, finished, ordered, prompt, quiet].flatMap((property) =>
    [...property(plan, plain, run)].map((violation) => `${property.name}: ${violation}`),
  );
