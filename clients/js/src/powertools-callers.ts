// Powertools makes a key of `keyPrefix` and the event, and never shows the function to a layer. So two functions with
// one prefix get each other's values. A layer can only see where a call comes from, which is enough for a warning.
import { readFileSync } from 'node:fs';
import { warn } from './options.js';

export interface Caller {
  /** Where the program has called the function. A bundler or another runtime may hide it. */
  file: string;
  line: number;
  column: number;
  config: object;
  /** The decorator and Middy make a new config for each call unless they are given one. Only a kept one shows a function. */
  keepsConfig: boolean;
  /** Only the middleware for Middy configures a layer outside the constructor of IdempotencyHandler. */
  isMiddy: boolean;
}

const maxRememberedKeys = 1000;

/** The callers that have recently run a function in this process. */
const owners = new Map<string, Caller>();
const usedConfigs = new WeakSet<object>();
const warnedPrefixes = new Set<string>();
const namesByPlace = new Map<string, string>();

/** `configure` is the method of the layer that Powertools is calling now. */
export function callerOf(configure: (...args: never[]) => void, config: object): Caller {
  // The second frame is the wrapper of makeIdempotent, and the decorator adds `descriptor.value`.
  const [first, , third, fourth] = framesBelow(configure);
  const frame = third?.getFunctionName()?.endsWith('.value') ? fourth : third;
  return {
    file: frame?.getFileName() ?? '',
    line: frame?.getLineNumber() ?? 0,
    column: frame?.getColumnNumber() ?? 0,
    config,
    keepsConfig: usedConfigs.has(config),
    isMiddy: first?.isConstructor() === false,
  };
}

/** The frames are not formatted, because with source maps that can take a second. */
function framesBelow(method: (...args: never[]) => void): NodeJS.CallSite[] {
  const [format, limit]: unknown[] = [Reflect.get(Error, 'prepareStackTrace'), Error.stackTraceLimit];
  const trace: { stack?: unknown } = {};
  Reflect.set(Error, 'prepareStackTrace', (_: Error, frames: NodeJS.CallSite[]) => frames);
  Reflect.set(Error, 'stackTraceLimit', 4);
  try {
    Error.captureStackTrace(trace, method);
    return Array.isArray(trace.stack) ? (trace.stack as NodeJS.CallSite[]) : [];
  } finally {
    Reflect.set(Error, 'prepareStackTrace', format);
    Reflect.set(Error, 'stackTraceLimit', limit);
  }
}

const placeOf = ({ file, line, column }: Caller) => `${file}:${line}:${column}`;

/** Returns what the source calls, such as `wallet.refund`, so that one function may be called in two places. */
function nameOf(caller: Caller): string {
  const [{ file, line, column }, place] = [caller, placeOf(caller)];
  if (!namesByPlace.has(place)) {
    let text = '';
    try {
      text = readFileSync(file.startsWith('file:') ? new URL(file) : file, 'utf8').split('\n')[line - 1] ?? '';
    } catch {
      // Without the source, each place counts as a function.
    }
    const owner = /[\w$#.]*$/.exec(text.slice(Math.max(0, column - 100), column - 1))?.[0] ?? '';
    const name = /^[\w$#]+(?=\()/.exec(text.slice(column - 1))?.[0];
    namesByPlace.set(place, name ? owner + name : place);
  }
  return namesByPlace.get(place) ?? place;
}

export function noteOwner(key: string, caller: Caller): void {
  usedConfigs.add(caller.config);
  if (owners.size >= maxRememberedKeys) owners.clear();
  owners.set(key, caller);
}

/** For a call that has found a record. It warns once for each prefix. */
export function compareWithOwner(key: string, caller: Caller): void {
  usedConfigs.add(caller.config);
  const [owner, prefix] = [owners.get(key), key.slice(0, key.lastIndexOf('#'))];
  if (!owner || warnedPrefixes.has(prefix)) return;
  const hasOtherName = placeOf(owner) !== placeOf(caller) && nameOf(owner) !== nameOf(caller);
  if (!hasOtherName && (owner.config === caller.config || !caller.keepsConfig)) return;
  warnedPrefixes.add(prefix);
  const other = hasOtherName ? nameOf(owner) : 'a function with another IdempotencyConfig';
  warn(
    `The call of ${nameOf(caller)} at ${placeOf(caller)} gets the value of ${other}, because Powertools gives both the key ${key}. ` +
      'Give each function its own persistence layer and keyPrefix',
  );
}
