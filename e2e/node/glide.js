// valkey-glide against a server: node glide.js PORT pubsub|caching|monitor|scan. Exits non-zero when
// something is not what it should be.
const assert = require('node:assert/strict');
const { ClientSideCache, GlideClient, GlideClientConfiguration, GlideClusterClient, ClusterScanCursor, GlideMonitorClient } = require('@valkey/valkey-glide');
const eventually = require('./eventually');

const options = {
  addresses: [{ host: '127.0.0.1', port: Number(process.argv[2]) }],
  requestTimeout: 60000,
  advancedConfiguration: { connectionTimeout: 60000 },
};
const { Exact, Pattern } = GlideClientConfiguration.PubSubChannelModes;

const parts = {
  // PORT is of the group with the upper half of the slots. It gives some to the group whose id is the next argument,
  // when the scan of that group has passed them.
  async scan() {
    const client = await GlideClusterClient.createClient(options);
    const keys = Array.from({ length: 500 }, (_, i) => `key${i}`);
    await Promise.all(keys.map((key) => client.set(key, '1')));
    const route = { type: 'routeByAddress', ...options.addresses[0] };
    const move = (first, last) => client.customCommand(['CLUSTER', 'MOVESLOTS', first, last, process.argv[4]], { route });
    await move('12000', '16383');
    const found = new Set();
    let moved = false;
    for (let cursor = new ClusterScanCursor(), some; !cursor.isFinished(); ) {
      [cursor, some] = await client.scan(cursor, { count: 10 });
      some.forEach((key) => found.add(key));
      if (!moved && found.size > 300) {
        await move('8192', '11000');
        moved = true;
      }
    }
    assert.equal(found.size, keys.length);
    client.close();
  },

  // glide uses RESP3: messages are pushes between the replies of one connection.
  async pubsub() {
    const heard = [];
    const client = await GlideClient.createClient({ ...options, pubsubSubscriptions: {
      channelsAndPatterns: { [Exact]: new Set(['news']), [Pattern]: new Set(['order:*']) },
      callback: ({ channel, pattern, message }) => heard.push([channel, pattern ?? null, message]),
    } });
    assert.equal(await client.set('a', '1'), 'OK');
    assert.equal(await client.publish('first', 'news'), 1);
    assert.equal(await client.get('a'), '1');
    assert.equal(await client.publish('paid', 'order:42'), 1);
    assert.equal(await client.publish('nobody hears this', 'orders'), 0);
    assert.equal(await client.publish('last', 'news'), 1);
    await eventually('three messages', () => heard.length === 3);
    assert.deepEqual(heard, [['news', null, 'first'], ['order:42', 'order:*', 'paid'], ['news', null, 'last']]);
    client.close();
  },

  // The server announces every changed key (CLIENT TRACKING ON BCAST).
  async caching() {
    const clientSideCache = new ClientSideCache({ maxCacheKb: 64, entryTtlMs: 0, enableMetrics: true, serverAssisted: true });
    const reader = await GlideClient.createClient({ ...options, clientSideCache });
    const writer = await GlideClient.createClient(options);
    await writer.set('price', '1');
    for (let i = 0; i < 3; i++) assert.equal(await reader.get('price'), '1');
    assert.ok((await reader.getCacheHitRate()) > 0);
    await writer.set('price', '2');
    await eventually('invalidated', async () => (await reader.get('price')) === '2');
    reader.close();
    writer.close();
  },

  async monitor() {
    const monitor = await GlideMonitorClient.create(options);
    const client = await GlideClient.createClient(options);
    await client.set('a', 'two words, "quoted"');
    let line;
    do line = await monitor.getNextMessage(); while (line.command !== 'SET');
    assert.deepEqual([line.db, line.args], [0, ['a', 'two words, "quoted"']]);
    await monitor.close();
    client.close();
  },
};

parts[process.argv[3]]().then(() => process.exit(0), (err) => {
  console.error(err);
  process.exit(1);
});
