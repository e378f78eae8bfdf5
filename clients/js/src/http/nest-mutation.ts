// The global interceptor of NestJS is also called for the resolvers of GraphQL, which it cannot protect: one response
// can have the results of several mutations. This warns of a mutation that gets a key, and that nothing else protects.
import type { CallHandler, ExecutionContext } from '@nestjs/common';
import { type Observable, tap } from 'rxjs';
import { onBegin } from '../current.js';
import { warnOnce } from '../options.js';
import { operationOf } from './guard.js';

/** Only Fastify has `raw`. */
interface ServerRequest {
  headers?: Record<string, unknown>;
  raw?: object;
}

type ResolverArguments = [
  parent?: unknown,
  args?: unknown,
  context?: { req?: ServerRequest },
  info?: { operation?: { operation: string }; path?: { prev?: object } },
];

/** The handlers that have caused the warning, or have begun an operation of their own. */
const known = new WeakSet<object>();

/** Runs a resolver. `header` is the name of the header with the key. */
export function watchMutation(context: ExecutionContext, next: CallHandler, header: string): Observable<unknown> {
  const handler = context.getHandler();
  if (known.has(handler) || !hasUnusedKey(context.getArgs<ResolverArguments>(), header)) return next.handle();
  const warn = () => {
    if (known.has(handler)) return;
    known.add(handler);
    warnOnce(
      `The mutation ${context.getClass().name}.${handler.name} has a key in ${header}, but runs unprotected, because ` +
        'IdempotencyInterceptor is only for HTTP routes. Use client.run. If it is safe to repeat, add SkipIdempotency',
    );
  };
  const noteOperation = () => void known.add(handler);
  // A resolver that fails may not have reached its client.run, so only a result counts.
  return onBegin.run(noteOperation, () => next.handle()).pipe(tap(warn));
}

/** Reports whether this is a mutation with a key, which neither a gateway nor a middleware has claimed. */
function hasUnusedKey([, , context, info]: ResolverArguments, header: string): boolean {
  const request = context?.req;
  if (info?.operation?.operation !== 'mutation' || info.path?.prev || !request?.headers?.[header.toLowerCase()])
    return false;
  return !request.headers['hapax-operation-id'] && !operationOf(request) && !operationOf(request.raw ?? request);
}
