// Services in Go, Python and Node, and the gateway, on one store.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { after, describe, test } from 'node:test';
import { Client } from '@hapaxkv/client';
import { idempotency } from '@hapaxkv/client/express';
import express from 'express';
import {
  bin,
  eventually,
  exec,
  freePort,
  forInstalledIoredis,
  host,
  libraries,
  newKey,
  patient,
  root,
  send,
  start,
  startServer,
} from './kit.mjs';

const python = execFileSync(`${root}clients/python/check.sh`, ['which'], { encoding: 'utf8' }).trim();
const env = { ...process.env, PYTHONPATH: `${root}clients/python/src`, PYTHONDONTWRITEBYTECODE: '1' };
const modes = ['hold', 'lease', 'strict'];

const server = await startServer();
after(server.stop);

async function portOf(t, program) {
  t.after(program.kill);
  return Number((await program.says(/listening on (\d+)\n/))[1]);
}

async function listen(t, app) {
  const listener = await new Promise((resolve) => {
    const l = app.listen(0, host, () => resolve(l));
  });
  t.after(() => listener.close().closeAllConnections());
  return listener.address().port;
}

const payAs = (name) => (req, res) =>
  res
    .status(201)
    .location(`/from/${name}`)
    .send(Buffer.from(`\xff${newKey()}`, 'latin1'));

async function gateway(t, upstream, mode) {
  const port = await freePort();
  t.after(
    start(`${bin}/hapax`, [
      'gateway',
      '--store',
      server.url,
      '--service',
      mode,
      '--listen',
      `${host}:${port}`,
      '--mode',
      mode,
      '--upstream',
      `http://${host}:${upstream}`,
      '--scope',
      'header:X-Account',
      '--prefix',
      'httpidem:',
    ]).kill,
  );
  await eventually(async () => (await send(port, newKey())).status === 201);
  return port;
}

describe('languages', { concurrency: true }, () => {
  test("Go, Python, Node and the gateway replay each other's requests", async (t) => {
    const client = new Client(libraries.ioredis(t, server.port), patient);
    const fingerprintHeaders = ['X-Http-Method-Override', 'X-Http-Method', 'X-Method-Override'];
    const app = express().use(express.json());
    for (const mode of modes)
      app.use(
        `/${mode}`,
        idempotency(client, { scope: (req) => req.get('x-account'), mode, fingerprintHeaders }),
        payAs('Node'),
      );
    const upstream = await listen(t, express().use(payAs('gateway')));
    const [Go, Python, Node, ...gateways] = await Promise.all([
      portOf(t, start(`${bin}/service`, [`${host}:${server.port}`])),
      portOf(t, start(python, ['test/testdata/service.py', server.url], { env })),
      listen(t, app),
      ...modes.map((mode) => gateway(t, upstream, mode)),
    ]);

    const essence = ({ status, bytes, headers }) => [status, bytes, headers['content-type'], headers.location];
    for (const [i, mode] of modes.entries()) {
      const ports = { Go, Python, Node, gateway: gateways[i] };
      for (const [owner, port] of Object.entries(ports)) {
        const key = newKey();
        const first = await send(port, key, { path: `/${mode}/Zo%C3%AB?a=1&b=x+y`, body: '{"to":"Zoë","amount":1.5}' });
        assert.deepEqual([first.status, first.headers.location], [201, `/from/${owner}`], first.text);
        for (const [other, port] of Object.entries(ports)) {
          const path = `/${mode}/Zo%C3%AB?b=x%20y&a=1`;
          const again = await send(port, key, { path, body: '{ "amount": 1.50, "to": "Zo\\u00eb" }' });
          assert.deepEqual(
            [...essence(again), again.replayed],
            [...essence(first), true],
            `${mode}: ${other} after ${owner}: ${again.text}`,
          );
          assert.equal((await send(port, key, { path, body: '{"to":"Zoë","amount":2}' })).problem, 'key-reused');
        }
      }
    }
  });

  test('an id of 19 digits from Python keeps its digits', async (t) => {
    const program = `import hapax, redis
hapax.Client(redis.Redis.from_url("${server.url}"), timeout=60).run("long", lambda op: {"id": 1234567890123456789})`;
    await exec(python, ['-c', program], { env });
    const { value } = await new Client(libraries.ioredis(t, server.port), patient).run('long', assert.fail);
    assert.deepEqual(value, { id: 1234567890123456789n });
  });

  test('the command in KeyReusedError shows the operation', async (t) => {
    const client = new Client(libraries.ioredis(t, server.port), { ...patient, prefix: 'shop:' });
    await client.run('order 7', () => 'the receipt', { fingerprint: 5 });
    const { message } = await client.run('order 7', assert.fail, { fingerprint: 6 }).catch((error) => error);
    const [, command] = /exists.*A deploy can.*: (hapax ops .*)/.exec(message);
    const { stdout } = await exec('sh', ['-c', `./${command} --store ${server.url}`], { cwd: bin });
    assert.match(stdout, /the receipt/);
  });

  test("the examples in the manual, and Client.Run of Go, replay each other's functions", async (t) => {
    const block = (page, language) =>
      new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 's').exec(readFileSync(root + page, 'utf8'))[1];
    // Each program runs as it is on its page, and must end by itself.
    const inJS = async (page) => {
      const program = forInstalledIoredis(block(page, 'js')).replace('new Redis()', `new Redis('${server.url}')`);
      return (await exec(process.execPath, ['--input-type=module', '-e', program])).stdout;
    };
    const inPython = async (page) => {
      const program = block(page, 'python').replace('redis.Redis()', `redis.Redis.from_url("${server.url}")`);
      return (await exec(python, ['-c', program], { env })).stdout;
    };
    const goPort = await portOf(t, start(`${bin}/service`, [`${host}:${server.port}`]));
    const inGo = async () => JSON.parse((await send(goPort, undefined, { path: '/run/order:7' })).text);

    for (const [first, second] of [
      [inPython, inJS],
      [inJS, inPython],
    ]) {
      assert.equal(await first('docs/start/use-a-library.md'), 'charging order:7\nreceipt-42\n');
      assert.equal(await second('docs/start/use-a-library.md'), 'receipt-42\n');
      assert.deepEqual(await inGo(), ['receipt-42', true]);
      await server.db.call('DELEX', 'hapax:order:7');
    }
    assert.deepEqual(await inGo(), [['go', 'order:7', 5], false]);
    assert.equal(await inJS('clients/js/README.md'), "[ 'go', 'order:7', 5 ] true\n");
    assert.equal(await inPython('clients/python/README.md'), "['go', 'order:7', 5] True\n");
  });
});
