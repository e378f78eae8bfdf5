import type { AnyClient } from './client.js';
import { Guard } from './http/guard.js';
import { placementOf } from './http/hono-routes.js';
import { hasOtherReader, keepBothWays } from './http/hono-stream.js';
import type { HttpOptions } from './http/options.js';
import { ConsumedBody } from './http/problem.js';
import { describe, learnCors, readBody, serve, toHeaderMap, whole } from './http/web.js';
import type { HeaderMap } from './stored.js';

/** What the middleware uses of Hono's Context, whose own type differs between ES modules and CommonJS. */
export interface HonoContext {
  req: { raw: Request; header(name: string): string | undefined; arrayBuffer(): Promise<ArrayBuffer> };
  get res(): Response;
  set res(response: Response | undefined);
  env?: unknown;
  error: Error | undefined;
  finalized: boolean;
}

/**
 * Middleware for Hono. Put it after authentication, compression and CORS. Mounting an application hides a part of the
 * path, so outside Node's server, return that part from `route`.
 *
 * @example
 * app.use(idempotency(client, { scope: (c: Context) => c.get('userId') }));
 */
export function idempotency<C extends HonoContext = HonoContext>(client: AnyClient, options: HttpOptions<C>) {
  const guard = new Guard(client, options);
  return async (c: C, next: () => Promise<void>): Promise<void> => {
    const request = c.req.raw;
    const placement = placementOf(c);
    const described = describe(request, placement);
    if (!guard.protects(described) || guard.passesAtOnce(described, hasOtherReader(request))) {
      await next();
      return learnCors(guard, request, c.finalized ? c.res : undefined);
    }
    // Hono remembers a body that earlier middleware has read through c.req.
    const remembered = () =>
      c.req
        .arrayBuffer()
        .then((bytes) => whole(request, Buffer.from(bytes)))
        .catch(() => Promise.reject(new ConsumedBody()));
    const response = await serve(guard, {
      context: c,
      request,
      placement,
      sentTarget: (c.env as { incoming?: { url?: string } } | undefined)?.incoming?.url, // app.mount() cuts the path
      outer: outerHeaders(c),
      body: async (maxBytes) => {
        if (guard.mayPass(described)) await keepBothWays(request, maxBytes);
        return request.bodyUsed ? remembered() : readBody(request, maxBytes);
      },
      handle: async () => {
        await next();
        if (!c.finalized) throw new Error('The handler has returned no Response');
        return { response: c.res, error: c.error };
      },
    });
    c.res = undefined; // or Hono would copy the headers of the old response to the new one
    c.res = response;
  };
}

/**
 * Reading `c.res` makes a response, and then Hono copies that of the handler to merge the two. With version 1 of its
 * server for Node, the copy lacks headers that were added after `new Response`. So an empty response is removed again.
 */
function outerHeaders(c: HonoContext): HeaderMap {
  const headers = toHeaderMap(c.res.headers);
  if (headers.size === 0 && !c.finalized) Object.assign(c, { res: undefined, finalized: false });
  return headers;
}
