// Which requests are one operation: profiles, redirects, and the records of v0.3.
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { Client, operationOf } from '@hapaxkv/client';
import { idempotency } from '@hapaxkv/client/express';
import express from 'express';
import { operationId } from '../dist/http/identity.js';
import { host, libraries, newKey, patient, send, startServer } from './kit.mjs';
import { listening } from './stacks.mjs';

const server = await startServer();
after(server.stop);

for (const mode of ['hold', 'lease', 'strict']) {
  describe(mode, { concurrency: true }, () => {
    const pay = (req, res) => res.status(201).send(`${operationOf(req).id} ${newKey()}`);
    function serve(t, options, { before = [], handler = pay } = {}) {
      const client = new Client(libraries.ioredis(t, server.port), patient);
      return listening(
        t,
        express()
          .use(...before, idempotency(client, { scope: 'shared', mode, onError() {}, ...options }), handler)
          .listen(0, host),
      );
    }
    // v0.3 gave each profile the ids that the profile ietf has.
    const serveOlder = (t, options) => serve(t, options);
    const others = {
      stripe: [{ headers: { 'stripe-context': 'acct_B' } }, { headers: { 'stripe-account': 'acct_B' } }],
      acp: [{ path: '/refund' }],
    };

    test('acp: a replay or an error repeats the headers of its own request', async (t) => {
      const handler = (req, res) => res.set('request-id', req.get('request-id')).end();
      const [port, key] = [await serve(t, { profile: 'acp', replayHeaders: ['Request-Id'] }, { handler }), newKey()];
      const echoed = async (id, body) => {
        const { status, headers } = await send(port, key, { body, headers: { 'request-id': id } });
        return [status, headers['idempotency-key'], headers['request-id']];
      };
      assert.deepEqual(await echoed('1'), [200, undefined, '1']);
      assert.deepEqual(await echoed('2'), [200, key, '2']);
      assert.deepEqual(await echoed(undefined), [200, key, undefined]);
      assert.deepEqual(await echoed('3', '{}'), [422, key, '3']);
    });

    for (const profile of ['stripe', 'acp']) {
      test(`${profile}: each account or path has its own keys, which may be any text`, async (t) => {
        const [port, key] = [await serve(t, { profile }), `order 42, ${newKey()}`];
        const sendAll = async () =>
          (await Promise.all([{}, ...others[profile]].map((request) => send(port, key, request)))).map(
            ({ status, text }) => `${status} ${text}`,
          );
        const first = await sendAll();
        assert.deepEqual(
          [new Set(first).size, first.every((got) => got.startsWith('201')), await sendAll()],
          [first.length, true, first],
        );
      });

      test(`${profile}: a retry runs nothing during a rolling upgrade`, async (t) => {
        const [older, newer, unmarked] = [
          await serveOlder(t),
          await serve(t, { profile }),
          await serve(t, { profile, noUpgradeMarks: true }),
        ];
        const [before, later, last] = [newKey(), newKey(), newKey()];
        const first = await send(older, before);
        for (const port of [newer, unmarked]) assert.equal((await send(port, before)).text, first.text);
        assert.equal((await send(newer, later)).text, (await send(unmarked, later)).text);
        assert.equal((await send(older, later)).problem, 'store-unavailable');
        await send(unmarked, last);
        assert.equal((await send(older, last)).status, 201);
      });
    }

    test('an upgrade mark that another request has left open is finished first', async (t) => {
      const client = new Client(libraries.ioredis(t, server.port), patient);
      const [older, newer] = [await serveOlder(t), await serve(t, { profile: 'acp' })];
      for (const released of [false, mode !== 'strict']) {
        const [key, label] = [newKey(), 'upgrade mark: the operation is x'];
        const record = `httpidem:{${operationId('', key, undefined, [])}}`;
        const { token } = await (mode === 'strict'
          ? client.idemBegin(record, 'other', patient.leaseMs, label)
          : client.dedupClaim(record, patient.leaseMs, { fingerprint: 'other', label, hold: mode === 'hold' }));
        if (released) await client.dedupAbandon(record, token);
        assert.equal((await send(newer, key)).status, 201);
        assert.match(
          (await (mode === 'strict' ? client.idemInfo(record) : client.dedupInfo(record))).state,
          /accepted|completed/,
        );
        assert.notEqual((await send(older, key)).status, 201);
      }
    });

    test('nothing runs if the upgrade mark cannot be finished', async (t) => {
      const client = new Client(libraries.ioredis(t, server.port), patient);
      t.mock.method(client.runner.store, 'look', async () => ({ kind: 'running', label: 'upgrade mark: x' }));
      const complete = t.mock.method(client.runner.store, 'complete', async () => ({ kind: 'stale' }));
      const port = await listening(
        t,
        express()
          .use(idempotency(client, { scope: 'shared', mode, profile: 'acp', onError() {} }), pay)
          .listen(0, host),
      );
      assert.deepEqual([(await send(port, newKey())).status, complete.mock.callCount()], [503, 3]);
    });

    test('a relative Location with a folder is followed, and a redirect lasts as long as an unknown outcome', async (t) => {
      const ids = [];
      const handler = (req, res) => (
        ids.push(operationOf(req).id),
        req.path === '/r/pay' ? res.redirect(308, 'v2/pay') : pay(req, res)
      );
      const [port, key] = [await serve(t, {}, { handler }), newKey()];
      for (const [path, status] of [
        ['/r/pay', 308],
        ['/r/other', 422],
        ['/r/v2/pay', 201],
        ['/r/v2/pay', 201],
      ])
        assert.equal((await send(port, key, { path })).status, status, path);
      const days = await Promise.all(
        ids.map(async (id) => Math.round((await server.db.pttl(`httpidem:{${id}}`)) / 86_400_000)),
      );
      assert.deepEqual(days, [mode === 'hold' ? 30 : 1, 1]);
    });

    test('finds the record that was stored under the headers as they were sent', async (t) => {
      const options = { fingerprintHeaders: ['X-Tenant'] };
      const older = await serveOlder(t, options);
      for (const name of ['idempotency-key', 'x-tenant']) {
        const change = (req, res, next) => ((req.headers[name] = `a:${req.headers[name]}`), next());
        const [newer, key] = [await serve(t, options, { before: [change] }), newKey()];
        assert.equal((await send(older, key)).text, (await send(newer, key)).text);
      }
    });

    test('a request that follows 307 or 308 runs once, and the redirects are replayed', async (t) => {
      const redirects = { '/pay': [307, 'pay/'], '/pay/': [308, 'http://example.test/api/v2/zoë?a=1'] };
      const runs = [];
      const handler = (req, res) => (
        runs.push(req.path),
        redirects[req.path] ? res.redirect(...redirects[req.path]) : pay(req, res)
      );
      const [port, key] = [await serve(t, {}, { handler }), newKey()];
      for (const replayed of [false, true]) {
        for (const [path, status] of [
          ['/pay', 307],
          ['/pay/', 308],
          ['/v2/zo%C3%AB?a=1', 201],
        ]) {
          const got = await send(port, key, { path });
          assert.deepEqual([got.status, got.replayed], [status, replayed], path);
        }
      }
      for (const other of [{ path: '/refund' }, { path: '/v2/zo%C3%AB?a=1', body: '{}' }, { body: '{}' }])
        assert.equal((await send(port, key, other)).problem, 'key-reused');
      assert.equal(runs.length, 3);
    });

    test('a relative redirect to the same path and query is stored', async (t) => {
      const [port, key] = [await serve(t, {}, { handler: (req, res) => res.redirect(307, req.url) }), newKey()];
      await send(port, key);
      const again = await send(port, key);
      assert.deepEqual([again.status, again.replayed], [307, true]);
    });

    test('an absolute redirect to the same path and query is not stored', async (t) => {
      const handler = (req, res) =>
        req.get('x-secure') ? pay(req, res) : res.redirect(308, `https://example.test${req.url}`);
      const [port, key, path] = [await serve(t, {}, { handler }), newKey(), '/pay?a=1'];
      assert.equal((await send(port, key, { path })).status, 308);
      assert.equal(
        (await send(port, key, { path, headers: { 'x-secure': '1' } })).status,
        mode === 'strict' ? 409 : 201,
      );
    });
  });
}
