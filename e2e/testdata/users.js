// Runs an operation in each mode as the user app. Arguments: the scheme of the store's URL, and its port.
const { Cluster, Redis } = require('ioredis');
const { createClient, createCluster, createSentinel } = require('redis');
const hapax = require('./hapax.js');

const socket = { host: '127.0.0.1', port: Number(process.argv[3]) };
const login = { username: 'app', password: 'secret' };
const name = 'mymaster';
const connect = {
  redis: () => [new Redis({ ...socket, ...login }), createClient({ socket, ...login }).connect()],
  'redis+sentinel': () => [
    new Redis({ name, sentinels: [socket], sentinelUsername: 'app', sentinelPassword: 'secret', ...login }),
    createSentinel({
      name,
      sentinelRootNodes: [socket],
      nodeClientOptions: login,
      sentinelClientOptions: login,
    }).connect(),
  ],
  'redis+cluster': () => [
    new Cluster([socket], { redisOptions: login }),
    createCluster({ rootNodes: [{ socket }], defaults: login }).connect(),
  ],
};

Promise.all(connect[process.argv[2]]()).then(async (drivers) => {
  for (const driver of drivers) {
    for (const mode of ['hold', 'lease', 'strict']) {
      await new hapax.Client(driver).run(`node-${mode}`, () => 'ran', { mode, storeTimeoutMs: 60_000 });
    }
  }
  process.exit(0);
});
