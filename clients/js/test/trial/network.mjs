// The network between the workers of a trial and their store.
import { once } from 'node:events';
import net from 'node:net';
import { host } from '../kit.mjs';

/** It can be cut, and remembers what each connection has sent. */
export async function startNetwork(storePort) {
  const connections = [];
  let outages = 0;
  const server = net.createServer((client) => {
    if (outages > 0) return client.destroy();
    const store = net.connect(storePort, host);
    const connection = { client, store, sent: '' };
    connections.push(connection);
    for (const socket of [client, store]) socket.setNoDelay().on('error', () => {});
    client.on('data', (data) => ((connection.sent += data.toString('latin1')), store.write(data)));
    store.on('data', (data) => client.write(data));
    // The store closes its side only when it has run all commands.
    client.on('close', () => store.end());
    store.on('close', () => client.destroy());
  });
  await once(server.listen(0, host), 'listening');
  const cut = () => (outages++, connections.forEach(({ client }) => client.destroy()));
  const of = (owner) => connections.filter(({ sent }) => sent.includes(owner));
  return {
    port: server.address().port,
    cutFor: (ms) => (cut(), setTimeout(() => outages--, ms).unref()),
    isSilent: (owner) => of(owner).every(({ store }) => store.closed),
    hasSent: (owner, text) => of(owner).some(({ sent }) => sent.includes(text)),
    close: () => (cut(), server.close()),
  };
}
