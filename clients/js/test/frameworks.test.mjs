// What only some frameworks do: serverless adapters, thrown responses, and CORS in any order.
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import fastifyCors from '@fastify/cors';
import { Client, NothingDoneError } from '@hapaxkv/client';
import * as forExpress from '@hapaxkv/client/express';
import * as forFastify from '@hapaxkv/client/fastify';
import * as forFetch from '@hapaxkv/client/fetch';
import * as forHono from '@hapaxkv/client/hono';
import { serve } from '@hono/node-server';
import cors from 'cors';
import express5 from 'express';
import express4 from 'express4';
import fastify from 'fastify';
import { Hono } from 'hono';
import { cors as honoCors } from 'hono/cors';
import { HTTPException } from 'hono/http-exception';
import serverless4 from 'serverless-http';
import serverless3 from 'serverless-http3';
import { gate, host, libraries, newKey, patient, send, startServer } from './kit.mjs';
import { listening } from './stacks.mjs';

const server = await startServer();
after(server.stop);
const protect = (t, { idempotency }, options) =>
  idempotency(new Client(libraries.ioredis(t, server.port), patient), { scope: 'shared', ...options });
const fresh = (req, res) => res.send(newKey());
const post = (key, headers) =>
  new Request('http://localhost/pay', { method: 'POST', body: '{}', headers: { 'idempotency-key': key, ...headers } });

describe('serverless-http', { concurrency: true }, () => {
  const withExpress = (express, parseFirst) => (t, options) => {
    const chain = [protect(t, forExpress, options), express.json()];
    return express()
      .use(parseFirst ? chain.reverse() : chain)
      .post('/pay', (req, res) => res.json([req.body?.amount, newKey()]));
  };
  const withFastify = (t, options) =>
    fastify()
      .register(protect(t, forFastify, options))
      .post('/pay', async (request) => [request.body?.amount, newKey()]);
  const cases = {
    'Express 5': [serverless4, withExpress(express5, false)],
    'Express 5 behind express.json': [serverless4, withExpress(express5, true)],
    'Express 4': [serverless4, withExpress(express4, false)],
    'Express 4 behind express.json': [serverless4, withExpress(express4, true)],
    'version 3, Express 4': [serverless3, withExpress(express4, false)],
    'version 3, Express 4 behind express.json': [serverless3, withExpress(express4, true)],
    Fastify: [serverless4, withFastify],
  };
  for (const [name, [serverless, build]] of Object.entries(cases)) {
    test(name, async (t) => {
      const handler = serverless(build(t, { optional: true, fingerprintHeaders: ['X-Tenant'] }));
      const call = (key, body, headers) =>
        handler(
          {
            httpMethod: 'POST',
            path: '/pay',
            body,
            requestContext: { identity: {} },
            headers: {
              'Idempotency-Key': key,
              ...((body || name !== 'Fastify') && { 'Content-Type': 'application/json' }),
              ...headers,
            },
          },
          {},
        );
      for (const [body, amount] of [
        ['{"amount":5}', 5],
        ['', null],
      ]) {
        const key = newKey();
        const [first, again] = [await call(key, body), await call(key, body)];
        assert.deepEqual(
          [JSON.parse(first.body)[0], again.body, again.headers['idempotency-replayed']],
          [amount, first.body, 'true'],
        );
        assert.equal((await call(key, '{"amount":6}')).statusCode, 422);
        assert.equal((await call(key, body, { 'X-Tenant': 'b' })).statusCode, 422);
      }
    });
  }
});

test('Express: an empty POST behind each parser', async (t) => {
  for (const express of [express4, express5]) {
    const port = await listening(
      t,
      express()
        .use(express.urlencoded({ extended: true }), express.text(), express.raw(), protect(t, forExpress), fresh)
        .listen(0, host),
    );
    for (const type of ['application/x-www-form-urlencoded', 'text/plain', 'application/octet-stream']) {
      const request = [port, newKey(), { body: '', headers: { 'content-type': type } }];
      assert.deepEqual([(await send(...request)).status, (await send(...request)).replayed], [200, true]);
    }
  }
});

test('Express: NothingDoneError frees the key, unless an error handler does the work', async (t) => {
  for (const express of [express4, express5]) {
    let runs = 0;
    const busy = () => {
      runs++;
      throw new NothingDoneError('busy');
    };
    const app = express()
      .set('env', 'test')
      .use(protect(t, forExpress))
      .use('/api', express.Router().post('/pay', busy));
    app.post('/fallback', busy, (error, req, res, next) => (error ? res.send('paid elsewhere') : next()));
    const port = await listening(t, app.listen(0, host));
    for (const [path, want] of [
      ['/api/pay', 2],
      ['/fallback', 3],
    ]) {
      const request = [port, newKey(), { path }];
      await send(...request).then(() => send(...request));
      assert.equal(runs, want, path);
    }
  }
});

describe('a thrown response', () => {
  const next = (digest) => Object.assign(new Error(digest), { digest });
  const form = { 'content-type': 'application/x-www-form-urlencoded' };
  const cases = {
    'redirect of Next.js': [next('NEXT_REDIRECT;replace;/done;a=1;307;'), [307, '/done;a=1', '']],
    'redirect of Next.js for a form': [next('NEXT_REDIRECT;push;/done;308;'), [303, '/done', ''], form],
    'notFound of Next.js': [next('NEXT_HTTP_ERROR_FALLBACK;404'), [404, null, '']],
    'notFound of Next.js 14': [next('NEXT_NOT_FOUND'), [404, null, '']],
    Response: [new Response('declined', { status: 402 }), [402, null, 'declined']],
    HTTPException: [new HTTPException(502, { res: new Response('the bank') }), [502, null, 'the bank']],
    'redirect of SvelteKit': [{ status: 303, location: '/done' }, [303, '/done', '']],
    'error of SvelteKit': [{ status: 402, body: { message: 'no' } }, [402, null, '{"message":"no"}']],
    'data of React Router': [{ type: 'DataWithResponseInit', data: 'no', init: { status: 402 } }, [402, null, '"no"']],
  };
  for (const [name, [thrown, want, headers]] of Object.entries(cases)) {
    test(`${name} reaches the framework, and is replayed`, async (t) => {
      const [handler, key] = [
        protect(
          t,
          forFetch,
        )(() => {
          throw thrown;
        }),
        newKey(),
      ];
      await assert.rejects(handler(post(key, headers)), (error) => error === thrown && !(error.res ?? error).bodyUsed);
      const again = await handler(post(key, headers));
      assert.deepEqual([again.status, again.headers.get('location'), await again.text()], want);
    });
  }

  test('an error of another service is no response', async (t) => {
    const failed = await fetch(`http://${host}:${await listening(t, express5().listen(0, host))}/`);
    for (const thrown of [failed, Object.assign(new Error('declined'), { status: 402 }), undefined]) {
      const [handler, key] = [
        protect(
          t,
          forFetch,
        )(() => {
          throw thrown;
        }),
        newKey(),
      ];
      await assert.rejects(handler(post(key)));
      assert.match(await (await handler(post(key))).text(), /outcome-unknown/);
    }
    assert.throws(() => protect(t, forFetch)(Promise.resolve()), /must be a function/);
  });

  test('Hono stores an HTTPException, but not that of a timeout', async (t) => {
    for (const [status, want] of [
      [402, 402],
      [503, 503],
      [504, 409],
    ]) {
      const [app, key] = [
        new Hono().use(protect(t, forHono)).post('/pay', () => {
          throw new HTTPException(status);
        }),
        newKey(),
      ];
      assert.deepEqual([(await app.fetch(post(key))).status, (await app.fetch(post(key))).status], [status, want]);
    }
  });
});

describe('CORS', { concurrency: true }, () => {
  const allowed = { origin: ['https://a.test', 'https://b.test'], credentials: true };
  const inOrder = (outside, first, second) => (outside ? [first, second] : [second, first]);
  const services = {
    Express: (t, outside) =>
      listening(
        t,
        express5()
          .use(inOrder(outside, cors(allowed), protect(t, forExpress)), fresh)
          .listen(0, host),
      ),
    Hono(t, outside) {
      const app = new Hono()
        .use(...inOrder(outside, honoCors(allowed), protect(t, forHono)))
        .post('/pay', (c) => c.text(newKey()));
      return listening(t, serve({ fetch: app.fetch, port: 0, hostname: host }));
    },
    async Fastify(t, outside) {
      const app = fastify({ forceCloseConnections: true });
      for (const args of inOrder(
        outside,
        [fastifyCors, { ...allowed, hook: outside ? 'onRequest' : 'preHandler' }],
        [protect(t, forFastify)],
      ))
        app.register(...args);
      t.after(() => app.close());
      await app.post('/pay', async () => newKey()).listen({ port: 0, host });
      return app.server.address().port;
    },
    Request(t, outside) {
      const [app, wrap] = [new Hono().use(honoCors(allowed)), protect(t, forFetch)];
      const pay = () => new Response(newKey());
      app.post('/pay', (c) => (outside ? wrap(pay) : pay)(c.req.raw));
      return listening(t, serve({ fetch: outside ? app.fetch : wrap(app.fetch), port: 0, hostname: host }));
    },
  };
  for (const [name, start] of Object.entries(services)) {
    for (const outside of [true, false]) {
      test(`${name}, ${outside ? 'before' : 'after'} the middleware: allowed origins can read replays and problems`, async (t) => {
        const [port, otherInstance, key] = [await start(t, outside), await start(t, outside), newKey()];
        const from = async (origin, port, key, body) => {
          const { status, headers } = await send(port, key, { body, headers: { origin } });
          return [
            status,
            headers['access-control-allow-origin'] === origin && headers['access-control-allow-credentials'] === 'true',
          ];
        };
        for (const to of [port, otherInstance]) assert.deepEqual(await from('https://a.test', to, key), [200, true]);
        for (const [origin, readable] of [
          ['https://b.test', true],
          ['https://other.test', false],
        ]) {
          await send(port, undefined, {
            method: 'OPTIONS',
            body: '',
            headers: { origin, 'access-control-request-method': 'POST', 'content-type': undefined },
          });
          assert.deepEqual(
            [await from(origin, port, undefined), await from(origin, port, key, '{}'), await from(origin, port, key)],
            [
              [400, readable],
              [422, readable],
              [200, readable],
            ],
          );
        }
      });
    }
  }
});

describe('a held response counts as sent', () => {
  const refuse = async (request, reply) => void reply.code(401).send('no');
  const inject = (app) => app.inject({ method: 'POST', url: '/pay', headers: { 'idempotency-key': 'k' } });

  test('Fastify runs no handler after a hook that lacks `return reply`', async (t) => {
    const pay = t.mock.fn(() => 'paid');
    const app = fastify().register(protect(t, forFastify, { scope: newKey }));
    app.post('/pay', { preHandler: refuse }, pay);
    assert.deepEqual([(await inject(app)).statusCode, pay.mock.callCount()], [401, 0]);
  });

  test('a refusal that Fastify has let the handler overtake frees no key', async (t) => {
    const [paid, scope] = [gate(), newKey()];
    const pay = t.mock.fn(async () => (paid.open(), 'paid'));
    const app = fastify()
      .addHook('onSend', async () => void (await paid))
      .addHook('onRequest', async (request, reply) => void (pay.mock.callCount() || refuse(request, reply)))
      .register(protect(t, forFastify, { scope: () => scope }))
      .post('/pay', pay);
    assert.deepEqual([(await inject(app)).statusCode, (await inject(app)).statusCode], [401, 409]);
    assert.equal(pay.mock.callCount(), 1);
  });

  test('Express shows writableEnded', async (t) => {
    let hasEnded;
    const app = express5().post('/pay', protect(t, forExpress), (req, res) => {
      hasEnded = [res.writableEnded, res.send('paid').writableEnded];
    });
    const reply = await serverless4(app)({
      httpMethod: 'POST',
      path: '/pay',
      headers: { 'idempotency-key': newKey() },
    });
    assert.deepEqual([reply.body, hasEnded], ['paid', [false, true]]);
  });
});

test("Hono keeps a header that is added to the light Response of Node's server", async (t) => {
  const app = new Hono().post('/pay', protect(t, forHono), () => {
    const response = new Response('paid', { headers: { 'content-type': 'text/plain' } });
    response.headers.set('location', '/payments/7');
    return response;
  });
  const node = serve({ fetch: app.fetch, port: 0, hostname: host });
  const [port, key] = [await listening(t, node), newKey()];
  for (const attempt of [1, 2]) assert.equal((await send(port, key)).headers.location, '/payments/7', attempt);
});
