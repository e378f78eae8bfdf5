// Plain BullMQ judges the wrapper: the same jobs and faults run without Hapax and with it, and trial/judge.mjs compares.
// HAPAX_SEED repeats a run, and HAPAX_TRIALS sets the number of trials.
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import Redis from 'ioredis';
import { freePort, host, start, startServer, tempDir } from './kit.mjs';
import { violations } from './trial/judge.mjs';
import { drawPlan } from './trial/plan.mjs';
import { Run } from './trial/run.mjs';

const [seed, trials] = [process.env.HAPAX_SEED ?? '1', Number(process.env.HAPAX_TRIALS ?? 3)];

// After a stall, the server's own grace period would make an ended lease look alive.
const store = await startServer('--dedup-grace-period', 0);
const port = await freePort();
const redis = start('redis-server', ['--port', port, '--bind', host, '--dir', tempDir(), '--save', '']);
await redis.says(/Ready to accept/);
const broker = { port, db: new Redis(port, host) };
after(() => (store.stop(), broker.db.disconnect(), redis.kill()));

describe(`BullMQ without Hapax and with it, HAPAX_SEED=${seed}`, { concurrency: 3 }, () => {
  for (let index = 0; index < trials; index++) {
    const plan = drawPlan(seed, index);
    test(`trial ${index}: ${plan.theme}, ${plan.mode}, ${plan.sandbox ?? 'no'} sandbox`, async () => {
      const [plain, run] = [new Run(plan, broker), new Run(plan, broker, store)];
      await Promise.all([plain.toEnd(), run.toEnd()]);
      const found = violations(plan, plain, run);
      assert.ok(found.length === 0, [...found, JSON.stringify(plan), run.output].join('\n'));
    });
  }
});
