// The Node side of LanguagesTest: peer.mjs PORT KEY... runs each key in the mode with which it begins.
import { Client } from '@hapaxkv/client';
import { Redis } from 'ioredis';

const id = 1234567890123456789n;
const [port, ...keys] = process.argv.slice(2);
const redis = new Redis(Number(port), '127.0.0.1');
const client = new Client(redis, { storeTimeoutMs: 60_000 });
for (const key of keys) {
  const options = { mode: key.split(':')[0], fingerprint: { to: 'Zoë', amount: 1.5, id } };
  const { value } = await client.run(key, () => ['node', id], options);
  console.log(value.join(' '));
}
redis.disconnect();
