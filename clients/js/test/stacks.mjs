// The same service in each framework: CORS and compression outside, then the middleware, then `handle`.
// `handle` gets the parsed body and the operation, and returns { status, headers, body }. The body may be an iterable.
import { once } from 'node:events';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import compress from '@fastify/compress';
import { operationOf } from '@hapaxkv/client';
import * as forExpress from '@hapaxkv/client/express';
import * as forFastify from '@hapaxkv/client/fastify';
import * as forFetch from '@hapaxkv/client/fetch';
import * as forHono from '@hapaxkv/client/hono';
import { serve } from '@hono/node-server';
import compression from 'compression';
import express5 from 'express';
import express4 from 'express4';
import fastify from 'fastify';
import { Hono } from 'hono';
import { compress as honoCompress } from 'hono/compress';
import { host } from './kit.mjs';

export async function listening(t, server) {
  if (!server.listening) await once(server, 'listening');
  t.after(() => server.close().closeAllConnections());
  return server.address().port;
}

const isWhole = (body) => body === undefined || typeof body === 'string' || Buffer.isBuffer(body);

/** The header X-Set stands for earlier middleware that changes the headers of a request. */
const changeHeaders = (json, set) =>
  Object.entries(JSON.parse(json ?? '{}')).forEach(([name, value]) => set(name, value));

const withExpress = (express, parseFirst) => (t, client, options, handle) => {
  const app = express().set('env', 'test');
  app.use(
    compression({ threshold: 0 }),
    (req, res, next) => (res.set('x-outer', req.get('x-outer') ?? '').vary('Origin'), next()),
  );
  app.use((req, res, next) => (changeHeaders(req.get('x-set'), (name, value) => (req.headers[name] = value)), next()));
  const middleware = forExpress.idempotency(client, { scope: (req) => req.get('x-account'), ...options });
  app.use(parseFirst ? [express.json(), middleware] : [middleware, express.json()]);
  app.use((req, res, next) => {
    handle(req.body, operationOf(req))
      .then(({ status, headers, body }) => {
        res.status(status).set(headers);
        return isWhole(body) ? res.end(body) : pipeline(body, res);
      })
      .catch(next);
  });
  return listening(t, app.listen(0, host));
};

const toResponse = ({ status, headers, body }) =>
  new Response(isWhole(body) ? body : ReadableStream.from(body), { status, headers });

const withHono = (parseFirst) => (t, client, options, handle) => {
  const app = new Hono().onError((_, c) => c.text('failed', 500));
  app.use(honoCompress({ threshold: 0 }), async (c, next) => {
    c.res.headers.set('x-outer', c.req.header('x-outer') ?? '');
    changeHeaders(c.req.header('x-set'), (name, value) => c.req.raw.headers.set(name, value));
    if (parseFirst) await c.req.json().catch(() => {});
    await next();
  });
  app.use(forHono.idempotency(client, { scope: (c) => c.req.header('x-account'), ...options }));
  app.all('*', async (c) => toResponse(await handle(JSON.parse((await c.req.text()) || '{}'), operationOf(c))));
  return listening(t, serve({ fetch: app.fetch, port: 0, hostname: host }));
};

export const stacks = {
  'Express 5': withExpress(express5, false),
  'Express 5 behind express.json': withExpress(express5, true),
  'Express 4': withExpress(express4, false),
  'Express 4 behind express.json': withExpress(express4, true),
  Hono: withHono(false),
  'Hono behind c.req.json': withHono(true),

  async Fastify(t, client, options, handle) {
    const app = fastify({ forceCloseConnections: true });
    await app.register(compress, { threshold: 0 });
    app.addHook('onRequest', async (request, reply) => void reply.header('x-outer', request.headers['x-outer'] ?? ''));
    app.addHook('preValidation', async (request) =>
      changeHeaders(request.headers['x-set'], (name, value) => (request.headers[name] = value)),
    );
    app.register(forFastify.idempotency(client, { scope: (request) => request.headers['x-account'], ...options }));
    app.all('/*', async (request, reply) => {
      const { status, headers, body } = await handle(request.body, operationOf(request));
      return reply
        .code(status)
        .headers(headers ?? {})
        .send(isWhole(body) ? body : Readable.from(body));
    });
    t.after(() => app.close());
    await app.listen({ port: 0, host });
    return app.server.address().port;
  },

  Request(t, client, options, handle) {
    const wrap = forFetch.idempotency(client, { scope: (request) => request.headers.get('x-account'), ...options });
    const handler = wrap(async (request) =>
      toResponse(await handle(JSON.parse((await request.text()) || '{}'), operationOf(request))),
    );
    const fetch = (request) => {
      changeHeaders(request.headers.get('x-set'), (name, value) => request.headers.set(name, value));
      return handler(request).catch(() => new Response('failed', { status: 500 }));
    };
    return listening(t, serve({ fetch, port: 0, hostname: host }));
  },
};
