// Sends each request twice to a Hono application, and prints how often each handler has run.
// With the argument "hidden", a request of Hono 4 lacks matchedRoutes, as one of Hono 5 does.
import { idempotency } from '@hapaxkv/client/hono';
import { MemoryStore } from '@hapaxkv/client/testing';
import { Hono } from 'hono';

// With a function for the key, only middleware on its own route protects PUT and DELETE.
const protect = idempotency(new MemoryStore().client({ leaseMs: 3_600_000 }), {
  scope: 'shared',
  key: (c) => c.req.header('idempotency-key'),
});
const runs = {};

function count(c) {
  const name = `${c.req.method} ${c.req.path}`;
  runs[name] = (runs[name] ?? 0) + 1;
  return c.text('done');
}

const app = new Hono()
  .use((c, next) => {
    if (process.argv[2] === 'hidden') delete Object.getPrototypeOf(c.req).matchedRoutes;
    return next();
  })
  .put('/route/:id', protect, count)
  .delete('/route/:id', protect, count)
  .route('/child', new Hono().put('/:id', protect, count))
  .use('/all/*', protect)
  .put('/all/:id', count);

async function main() {
  for (const request of ['PUT /route/1', 'DELETE /route/1', 'PUT /child/1', 'PUT /all/1']) {
    const [method, path] = request.split(' ');
    const init = { method, headers: { 'idempotency-key': request.replace(' ', '') } };
    for (let i = 0; i < 2; i++) await app.request(path, init);
  }
  console.log(JSON.stringify(runs));
}

void main(); // a bundle for CommonJS cannot await here
