// A service that appends each payment to the file effects, and then waits while the file hold exists.
// Its argument is its address. SIGTERM stops it gracefully.
const fs = require('node:fs');
const http = require('node:http');
const { text } = require('node:stream/consumers');
const { setTimeout: sleep } = require('node:timers/promises');

const server = http.createServer(async (req, res) => {
  if (req.method !== 'POST') return res.writeHead(404).end();
  fs.appendFileSync('effects', `${req.headers['idempotency-key']}\n`);
  const body = await text(req);
  if (fs.existsSync('hold')) {
    console.log('holding');
    while (fs.existsSync('hold')) await sleep(5);
  }
  // Node would go on to serve a connection that was busy at the stop, for as long as its client uses it.
  if (!server.listening) res.setHeader('Connection', 'close');
  res.end(body);
});
const [host, port] = process.argv[2].split(':');
server.listen(Number(port), host);
process.on('SIGTERM', () => {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200); // a busy event loop, so that requests wait unread
  server.close();
  console.log('stopping');
});
