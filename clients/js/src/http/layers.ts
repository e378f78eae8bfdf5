// Express shows an error only to later middleware, and has no hook for it. So this wraps the two methods of its router
// through which every error passes, as tracing libraries do. Only requests that are watched notice the change.
import { isNewFailure } from '../thrown.js';
import type { Placement } from './methods.js';

type Next = (error?: unknown) => void;
type Watched = { [listeners]?: ((error: unknown) => void)[] };
type Handle = (req: Watched, res: unknown, next: Next) => unknown;
type HandleError = (error: unknown, ...rest: Parameters<Handle>) => unknown;

interface Router {
  stack?: object[];
}

/** Express 4 has `_router`, and throws if `router` is read. */
interface App {
  _router?: Router;
  router?: Router;
  lazyrouter?: unknown;
}

const listeners = Symbol('hapax errors');
const wrapped = new WeakSet<object>();

/** Calls `listener` when a later handler of this request throws, rejects, or passes an error to `next`. */
export function watchErrors(req: { app?: unknown }, listener: (error: unknown) => void): void {
  const app = req.app as App | undefined;
  const layer = (app?.lazyrouter ? app._router : app?.router)?.stack?.[0];
  if (layer) wrap(Object.getPrototypeOf(layer) as Record<string, unknown>);
  ((req as Watched)[listeners] ??= []).push(listener);
}

function wrap(prototype: Record<string, unknown>): void {
  const [name, errorName] = prototype.handleRequest
    ? ['handleRequest', 'handleError']
    : ['handle_request', 'handle_error'];
  const [handle, handleError] = [
    prototype[name] as Handle | undefined,
    prototype[errorName] as HandleError | undefined,
  ];
  if (!handle || !handleError || wrapped.has(prototype)) return;
  wrapped.add(prototype);
  const onRequest: Handle = function (this: unknown, req, res, next) {
    return handle.call(this, req, res, req[listeners] ? watched(req, next, () => true) : next);
  };
  const onError: HandleError = function (this: unknown, handled, req, res, next) {
    const counts = (error: unknown) => isNewFailure(error, handled);
    return handleError.call(this, handled, req, res, req[listeners] ? watched(req, next, counts) : next);
  };
  Object.assign(prototype, { [name]: onRequest, [errorName]: onError });
}

function watched(req: Watched, next: Next, counts: (error: unknown) => boolean): Next {
  return (error) => {
    if (error && counts(error)) for (const listener of req[listeners] ?? []) listener(error);
    next(error);
  };
}

interface Route {
  path?: unknown;
  stack?: { method?: string; handle?: unknown }[];
}

/** Returns where `middleware` is, if it is on a route of the request's method. `app.all` puts it on every method. */
export function placementOf(req: { method: string; route?: Route }, middleware: unknown): Placement | undefined {
  const isOn = (method: string) =>
    req.route?.stack?.some((layer) => layer.handle === middleware && layer.method === method);
  return isOn(req.method.toLowerCase()) && !isOn('trace') ? { name: String(req.route?.path) } : undefined;
}
