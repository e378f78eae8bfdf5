import { execFile, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import dgram from 'node:dgram';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import http from 'node:http';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import Redis from 'ioredis'; // the first versions of ioredis 5 have no export named Redis

export { randomUUID as newKey } from 'node:crypto';
export const root = fileURLToPath(new URL('../../..', import.meta.url));
/** clients/js, or the copy of it in which check.sh runs the tests. */
export const packageDir = fileURLToPath(new URL('..', import.meta.url));
export const bin = `${root}bin/js`;
export const exec = promisify(execFile);
export const host = '127.0.0.1';

/** Reports whether the installed version of a package is older than `version`. */
export function isBefore(name, version) {
  const installed = JSON.parse(readFileSync(`${packageDir}node_modules/${name}/package.json`, 'utf8')).version;
  return installed.localeCompare(version, 'en', { numeric: true }) < 0;
}

/** The reason to skip a test that gives node-redis a prefix, or false. */
export const lacksKeyPrefix = isBefore('redis', '6.1.0') && 'node-redis 6.0 has no keyPrefix';

/** Returns a program of the manual, with an import that the installed ioredis has. */
export const forInstalledIoredis = (program) =>
  Redis.Redis ? program : program.replace('import { Redis }', 'import Redis');

/** The reason why a thread of BullMQ cannot wait for its results, or false. */
export const terminatesThreads = isBefore('bullmq', '6.7.0') && 'BullMQ before 6.7 terminates its threads at once';

const hourMs = 3_600_000;

/** No lease ends and no time limit passes unless a test says so. */
export const patient = { storeTimeoutMs: 60_000, leaseMs: hourMs };

/** Also waits for another attempt. After a stall, the server's grace period makes an ended lease look alive. */
export const waiting = { ...patient, waitMs: 60_000 };

/** Returns a field of a record, also of one that is released and has no fingerprint. */
export async function fieldOf(db, key, name) {
  const info = await db.call('DEDUP', key, 'INFO', 'WITHTOKENS');
  return info[info.indexOf(name) + 1];
}

/** Writes an upgrade mark as v0.14 did. It stays `open` or `released` if its writer has died. */
export async function leaveUpgradeMark(client, key, mode = 'hold', state = 'done') {
  const [fingerprint, label, result] = ['other', 'upgrade mark: the operation is x', 'hapax-httpidem-moved-v1'];
  if (mode === 'strict') {
    const { owner } = await client.idemBegin(key, fingerprint, hourMs, label);
    if (state === 'done') await client.idemComplete(key, fingerprint, owner, result);
    return;
  }
  const { token } = await client.dedupClaim(key, hourMs, { fingerprint, label, hold: mode === 'hold' });
  if (state === 'done') await client.dedupAccept(key, token, result);
  if (state === 'released') await client.dedupAbandon(key, token);
}

/** Ends the lease of a record, as if its owner had died. */
export async function endLease(db, key) {
  await db.call('DEDUP', key, 'RENEW', await fieldOf(db, key, 'token'), 1);
}

/** Returns a function that moves the clock of a client forward. While `proxy` is cut, each time limit passes at once. */
export function steer(client, proxy) {
  const timers = new Set();
  let skippedMs = 0;
  const now = () => performance.now() + skippedMs;
  const after = (delayMs, fire) => {
    const cancel = () => (clearTimeout(handle), timers.delete(timer));
    const timer = { at: now() + delayMs, fire: () => cancel() && fire() };
    const handle = setTimeout(timer.fire, Math.min(Math.max(delayMs, 1), 2 ** 31 - 1)).unref();
    timers.add(timer);
    return cancel;
  };
  const skip = (ms) => {
    skippedMs += ms;
    for (const timer of [...timers]) if (timer.at <= now()) timer.fire();
  };
  client.runner.clock = { now, after };
  const retry = client.connection.retry.bind(client.connection);
  client.connection.retry = (call, limitMs, ...rest) =>
    proxy?.isCut ? retry(call, 1, ...rest).finally(() => (skippedMs += limitMs)) : retry(call, limitMs, ...rest);
  return skip;
}

/** The time limit of the client's next command stands still until `proxy` is cut, and then passes. */
export function timeOutWhenCut(client, proxy) {
  const skip = steer(client);
  const retry = client.connection.retry;
  client.connection.retry = async (call, limitMs, ...rest) => {
    client.connection.retry = retry;
    for (;;) {
      try {
        return await retry(call, 500, ...rest);
      } catch (error) {
        if (error.name !== 'StoreUnavailableError') throw error;
        if (!proxy.isCut) continue;
        skip(limitMs);
        throw error;
      }
    }
  };
}

export function tempDir() {
  const dir = mkdtempSync(`${tmpdir()}/hapax-js-`);
  process.on('exit', () => rmSync(dir, { recursive: true, force: true, maxRetries: 5 }));
  return dir;
}

/** Repeats `check` until it neither throws nor returns false. */
export async function eventually(check) {
  for (const deadline = Date.now() + 60_000; ; await sleep(20)) {
    try {
      const got = await check();
      if (got === false) throw new Error(`still false: ${check}`);
      return got;
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

/** A promise with its `resolve`. */
export function gate() {
  const { promise, resolve } = Promise.withResolvers();
  return Object.assign(promise, { open: resolve });
}

/**
 * A port whose partner for a cluster is free too. Both are below those that the system hands out.
 * Other tests skip them, because their UDP ports stay bound.
 */
export async function freePort() {
  for (let left = 1000; ; left--) {
    const port = randomInt(10000, 19000);
    const marks = [];
    try {
      for (const one of [port, port + 10000]) {
        marks.push(dgram.createSocket('udp4').unref());
        await once(marks.at(-1).bind(one, host), 'listening');
        const server = net.createServer().listen(one, host);
        await once(server, 'listening');
        await once(server.close(), 'close');
      }
      return port;
    } catch (error) {
      for (const mark of marks) mark.close();
      if (left === 0) throw error;
    }
  }
}

/** Starts a program that ends with this process at the latest. `says` waits for its output. */
export function start(program, args, options = {}) {
  const child = spawn(program, args.map(String), { ...options, env: { ...process.env, ...options.env } });
  let output = '';
  let closed = false;
  child.on('close', () => (closed = true));
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  const kill = () => child.kill('SIGKILL');
  process.setMaxListeners(0).on('exit', kill);
  const says = async (pattern) => {
    await eventually(() => closed || pattern.test(output));
    if (!pattern.test(output)) throw new Error(`${program} has ended without ${pattern}:\n${output}`);
    return pattern.exec(output);
  };
  return { child, kill, says };
}

export async function startServer(...flags) {
  const port = await freePort();
  const server = start(`${bin}/server`, ['--port', port, '--bind', host, '--dir', tempDir(), ...flags]);
  await server.says(/Ready to accept/);
  const db = new Redis(port, host).on('error', () => {});
  return { port, db, url: `redis://${host}:${port}`, stop: () => (db.disconnect(), server.kill()) };
}

/** Returns the processor testdata/sandbox.mjs for a Worker, with this store. Older BullMQ takes .mjs only as a URL. */
export function sandboxWith(store) {
  process.env.SANDBOX_STORE = store.url;
  process.execArgv = []; // Node's test runner passes --inspect-publish-uid, which BullMQ would damage for its sandbox
  return new URL('testdata/sandbox.mjs', import.meta.url);
}

/** Each library at its default settings. It is closed after the test. */
export const libraries = {
  ioredis(t, port, options) {
    const redis = new Redis(port, host, options ?? {}).on('error', () => {});
    t.after(() => redis.disconnect());
    return redis;
  },
  async 'node-redis'(t, port, options) {
    const { createClient } = await import('redis'); // only here, because it takes most of a second to load
    const redis = await createClient({ url: `redis://${host}:${port}`, ...options })
      .on('error', () => {})
      .connect();
    t.after(() => redis.isOpen && redis.destroy());
    return redis;
  },
};

/**
 * A proxy to the server. `drop(word, 'request' | 'reply')` breaks the connection at the next command with this word.
 * `cut()` breaks all connections until `restore()`. `hang()` stops the open ones until `resume()`, and `hangNext` the next one.
 * `sent` has the commands of Hapax that have passed.
 */
export async function startProxy(t, port) {
  const sockets = new Set();
  const proxy = {
    sent: [],
    drop: (word, what, then) => new Promise((done) => (proxy.rule = { word, what, done: () => (then?.(), done()) })),
    cut: () => ((proxy.isCut = true), sockets.forEach((socket) => socket.destroy())),
    restore: () => (proxy.isCut = false),
    hang: () => sockets.forEach((socket) => socket.pause()),
    resume: () => sockets.forEach((socket) => socket.resume()),
    connections: () => sockets.size / 2,
  };
  const server = net.createServer((client) => {
    if (proxy.isCut) return client.destroy();
    const upstream = net.connect(port, host);
    const close = () => [client, upstream].forEach((socket) => (socket.destroy(), sockets.delete(socket)));
    for (const socket of [client, upstream]) sockets.add(socket.setNoDelay().on('error', close).on('close', close));
    let dropped;
    client.on('data', (data) => {
      const text = data.toString('latin1');
      proxy.sent.push(...(text.match(/(?<=\n)(CLAIM|ACCEPT|ABANDON|RENEW|BEGIN|COMPLETE|OWNS|RUN|INFO)(?=\r)/g) ?? []));
      if (proxy.rule && text.includes(`\r\n${proxy.rule.word}\r\n`)) [dropped, proxy.rule] = [proxy.rule, undefined];
      if (dropped?.what === 'request') return (close(), dropped.done());
      upstream.write(data);
    });
    if (proxy.hangNext) client.pause();
    proxy.hangNext = false;
    upstream.on('data', (data) => (dropped ? (close(), dropped.done()) : client.write(data)));
  });
  await once(server.listen(0, host), 'listening');
  t.after(() => (server.close(), proxy.cut()));
  return Object.assign(proxy, { port: server.address().port });
}

/** Sends a request on its own connection, and decodes nothing. The promise has `leave`. */
export function send(port, key, { path = '/pay', method = 'POST', body = '{"amount":5}', headers } = {}) {
  const all = { 'content-type': 'application/json', 'x-account': 'alice', 'idempotency-key': key, ...headers };
  const defined = Object.entries(all).filter(([, value]) => value !== undefined);
  const request = http.request({ host, port, path, method, agent: false, headers: Object.fromEntries(defined) });
  const response = once(request.on('error', () => {}).end(body), 'response').then(async ([res]) => {
    const bytes = Buffer.concat(await res.toArray());
    const text = bytes.toString();
    const problem =
      res.headers['content-type'] === 'application/problem+json' ? JSON.parse(text).type.split('#')[1] : undefined;
    return {
      status: res.statusCode,
      headers: res.headers,
      bytes,
      text,
      problem,
      replayed: res.headers['idempotency-replayed'] === 'true',
    };
  });
  return Object.assign(response, { leave: () => (response.catch(() => {}), request.destroy()) });
}

/** Waits for the answer that follows in-progress and 503. */
export const settled = (...args) =>
  eventually(async () => {
    const got = await send(...args);
    return !got.headers['retry-after'] && got;
  });
