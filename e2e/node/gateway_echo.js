// Services and proxies at their default settings. Arguments: the name of one, its port, and the address
// of the service behind a proxy. See echo in gateway_same_test.go for the answers.
const crypto = require('node:crypto');
const http = require('node:http');

const express = () => require('express')();
const fastify = () => require('fastify')();
const [name, port, origin] = process.argv.slice(2);

function describe(req, body) {
  const headers = Object.entries(req.headers).map(([name, value]) => `${name}: ${value}\n`);
  return `${req.method} ${req.url}\n${headers.sort().join('')}${crypto.hash('sha256', body)}`;
}

const status = (req) => Number(req.headers['x-status'] ?? 200);
const answerHeaders = { location: '/next', 'set-cookie': ['a=1', 'b=2'] };

function expressEcho(...middleware) {
  return express().use(...middleware, require('express').raw({ type: () => true, limit: '2mb' }), (req, res) => {
    res.status(status(req)).set(answerHeaders).end(describe(req, req.body ?? ''));
  });
}

async function ready(app) {
  await app.ready();
  return app.server;
}

const servers = {
  express: () => http.createServer(expressEcho()),
  dateless: () => http.createServer(expressEcho((req, res, next) => {
    res.sendDate = false;
    next();
  })),
  limited: () => http.createServer(expressEcho(require('express-rate-limit').rateLimit({ limit: 3, windowMs: 3_600_000 }))),
  fastify: () => ready(fastify().all('*', (req, reply) => {
    reply.code(status(req)).headers(answerHeaders).send(describe(req, JSON.stringify(req.body ?? '')));
  })),
  fastifyProxy: () => ready(fastify().register(require('@fastify/http-proxy'), { upstream: `http://${origin}` })),
  honoProxy() {
    const [{ Hono }, { proxy }] = [require('hono'), require('hono/proxy')];
    const app = new Hono().all('*', (c) => proxy(`http://${origin}${c.req.path}`, { raw: c.req.raw, redirect: 'manual' }));
    return require('@hono/node-server').createAdaptorServer({ fetch: app.fetch });
  },
  hookProxy: () => http.createServer(express().use(require('http-proxy-middleware').createProxyMiddleware({
    target: `http://${origin}`,
    on: { proxyReq: (out) => out.setHeader('x-account', 'from the hook') },
  }))),
};

Promise.resolve(servers[name]()).then((server) => server.listen(Number(port), '127.0.0.1'));
