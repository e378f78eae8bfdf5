// The one text that stands for a value in a fingerprint: docs/internals/format/operation.md.
import { types } from 'node:util';
import { JsonWriter } from './json-writer.js';
import { warnOnce } from './options.js';

/**
 * Writes a value as RFC 8785 does, and refuses what that would lose. A Date is its text, and a property that is undefined
 * is absent, so that a retry has the same fingerprint after its arguments have been through JSON.
 */
export function canonical(value: unknown): Buffer {
  const writer = new CanonicalWriter();
  writer.value(value, 0);
  return writer.end();
}

/** More would slow down a value whose objects all differ. */
const maxOrdersAtDepth = 8;

class CanonicalWriter extends JsonWriter {
  /** The latest names at each depth. The objects of a list mostly have the same ones, which are then sorted once. */
  readonly #orders: { names: string[]; sorted: string[] }[][] = [];

  value(value: unknown, depth: number): void {
    if (depth > 128) throw new TypeError('A fingerprint must not contain itself, or be nested deeper than 128');
    if (typeof value === 'string') return this.string(value);
    if (typeof value === 'number' && Number.isFinite(value)) return this.number(value);
    if (typeof value === 'boolean') return this.word(value ? 'true' : 'false');
    if (value === null) return this.word('null');
    if (typeof value === 'bigint') return this.word(integerForm(value));
    if (Array.isArray(value)) return this.#array(value, depth);
    if (isDate(value)) return this.string(value.toISOString());
    if (isPlain(value)) return this.#object(value, depth);
    const kind = typeof value === 'object' ? value.constructor?.name : typeof value === 'number' ? value : typeof value;
    throw new TypeError(
      `A fingerprint must be bytes, or JSON with bigints and valid Dates, also with a serializer. But it has ${kind}`,
    );
  }

  #array(items: unknown[], depth: number): void {
    // Only warn: earlier releases accepted such an array, so their records have this fingerprint.
    // Object.keys would make a string of each index.
    if (Object.values(items).length > items.length)
      warnOnce('A fingerprint has an array with named properties, which do not count. Put them into an object');
    let count = 0;
    this.mark('[');
    for (const item of items) {
      if (count++ > 0) this.mark(',');
      this.value(item, depth + 1);
    }
    this.mark(']');
  }

  #object(object: Record<string, unknown>, depth: number): void {
    let count = 0;
    this.mark('{');
    for (const name of this.#sorted(Object.keys(object), depth)) {
      const item = object[name];
      if (item === undefined) continue;
      if (count++ > 0) this.mark(',');
      this.string(name);
      this.mark(':');
      this.value(item, depth + 1);
    }
    this.mark('}');
  }

  #sorted(names: string[], depth: number): string[] {
    const latest = (this.#orders[depth] ??= []);
    for (const order of latest)
      if (order.names.length === names.length && order.names.every((name, i) => name === names[i])) return order.sorted;
    const sorted = names.toSorted();
    if (latest.push({ names, sorted }) > maxOrdersAtDepth) latest.shift();
    return sorted;
  }
}

/** Whether this is a valid, plain Date. A subclass with its own fields, such as a time zone, would lose them. */
export const isDate = (value: unknown): value is Date =>
  types.isDate(value) && !Number.isNaN(value.getTime()) && Object.keys(value).length === 0;

/** Returns the canonical form of a bigint: that of the number that equals it, and never that of another number. */
function integerForm(value: bigint): string {
  const nearest = Number(value);
  if (Number.isFinite(nearest) && BigInt(nearest) === value) return String(nearest);
  // 2 ** 63 is written 9223372036854776000, although it ends with 5808.
  return String(nearest) === String(value) ? `${value}n` : String(value);
}

/**
 * Returns the canonical form of a parsed body. Valid JSON has none if it has a lone surrogate, a number such as 1e999,
 * or deep nesting. Then this lists its values level by level, in a text that is never JSON.
 */
export function parsedForm(body: unknown): Buffer {
  try {
    return canonical(body);
  } catch (error) {
    const [values, seen, words] = [[body], new Set<unknown>(), ['parsed']];
    for (const value of values) {
      if (value === null || ['string', 'number', 'boolean'].includes(typeof value)) {
        words.push(typeof value === 'string' ? JSON.stringify(value) : `${value as number | boolean | null}`);
        continue;
      }
      if (seen.has(value) || !(Array.isArray(value) || isPlain(value))) throw error;
      seen.add(value);
      const names = Array.isArray(value) ? undefined : Object.keys(value).sort();
      words.push(names ? `{${JSON.stringify(names)}}` : `[${(value as unknown[]).length}]`);
      for (const item of names?.map((name) => (value as Record<string, unknown>)[name]) ?? (value as unknown[]))
        values.push(item);
    }
    return Buffer.from(words.join());
  }
}

/**
 * Whether this is a plain object. The test allows for another realm's Object.prototype, as in Jest, and for the empty
 * prototype of Fastify's forms and queries.
 */
function isPlain(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null || Object.getOwnPropertySymbols(value).length > 0) return false;
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype === null || prototype === Object.prototype) return true;
  return (
    Object.getPrototypeOf(prototype) === null &&
    (Object.hasOwn(prototype, 'isPrototypeOf') || Reflect.ownKeys(prototype).length === 0)
  );
}
