// @nestjs/graphql calls its resolvers through the ExternalContextCreator of NestJS, and so do these tests.
import 'reflect-metadata';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Client } from '@hapaxkv/client';
import { idempotency } from '@hapaxkv/client/express';
import { IdempotencyInterceptor, Idempotent, SkipIdempotency } from '@hapaxkv/client/nestjs';
import { MemoryStore } from '@hapaxkv/client/testing';
import * as nest from '@nestjs/common';
import { APP_INTERCEPTOR, ExternalContextCreator, NestFactory } from '@nestjs/core';
import express from 'express';
import { warned } from '../dist/options.js';
import { host, newKey, patient, send } from './kit.mjs';

const keyed = { 'idempotency-key': 'k' };

/** Returns a function that calls the resolver `pay`, and the warnings so far. */
async function startResolver(t, { pay = () => 'paid', decorators = [], options } = {}) {
  const [client, warnings] = [new MemoryStore().client(patient), []];
  warned.clear();
  t.mock.method(process, 'emitWarning', (message) => warnings.push(message));
  class Payments {
    pay() {
      return pay(client);
    }
  }
  Reflect.decorate(decorators, Payments.prototype, 'pay', Object.getOwnPropertyDescriptor(Payments.prototype, 'pay'));
  class Shop {}
  const providers = [
    Payments,
    { provide: Client, useValue: client },
    { provide: APP_INTERCEPTOR, useValue: new IdempotencyInterceptor(client, { scope: 'shared', ...options }) },
  ];
  nest.Module({ providers })(Shop);
  const app = await NestFactory.createApplicationContext(Shop, { logger: false, abortOnError: false });
  t.after(() => app.close());
  const [resolver, defaults] = [app.get(Payments), Array(5).fill(undefined)];
  const resolve = app.get(ExternalContextCreator).create(resolver, resolver.pay, 'pay', ...defaults, 'graphql');
  const call = (req, operation = 'mutation', prev) =>
    resolve(undefined, {}, { req }, { operation: { operation }, path: { prev } });
  return { call, warnings, client };
}

test('the global interceptor warns once of a mutation with a key', async (t) => {
  const { call, warnings } = await startResolver(t);
  assert.deepEqual([await call({ headers: keyed }), await call({ headers: keyed })], ['paid', 'paid']);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], /mutation Payments.pay has a key in Idempotency-Key, but runs unprotected.*client.run/);
});

test('the option header names the key of a mutation too', async (t) => {
  const { call, warnings } = await startResolver(t, { options: { header: 'X-Key' } });
  await call({ headers: keyed });
  assert.deepEqual(warnings, []);
  await call({ headers: { 'x-key': 'k' } });
  assert.match(warnings[0], /has a key in X-Key/);
});

test('no warning for a query, a nested field, a mutation without a key, or one behind a gateway', async (t) => {
  const { call, warnings } = await startResolver(t);
  await call({ headers: keyed }, 'query');
  await call({ headers: keyed }, 'mutation', { key: 'pay' });
  await call({ headers: {} });
  await call(undefined);
  await call({ headers: { ...keyed, 'hapax-operation-id': 'id' } });
  assert.deepEqual(warnings, []);
});

test('no warning for a mutation that calls client.run, or that fails before it', async (t) => {
  let calls = 0;
  async function pay(client) {
    await setImmediate();
    assert.ok(calls++ > 0, 'the amount is wrong');
    return (await client.run('k', () => calls)).value;
  }
  const { call, warnings } = await startResolver(t, { pay });
  await assert.rejects(call({ headers: keyed }), /the amount is wrong/);
  assert.deepEqual([await call({ headers: keyed }), await call({ headers: keyed }), warnings], [2, 2, []]);
});

test('the operation of another request does not prevent the warning', async (t) => {
  let other;
  const { call, warnings, client } = await startResolver(t, { pay: () => other });
  other = setImmediate().then(() => client.run('k', () => 1));
  await call({ headers: keyed });
  assert.equal(warnings.length, 1);
});

test('no warning for a mutation behind a middleware', async (t) => {
  const { call, warnings, client } = await startResolver(t);
  const app = express().use(idempotency(client, { scope: 'shared' }));
  const server = app.use((req, res) => call(req).then((value) => res.send(value))).listen(0, host);
  t.after(() => server.close());
  await new Promise((resolve) => server.once('listening', resolve));
  assert.deepEqual([(await send(server.address().port, newKey())).text, warnings], ['paid', []]);
});

test('SkipIdempotency ends the warning', async (t) => {
  const { call, warnings } = await startResolver(t, { decorators: [SkipIdempotency()] });
  assert.deepEqual([await call({ headers: keyed }), warnings], ['paid', []]);
});

test('a mutation with Idempotent gets only the warning of that decorator', async (t) => {
  const { call, warnings } = await startResolver(t, { decorators: [Idempotent({ scope: 'shared' })] });
  await call({ headers: keyed });
  assert.deepEqual(warnings, ['Payments.pay runs unprotected, because Idempotent is only for HTTP. Use client.run']);
});
