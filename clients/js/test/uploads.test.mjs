// On a whole application, the handler of a PUT gets its whole body, whether the request is protected or not.
import 'reflect-metadata';
import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { describe, test } from 'node:test';
import * as forExpress from '@hapaxkv/client/express';
import * as forFastify from '@hapaxkv/client/fastify';
import * as forHono from '@hapaxkv/client/hono';
import { IdempotencyInterceptor } from '@hapaxkv/client/nestjs';
import { MemoryStore } from '@hapaxkv/client/testing';
import { serve } from '@hono/node-server';
import * as nest from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import express5 from 'express';
import express4 from 'express4';
import fastify from 'fastify';
import { Hono } from 'hono';
import { host, newKey, send } from './kit.mjs';
import { listening } from './stacks.mjs';

const client = () => new MemoryStore().client();
const type = 'application/octet-stream';
/** The caller is known only after a turn of the event loop, as with a session store. */
const options = {
  maxBodyBytes: 200_000,
  scope: async (request) => (await new Promise(setImmediate), (request.env?.incoming ?? request).headers['x-account']),
};

function sizeOf(stream) {
  let size = 0;
  if (stream.readableEnded) return 'ended';
  return new Promise((resolve) =>
    stream.on('data', (chunk) => (size += chunk.length)).on('end', () => resolve(String(size))),
  );
}

const leaveUnparsed = (app) => app.addContentTypeParser(type, (request, payload, done) => done(null));

// In each application, `before` is outer middleware. It gets the request of Node and a function that goes on.
const withExpress = (express) => (t, before) => {
  const app = express().use((req, res, next) => before(req, next), forExpress.idempotency(client(), options));
  return listening(t, app.use(async (req, res) => res.send(await sizeOf(req))).listen(0, host));
};

const withFastify = (hook, isParsed) => async (t, before) => {
  const app = fastify({ forceCloseConnections: true });
  if (isParsed) app.addContentTypeParser(type, { parseAs: 'buffer' }, (request, body, done) => done(null, body));
  else leaveUnparsed(app);
  app.addHook(hook, (request, reply, done) => void before(request.raw, done));
  app.register(forFastify.idempotency(client(), options));
  app.all('/pay', async ({ body, raw }) => (isParsed ? String(body.length) : sizeOf(raw)));
  t.after(() => app.close());
  await app.listen({ port: 0, host });
  return app.server.address().port;
};

const withNest = (Adapter) => async (t, before) => {
  class Files {
    put(request) {
      return sizeOf(request.raw ?? request);
    }
  }
  class Shop {}
  nest.Req()(Files.prototype, 'put', 0);
  nest.Put('pay')(Files.prototype, 'put', Object.getOwnPropertyDescriptor(Files.prototype, 'put'));
  nest.Controller()(Files);
  nest.Module({ controllers: [Files] })(Shop);
  const app = await NestFactory.create(Shop, new Adapter(), { logger: false, forceCloseConnections: true });
  if (Adapter === FastifyAdapter) leaveUnparsed(app.getHttpAdapter().getInstance());
  const intercept = (context, next) => {
    const request = context.switchToHttp().getRequest();
    return before(request.raw ?? request, () => next.handle());
  };
  app.useGlobalInterceptors({ intercept }, new IdempotencyInterceptor(client(), options));
  t.after(() => app.close());
  return (await app.listen(0, host)).address().port;
};

const withHono = (read) => (t, before) => {
  const app = new Hono()
    // Without the wait, the body could flow away before the handler's Request listens, also without Hapax.
    .use(async (c, next) => (await null, before(c.env.incoming, next, c)), forHono.idempotency(client(), options))
    .all('/pay', async (c) => c.text(await read(c)));
  return listening(t, serve({ fetch: app.fetch, port: 0, hostname: host }));
};

const apps = {
  'Express 5': withExpress(express5),
  'Express 4': withExpress(express4),
  Fastify: withFastify('onRequest'),
  'Fastify, after preParsing': withFastify('preValidation'),
  'Fastify with a parser': withFastify('onRequest', true),
  'NestJS on Express': withNest(ExpressAdapter),
  'NestJS on Fastify': withNest(FastifyAdapter),
  'Hono with c.req': withHono(async (c) => String((await c.req.arrayBuffer()).byteLength)),
  'Hono with c.req.raw.body': withHono((c) => sizeOf(Readable.fromWeb(c.req.raw.body))),
  'Hono with c.env.incoming': withHono((c) => sizeOf(c.env.incoming)),
};

const put = (port, key, size, headers) =>
  send(port, key, { method: 'PUT', body: Buffer.alloc(size), headers: { 'content-type': type, ...headers } });

async function eachUpload(port, check = () => {}) {
  for (const headers of [{}, { 'x-account': undefined }, { 'transfer-encoding': 'chunked' }])
    for (const size of [9, 100_000, 500_000]) {
      assert.equal((await put(port, newKey(), size, headers)).text, String(size), JSON.stringify(headers));
      check(size);
    }
}

async function assertProtected(port) {
  const key = newKey();
  const [first, retry, other] = [await put(port, key, 9), await put(port, key, 9), await put(port, key, 8)];
  assert.deepEqual([first.text, retry.replayed, other.problem], ['9', true, 'key-reused']);
}

const watchWarnings = (t) => t.mock.method(process, 'emitWarning', () => {}).mock;
const listen = (req, next) => (req.on('data', () => {}), next());

for (const [name, start] of Object.entries(apps)) {
  describe(name, () => {
    test('alone, the handler gets each byte, and a small body is protected', async (t) => {
      watchWarnings(t);
      const port = await start(t, (req, next) => next());
      await eachUpload(port);
      await assertProtected(port);
    });

    test('behind a byte counter, both get each byte once', async (t) => {
      const warnings = watchWarnings(t);
      let counted;
      const port = await start(t, (req, next) => {
        counted = 0;
        req.on('data', (chunk) => (counted += chunk.length));
        return next();
      });
      await eachUpload(port, (size) => assert.equal(counted, size));
      if (name === 'Fastify with a parser') await assertProtected(port);
      else assert.ok(warnings.calls.some((call) => /other middleware is reading its body/.test(call.arguments[0])));
    });
  });
}

const readers = {
  'listens after next()': (req, next) => (next(), req.on('data', () => {})),
  'calls read()': (req, next) => (req.on('readable', () => void req.read()), next()),
};
for (const name of ['Express 5', 'Fastify'])
  for (const [what, before] of Object.entries(readers))
    test(`${name}: the handler gets each byte behind middleware that ${what}`, async (t) => {
      watchWarnings(t);
      await eachUpload(await apps[name](t, before));
    });

test('behind a byte counter, the handler of a DELETE without a body sees its end', async (t) => {
  watchWarnings(t);
  const port = await apps['Express 5'](t, listen);
  assert.equal((await send(port, newKey(), { method: 'DELETE', body: '' })).text, '0');
});

test('behind a byte counter, a POST is still refused', async (t) => {
  assert.equal((await send(await apps['Express 5'](t, listen), newKey())).problem, 'unreadable-body');
});

test('Hono: middleware that has only opened the body does not end the protection', async (t) => {
  const open = async (req, next, c) => (void c.req.raw.body, await new Promise(setImmediate), next());
  await assertProtected(await apps['Hono with c.req'](t, open));
});

test('behind a byte counter, a later express.json gets the body', async (t) => {
  watchWarnings(t);
  const app = express5()
    .use((req, res, next) => listen(req, next), forExpress.idempotency(client(), options), express5.json())
    .use((req, res) => res.json(req.body));
  assert.equal((await send(await listening(t, app.listen(0, host)), newKey(), { method: 'PUT' })).text, '{"amount":5}');
});
