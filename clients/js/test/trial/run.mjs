// Runs the jobs and faults of a plan with real workers, and records what happens.
//
// Leases and BullMQ's locks last an hour, and the trial ends those of a dead process. So a slow machine causes no fault.
import { once } from 'node:events';
import http from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue } from 'bullmq';
import { eventually, host, newKey, patient, start } from '../kit.mjs';
import { startNetwork } from './network.mjs';
import { hasOutage } from './plan.mjs';

export const retryDelayMs = 100;
export const reconcileAfterMs = 500;
/** A worker may give up its results after it has waited so long. */
const drainLimitMs = 20_000;
const stuckMs = 180_000;

const fieldsOf = (list) => Object.fromEntries(list.flatMap((name, i) => (i % 2 ? [] : [[name, list[i + 1]]])));

export class Run {
  /** What the processors have reported: `{ point, n, order, atMs }`. */
  reports = [];
  /** The attempts that raised or were killed with their claim: `{ order, leaseEndMs }`. */
  cutShort = [];
  output = '';
  #plan;
  #broker;
  #store;
  #name = newKey();
  #workers = new Map();
  #struck = new Set();
  #errors = [];
  #isOver = false;
  #network;
  #server;

  /** Without a store, it is plain BullMQ. */
  constructor(plan, broker, store) {
    [this.#plan, this.#broker, this.#store] = [plan, broker, store];
  }

  /** Afterwards, `jobs` has each job of the plan with its events in the broker, and the state of its record. */
  async toEnd() {
    const queue = new Queue(this.#name, { connection: this.#broker.db });
    this.#network = this.#store && (await startNetwork(this.#store.port));
    this.#server = http.createServer((req, res) => void this.#serve(req, res).catch((e) => this.#errors.push(e)));
    await once(this.#server.listen(0, host), 'listening');
    try {
      await this.#addJobs(queue);
      for (let i = 0; i < this.#plan.workers; i++) this.#startWorker();
      await this.#awaitEmpty(queue);
      await this.#collect(queue);
    } finally {
      this.#isOver = true;
      for (const worker of this.#workers.values()) worker.killAll();
      this.#server.close().closeAllConnections();
      this.#network?.close();
      await queue.close();
    }
  }

  async #addJobs(queue) {
    if (this.#plan.isSerial) await queue.setGlobalConcurrency(1);
    this.jobs = [];
    for (const job of this.#plan.jobs) {
      const { id, timestamp } = await queue.add('pay', { n: job.n, order: job.order }, job.options);
      const key = { delivery: `${id}:${timestamp}`, jobId: id, key: job.order }[this.#plan.identity];
      this.jobs.push({ ...job, id, key: `hapax:${queue.qualifiedName}:${key}` });
    }
  }

  #startWorker() {
    const [plan, workerName] = [this.#plan, `worker-${this.#workers.size}.`];
    const { mode, graceMs } = plan;
    const storeTimeoutMs = hasOutage(plan) ? 500 : patient.storeTimeoutMs;
    const TRIAL = JSON.stringify({
      plan,
      host,
      workerName,
      queueName: this.#name,
      brokerPort: this.#broker.port,
      trialPort: this.#server.address().port,
      storePort: this.#network?.port,
      settings: { ...patient, storeTimeoutMs, mode, graceMs, retryDelayMs, reconcileAfterMs },
    });
    const program = `${import.meta.dirname}/worker.mjs`;
    const { child } = start(process.execPath, [program], { env: { TRIAL }, detached: true });
    // The group has the sandboxes too.
    const killAll = () => child.exitCode ?? child.signalCode ?? process.kill(-child.pid, 'SIGKILL');
    const worker = { name: workerName, child, killAll };
    this.#workers.set(workerName, worker);
    child.stderr.on('data', (text) => (this.output += text));
    child.on('exit', (code) => void this.#bury(worker, code).catch((error) => this.#errors.push(error)));
  }

  #replace(worker) {
    if (!worker.isReplaced && !this.#isOver) this.#startWorker();
    worker.isReplaced = true;
  }

  async #bury(worker, code) {
    if (this.#isOver) return;
    if (!worker.isKilled && code !== 0) throw new Error(`A worker has ended by itself:\n${this.output}`);
    this.#replace(worker);
    const isExcused = worker.isKilled || Date.now() - worker.closingMs >= drainLimitMs;
    await eventually(() => this.#network?.isSilent(worker.name));
    await this.#endLeases(worker.name, isExcused);
    worker.isBuried = true;
  }

  async #recordOf(key) {
    return fieldsOf((await this.#store?.db.call('DEDUP', key, 'INFO', 'WITHTOKENS')) ?? []);
  }

  async #endLeases(owner, isExcused) {
    const { leaseLeftMs } = this.#plan;
    for (const { key, order } of this.jobs) {
      const { state, attempt, token, lease_ms } = await this.#recordOf(key);
      if (state !== 'claimed' || lease_ms <= leaseLeftMs || !this.#network.hasSent(owner, attempt)) continue;
      // A sandbox that is about to exit may just have stored a result of its backlog.
      await this.#store.db.call('DEDUP', key, 'RENEW', token, leaseLeftMs).catch(() => {});
      if (isExcused) this.cutShort.push({ order, leaseEndMs: Date.now() + leaseLeftMs });
    }
    await sleep(3);
  }

  async #serve(req, res) {
    const body = await req.toArray().catch(() => []); // its sender may have been killed
    if (body.length === 0) return;
    const { point, owner, workerName, id, n, order } = JSON.parse(body.join(''));
    const worker = this.#workers.get(workerName);
    if (point === 'started') worker.id = id;
    else if (point === 'closing') worker.closingMs ??= Date.now();
    else this.reports.push({ point, n, order, atMs: Date.now() });
    if (point === 'reconcile') return res.end(this.effectsOf(order) > 0 ? 'paid' : 'not paid');
    const fault = this.jobs[n]?.fault;
    if (fault?.at !== point || this.#struck.has(n)) return res.end();
    this.#struck.add(n);
    await this.#strike(fault.kind, worker, owner, order);
    if (fault.kind !== 'kill') res.end(fault.kind);
  }

  async #strike(kind, worker, owner, order) {
    if (kind.startsWith('outage')) this.#network?.cutFor(this.#plan.outageMs);
    if (kind.endsWith('deploy')) (worker.child.kill('SIGTERM'), this.#replace(worker));
    if (kind === 'kill') ((worker.isKilled = true), worker.killAll());
    if (kind === 'throw') this.cutShort.push({ order });
    if (kind !== 'exit') return;
    // BullMQ delivers the job of a dead sandbox again at once.
    await this.#endLeases(owner, true);
    eventually(() => this.#network?.isSilent(owner))
      .then(() => this.#isOver || this.#endLeases(owner, true))
      .catch((error) => this.#errors.push(error));
  }

  async #awaitEmpty(queue) {
    const { db } = this.#broker;
    for (let before, progressMs; ; await sleep(100)) {
      if (this.#errors.length > 0) throw this.#errors[0];
      const left = await queue.getJobCountByTypes('waiting', 'active', 'delayed', 'prioritized');
      const state = `${left} ${this.reports.length} ${this.#workers.size}`;
      if (state !== before) [before, progressMs] = [state, Date.now()];
      if (left === 0 || Date.now() - progressMs > stuckMs) return;
      const buried = [...this.#workers.values()].filter(({ isBuried }) => isBuried);
      for (const id of await db.lrange(queue.toKey('active'), 0, -1)) {
        const lock = await db.get(queue.toKey(`${id}:lock`));
        if (buried.some((worker) => lock?.startsWith(worker.id))) await db.del(queue.toKey(`${id}:lock`));
      }
    }
  }

  async #collect(queue) {
    const stream = await this.#broker.db.xrange(queue.toKey('events'), '-', '+');
    const events = stream.map(([id, fields]) => ({ atMs: parseInt(id), ...fieldsOf(fields) }));
    for (const job of this.jobs) {
      job.events = events.filter(({ jobId }) => jobId === job.id);
      job.end = job.events.findLast(({ event }) => event === 'completed' || event === 'failed');
      job.state = (await this.#recordOf(job.key)).state;
    }
  }

  /** The orders, in the sequence in which they took effect. */
  get effects() {
    return this.reports.filter(({ point }) => point === 'after').map(({ order }) => order);
  }

  effectsOf(order) {
    return this.effects.filter((other) => other === order).length;
  }
}
