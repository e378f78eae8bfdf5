// An inner interceptor of NestJS can turn the failure of a handler into an HttpException, and no hook runs between the two.
// NestJS calls a handler through its `apply`, so this gives the handler one of its own. Only watched requests notice it.
import { AsyncLocalStorage } from 'node:async_hooks';
import { types } from 'node:util';
import { isObservable, tap } from 'rxjs';

/** Undefined after a success. */
export type Ending = { error: unknown } | undefined;

type Listener = (ending: Ending) => void;
type Handler = (...args: unknown[]) => unknown;

const watched = new AsyncLocalStorage<{ handler: object; ended: Listener }>();

/** Runs `start`, and calls `ended` when `handler` has ended in it. */
export function watchHandler<T>(handler: object, ended: Listener, start: () => T): T {
  if (!Object.hasOwn(handler, 'apply')) Reflect.defineProperty(handler, 'apply', { value: apply });
  const outer = watched.getStore();
  const both: Listener = (ending) => [ended, outer?.ended].forEach((listener) => listener?.(ending));
  return watched.run({ handler, ended: outer?.handler === handler ? both : ended }, start);
}

function apply(this: Handler, instance: unknown, args: unknown[] = []): unknown {
  const call = () => Reflect.apply(this, instance, args);
  const { handler, ended } = watched.getStore() ?? {};
  if (handler !== this || !ended) return call();
  const fail = (error: unknown) => {
    ended({ error });
    throw error;
  };
  const observe = (result: unknown): unknown => {
    if (types.isPromise(result)) return result.then(observe, fail);
    if (isObservable(result))
      return result.pipe(tap({ next: () => ended(undefined), error: (error: unknown) => ended({ error }) }));
    ended(undefined);
    return result;
  };
  try {
    return observe(call());
  } catch (error) {
    return fail(error);
  }
}
