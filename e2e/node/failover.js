// Clients that count while the leader of a cluster changes, or slots move: node failover.js KIND PORT...
// For each line on stdin it prints one line of JSON: what each client has done since its start, and its
// longest call since the last line.
const readline = require('node:readline');
const { Queue, QueueEvents, Worker } = require('bullmq');
const { Cluster, Redis } = require('ioredis');
const { createCluster, createSentinel } = require('redis');

const [kind, ...ports] = process.argv.slice(2);
const nodes = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));

const clients = {
  slots: {
    ioredis: () => new Cluster(nodes),
    'node-redis': () => createCluster({
      rootNodes: ports.map((port) => ({ url: `redis://127.0.0.1:${port}` })),
      topologyRefreshOnReconnectionAttemptStrategy: 500,
    }),
  },
  groups: {
    ioredis: () => new Cluster(nodes),
    'node-redis': () => createCluster({ rootNodes: ports.map((port) => ({ url: `redis://127.0.0.1:${port}` })) }),
    BullMQ: jobs,
  },
  sentinel: {
    ioredis: () => new Redis({
      sentinels: nodes,
      name: 'mymaster',
      retryStrategy: (times) => Math.min(10 * times, 500),
      reconnectOnError: (err) => (err.message.startsWith('READONLY') ? 2 : false), // 2: send the command again
    }),
    'node-redis': () => createSentinel({ name: 'mymaster', sentinelRootNodes: nodes }),
  },
};

const seen = {};

// jobs counts by a job for each step. Its worker and its events wait in blocking commands.
function jobs() {
  const connection = new Cluster(nodes);
  const queue = new Queue('{count}', { connection });
  const events = new QueueEvents('{count}', { connection });
  const worker = new Worker('{count}', (job) => connection.incr(job.name), { connection });
  for (const part of [queue, events, worker]) part.on('error', (err) => seen.BullMQ.Errors.push(String(err)));
  return {
    on() {},
    async incr(key) {
      await events.waitUntilReady();
      await (await queue.add(key, {})).waitUntilFinished(events);
    },
  };
}

async function count(name, client) {
  client.on('error', () => {}); // of a connection; a failed command has its own
  if (client.connect && name === 'node-redis') await client.connect();
  for (const me = seen[name]; ; await new Promise((resolve) => setTimeout(resolve, 10))) {
    const began = Date.now();
    try {
      await client.incr(name);
      me.Done++;
    } catch (err) {
      me.Errors.push(String(err));
    }
    me.LongestMilli = Math.max(me.LongestMilli, Date.now() - began);
  }
}

for (const [name, connect] of Object.entries(clients[kind])) {
  seen[name] = { Done: 0, Errors: [], LongestMilli: 0 };
  count(name, connect()).catch((err) => {
    console.error(name, err);
    process.exit(1);
  });
}
const lines = readline.createInterface({ input: process.stdin });
lines.on('line', () => {
  console.log(JSON.stringify(seen));
  for (const name in seen) seen[name].LongestMilli = 0;
});
lines.on('close', () => process.exit(0));
