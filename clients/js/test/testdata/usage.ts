// The table of the README, for the compiler. Nothing runs this file.
import { makeIdempotent } from '@aws-lambda-powertools/idempotency';
import {
  Client,
  didNotHappen,
  happened,
  operationOf,
  type Operation,
  type Result,
  type RunOptions,
  type Serializer,
} from '@hapaxkv/client';
import { idempotent } from '@hapaxkv/client/bullmq';
import { idempotency as forExpress } from '@hapaxkv/client/express';
import { idempotency as forFastify } from '@hapaxkv/client/fastify';
import { idempotency as forFetch } from '@hapaxkv/client/fetch';
import { idempotency as forHono } from '@hapaxkv/client/hono';
import { IdempotencyInterceptor, Idempotent } from '@hapaxkv/client/nestjs';
import { HapaxPersistenceLayer } from '@hapaxkv/client/powertools';
import { MemoryStore, withOperation } from '@hapaxkv/client/testing';
import type { NestInterceptor } from '@nestjs/common';
import { type Job, Worker } from 'bullmq';
import express from 'express';
import fastify from 'fastify';
import { type Context, Hono } from 'hono';
import { Cluster, Redis } from 'ioredis';
import type { RedisClientType, RedisClusterType, RedisSentinelType } from 'redis';
import superjson from 'superjson';

declare const others: (Cluster | RedisClientType | RedisClusterType | RedisSentinelType)[];
others.map((redis) => new Client(redis));
const client = new Client(new Redis());

export async function date(): Promise<string> {
  const { value } = await client.run('k', async (op) => ({ at: new Date(), fence: op.fence }));
  // @ts-expect-error JSON has no dates
  value.at.getTime();
  return value.at;
}

express().use(forExpress(client, { scope: (req) => req.get('x-account') }), (req, res) =>
  res.send(operationOf(req)?.id),
);
forExpress(client, {
  scope: 'shared',
  reconcile: async ({ id }, req) => (req.get(id) ? happened({ status: 201, body: id }) : didNotHappen()),
});
forFetch(client, {
  scope: 'shared',
  reconcile: ({ fence }) => (fence > 1 ? happened(Response.json(fence)) : undefined),
});
// @ts-expect-error a bare value is no verdict
void client.run('k', () => 1, { reconcile: () => ({ happened: true }) });
// @ts-expect-error the scope is required
forExpress(client, {});
fastify()
  .register(forFastify(client, { scope: (request) => request.id }))
  .post('/login', { config: { idempotency: false } }, async () => '');
new Hono().use(forHono(client, { scope: (c) => c.req.header('x-account') }));
new Hono<{ Variables: { user: string } }>().use(forHono(client, { scope: (c: Context) => c.get('user') }));
export const POST = forFetch(client, { scope: 'shared' })(
  async (request: Request, context: { id: string }) => new Response(context.id),
);
new Worker(
  'pay',
  idempotent(client, (job: Job<{ amount: number }>, op) => `${op.id} ${job.data.amount}`),
);
new Worker(
  'pay',
  idempotent(client, (job) => job.id),
);
makeIdempotent(async () => 1, {
  persistenceStore: new HapaxPersistenceLayer(client, { mode: 'lease' }),
  keyPrefix: 'pay',
});

// Values keep their types.
type Equal<A, B> = (<X>() => X extends A ? 1 : 2) extends <X>() => X extends B ? 1 : 2 ? true : false;
declare function same<A>(): <B>(value: B, ...proof: Equal<A, B> extends true ? [] : [never]) => void;
declare function valueOf<T>(): Promise<T>;
declare const brand: unique symbol;
type OrderId = string & { readonly [brand]: 'order' };
type Cents = number & { __brand: 'cents' };
type Json = string | number | boolean | null | Json[] | { [name: string]: Json };
type Dates = Date | Dates[];
enum Status {
  Paid = 'paid',
}
interface Order {
  id: OrderId;
  cents: Cents;
  status: Status;
  note?: string;
  parts: readonly Order[];
  parent: Order | null;
  pair: [OrderId, Cents];
  extra: Json;
  byId: Record<OrderId, Order>;
  raw: unknown;
  outcome: { ok: true; cents: Cents } | { ok: false; why: string };
}
interface Event {
  at: Date;
  span: [Date, Cents];
  causes: Event[];
  describe(): string;
}

export async function types(): Promise<Order> {
  same<OrderId>()((await client.run('k', valueOf<OrderId>)).value);
  same<Cents[]>()((await client.run('k', valueOf<Cents[]>)).value);
  same<Json>()((await client.run('k', valueOf<Json>)).value);
  same<null>()((await client.run('k', () => {})).value);
  same<(string | null)[]>()((await client.run('k', valueOf<(Date | undefined)[]>)).value);
  type Texts = string | Texts[];
  void ((await client.run('k', valueOf<Dates>)).value satisfies Texts);
  const { value: event } = await client.run('k', valueOf<Event>);
  same<string>()(event.causes[0].causes[0].at);
  same<[string, Cents]>()(event.span);
  // @ts-expect-error JSON has no methods
  void event.describe;
  // @ts-expect-error the option is fingerprint
  await client.run('k', () => 1, { fingerPrint: 1 });
  // @ts-expect-error an instance is no class
  await client.run('k', () => 1, { nothingDoneOn: [new Error()] });

  const rich = new Client(new Redis(), { serializer: superjson });
  const declared: Client<Serializer> = rich;
  same<Event>()((await declared.run('k', valueOf<Event>)).value);
  same<Event>()((await client.run<Promise<Event>>('k', valueOf, { serializer: superjson })).value);
  same<Event>()(await idempotent(rich, (_: Job) => valueOf<Event>())({} as Job));
  same<OrderId>()(await idempotent(client, (_: Job) => valueOf<OrderId>(), { nothingDoneOn: [RangeError] })({} as Job));
  forExpress(rich, { scope: 'shared', key: (req, body) => req.get('x') ?? body.toString(), storeBody: false });
  same<Date>()((await new MemoryStore().client({ serializer: superjson }).run('k', () => new Date())).value);
  same<Promise<OrderId>>()(withOperation((op) => (op.released, valueOf<OrderId>())));
  return (await new Client(new MemoryStore()).run('k', valueOf<Order>)).value;
}

export const interceptor: NestInterceptor = new IdempotencyInterceptor(client, { scope: (req) => req.user.id });
Idempotent({ scope: (req: { user: { id: OrderId } }) => req.user.id });
// @ts-expect-error the request has no such property
Idempotent<{ user: string }>({ scope: (req) => req.account });

// A program may override run.
export class LoggingClient extends Client {
  override run<T>(key: string, fn: (op: Operation) => T, options?: RunOptions): Promise<Result<Awaited<T>>> {
    return super.run(key, fn, options);
  }
}
