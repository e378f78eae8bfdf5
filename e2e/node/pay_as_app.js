// Claims and accepts keys as the user app: node pay_as_app.js CLIENT MODE PORT KEY...
const [client, mode, port, ...keys] = process.argv.slice(2);
const socket = { host: '127.0.0.1', port: Number(port) };
const login = { username: 'app', password: 'secret' };
const name = 'mymaster';

// Each connects, and returns a function that sends a command whose first argument is the key.
const clients = {
  async ioredis() {
    const { Cluster, Redis } = require('ioredis');
    const redis = {
      standalone: () => new Redis({ ...socket, ...login }),
      sentinel: () => new Redis({ name, sentinels: [socket], sentinelUsername: 'app', sentinelPassword: 'secret', ...login }),
      cluster: () => new Cluster([socket], { redisOptions: login }),
    }[mode]();
    return (words) => redis.call(...words);
  },

  async 'node-redis'() {
    const { createClient, createCluster, createSentinel } = require('redis');
    const redis = await {
      standalone: () => createClient({ socket, ...login }),
      sentinel: () => createSentinel({ name, sentinelRootNodes: [socket], nodeClientOptions: login, sentinelClientOptions: login }),
      cluster: () => createCluster({ rootNodes: [{ socket }], defaults: login }),
    }[mode]().connect();
    return {
      standalone: (words) => redis.sendCommand(words),
      sentinel: (words) => redis.sendCommand(false, words),
      cluster: (words) => redis.sendCommand(words[1], false, words),
    }[mode];
  },

  async glide() {
    const { GlideClient, GlideClusterClient } = require('@valkey/valkey-glide');
    const glide = await (mode === 'cluster' ? GlideClusterClient : GlideClient).createClient({
      addresses: [socket],
      credentials: login,
      requestTimeout: 60000,
      advancedConfiguration: { connectionTimeout: 60000 },
    });
    return (words) => glide.customCommand(words);
  },
};

clients[client]().then(async (send) => {
  for (const key of keys) {
    const [, token] = await send(['DEDUP', key, 'CLAIM', '60000', 'HOLD']);
    await send(['DEDUP', key, 'ACCEPT', token]);
  }
  process.exit(0);
});
