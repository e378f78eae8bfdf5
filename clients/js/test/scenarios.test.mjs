// The scenarios that all languages share: conformance/testdata/scenarios/README.md.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { MemoryStore } from '@hapaxkv/client/testing';
import { newToken } from '../dist/commands.js';
import { Machine } from '../dist/machine.js';

const folder = new URL('../../../conformance/testdata/scenarios/', import.meta.url);
const files = readdirSync(folder).filter((name) => name.endsWith('.json'));
const read = (name) => JSON.parse(readFileSync(new URL(name, folder)));
const scenarios = files.flatMap(read);
assert.ok(scenarios.length >= 30);

function termsOf({
  mode,
  lease_ms = 30_000,
  retention_ms = 86_400_000,
  unknown_retention_ms = 0,
  wait_ms = 0,
  timeout_ms = 5000,
  reconcile_after_ms = 60_000,
  reconciles,
  ...rest
}) {
  assert.deepEqual(rest, {});
  return {
    mode,
    leaseMs: lease_ms,
    retentionMs: retention_ms,
    unknownRetentionMs: unknown_retention_ms,
    waitMs: wait_ms,
    storeTimeoutMs: timeout_ms,
    reconcileAfterMs: reconcile_after_ms,
    reconciler: reconciles ? {} : undefined,
  };
}

function call(machine, step, told, where) {
  const { at = 0, until = at, attempt = 0, resent = false, took_ms = 0 } = step;
  assert.equal(machine.dueAt, at, where);
  for (let now; now !== until;) {
    now = machine.dueAt;
    assert.ok(now <= until && (told || !machine.outcome), where);
    const request = machine.send(now);
    const usesAttempt = step.call === 'claim' || step.call === 'look';
    assert.deepEqual(
      request,
      {
        step: step.call,
        limitMs: step.limit_ms ?? request.limitMs,
        attempt: usesAttempt ? attempt : request.attempt,
        resent,
      },
      where,
    );
    machine.receive(now + took_ms, {
      kind: step.reply,
      mine: step.mine,
      unknownForMs: step.unknown_for_ms,
    });
  }
}

for (const { name, terms, steps } of scenarios) {
  test(name, () => {
    let machine, told;
    for (const step of steps) {
      const where = JSON.stringify(step);
      if (step.begin || step.end) told = false;
      if (step.outcome) told = true;
      if (step.begin) machine = new Machine(termsOf(terms), step.at);
      else if (step.end) machine.end(step.at, step.end);
      else if (step.call) call(machine, step, told, where);
      else if (step.outcome) assert.equal(machine.outcome, step.outcome, where);
      else if ('guards' in step) assert.equal(machine.guards, step.guards, where);
      else if ('backlog' in step) assert.equal(machine.inBacklog, step.backlog, where);
      else if (step.safe_until) assert.equal(machine.safeUntil, step.safe_until, where);
      else if (step.idle) assert.equal(machine.dueAt, undefined, where);
      else assert.ok(step.meanwhile || step.state, `unknown step ${where}`);
    }
  });
}

// A MemoryStore must give the replies that the scenarios claim. The tests above check the order and times of the calls.
async function play(t, { terms, steps }) {
  t.mock.timers.enable();
  const options = { ...termsOf(terms), key: 'k', fingerprint: 'f', label: 'label' };
  const limitMs = 1000;
  let store, record, rival, late, finding, attempts;
  const open = () => ({ store } = new MemoryStore().client().runner);
  const goTo = (at) => at > Date.now() && t.mock.timers.tick(at - Date.now());
  const look = () => store.look(options, { attemptId: 'nobody', limitMs });
  const claim = async (as) =>
    assert.equal((rival = await store.claim(as, { attemptId: newToken(), limitMs })).kind, 'granted');
  const ok = async (step, own, result = '') =>
    assert.equal((await store[step](options, { limitMs }, own, Buffer.from(result))).kind, 'ok');
  const others = {
    'rival-claims': () => claim(options),
    'other-request-claims': () => claim({ ...options, fingerprint: 'another' }),
    'rival-renews': () => ok('renew', rival),
    'rival-completes': () => ok('complete', rival, 'of the rival'),
    'rival-releases': () => ok('release', rival),
    'operator-completes': async () => ok('complete', await look(), 'of the operator'),
    'operator-releases': async () => ok('release', await look()),
    'late-call-arrives': () => late(),
    'record-lost': open,
  };
  open();
  for (const step of steps) {
    const where = JSON.stringify(step);
    goTo(step.at);
    if (step.begin) attempts = [];
    if (step.meanwhile) await others[step.meanwhile]();
    if (step.state) assert.equal((await look()).kind, step.state, where);
    if (step.call === 'ask') finding = { kind: step.reply, result: Buffer.from('reconciled') };
    if (!step.call || step.call === 'ask') continue;
    const attemptId = (attempts[step.attempt ?? 0] ??= newToken());
    const send = () =>
      store[step.call](
        options,
        { attemptId, limitMs },
        record,
        step.call === 'resolve' ? finding : Buffer.from('result'),
      );
    if (step.late) late = send;
    if (step.arrives) await send();
    if (['refused', 'broken', 'no-reply'].includes(step.reply)) continue;
    for (const at of new Set([step.at, step.until ?? step.at])) {
      goTo(at);
      const answer = await send();
      assert.equal(answer.kind, step.reply, where);
      if (step.call === 'look' && ['running', 'unknown'].includes(step.reply))
        assert.equal(answer.mine, step.mine ?? false, where);
      if (step.call === 'claim' || step.call === 'look') record = answer;
    }
  }
}

// A MemoryStore ignores GRACE.
for (const scenario of files.filter((name) => name !== 'grace.json').flatMap(read))
  test(`in a MemoryStore: ${scenario.name}`, (t) => play(t, scenario));
