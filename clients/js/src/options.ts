// Checks of what users pass, so that a mistake fails before anything runs.
import { inspect, types } from 'node:util';

/** The messages of `warnOnce`. Tests clear them. */
export const warned = new Set<string>();

export const warn = (message: string): void => process.emitWarning(message, 'HapaxWarning');

/** Gives a warning only once. Each message is remembered, so it must not contain a key or another unbounded value. */
export function warnOnce(message: string): void {
  if (!warned.has(message)) warn(message);
  warned.add(message);
}

/** What becomes of an unknown option. Options of a single call only `warn`, because a refusal could strand a payment. */
export type IfUnknown = 'refuse' | 'warn';

/**
 * Checks the names of options. One that resembles a real one is always refused, because an ignored `fingerPrint` would
 * answer one call with the value of another.
 */
export function checkNames<T extends object>(
  given: T,
  names: readonly (keyof T & string)[],
  ifUnknown: IfUnknown = 'refuse',
): void {
  if (typeof given !== 'object' || given === null) {
    throw new TypeError(`The options must be an object, not ${given === null ? 'null' : `a ${typeof given}`}`);
  }
  for (const name in given) {
    if (names.includes(name)) continue;
    // Leave out graceMs. A program may pass a name such as traceMs, and a typo here only keeps the safe default.
    const meant = names.find((real) => real !== 'graceMs' && resembles(name, real));
    if (meant) throw new TypeError(`There is no option ${name}. Did you mean ${meant}?`);
    if (given[name] === undefined) continue;
    const message = `There is no option ${name} here. The options are ${names.join(', ')}`;
    if (ifUnknown === 'refuse') throw new TypeError(message);
    warnOnce(`${message}. Hapax ignores ${name}`);
  }
}

/** What other libraries call the retention. */
const retentionSynonyms = /^(ttl|retain|expiry|expiration|expires(in|after)?)$/;

function resembles(name: string, real: string): boolean {
  const [given, wanted] = [name.toLowerCase().replace(/[_-]/g, ''), real.toLowerCase()];
  const withoutUnit = (word: string) =>
    word.replace(/(ms|millis|(milli)?seconds|secs?|minutes|hours|days|bytes|size)$/, '');
  const stem = withoutUnit(given);
  return (
    isTypo(given, wanted) || stem === withoutUnit(wanted) || (real === 'retentionMs' && retentionSynonyms.test(stem))
  );
}

function isTypo(name: string, real: string): boolean {
  // With a new letter, a short name becomes another word, as `mode` becomes `code` or `model`.
  if (real.length < 5 && [...name].some((letter) => !real.includes(letter))) return false;
  return isWithin(real.length < 9 ? 1 : 2, name, real);
}

/**
 * Whether `a` becomes `b` within so many edits. An edit adds, removes or replaces a letter, or swaps two neighbours.
 */
function isWithin(edits: number, a: string, b: string): boolean {
  if (a === b) return true;
  if (edits === 0 || Math.abs(a.length - b.length) > edits) return false;
  if (a[0] === b[0]) return isWithin(edits, a.slice(1), b.slice(1));
  const after = (i: number, j: number) => isWithin(edits - 1, a.slice(i), b.slice(j));
  return after(1, 0) || after(0, 1) || after(1, 1) || (a[0] === b[1] && a[1] === b[0] && after(2, 2));
}

/**
 * Turns an integer id into text. An unsafe number stays as it is, and is refused later: rounding may have made two ids
 * equal.
 */
export const idText = <T>(id: T): T | string => (typeof id === 'bigint' || Number.isSafeInteger(id) ? String(id) : id);

/** Throws unless these options are booleans. Text such as 'false' would count as true. */
export function checkBooleans<T>(options: T, ...names: (keyof T & string)[]): void {
  const wrong = names.find((name) => typeof (options[name] ?? false) !== 'boolean');
  if (wrong) throw new TypeError(`${wrong} must be true or false`);
}

export function checkRange(name: string, value: number, min: number, max: number, ifTooLarge = ''): number {
  if (!Number.isInteger(value) || value < min || value > max) {
    const advice = value > max ? ifTooLarge : '';
    throw new RangeError(`${name} is ${inspect(value)}, but must be an integer from ${min} to ${max}${advice}`);
  }
  return value;
}

/**
 * Throws unless the value is a plain or async function. A class cannot be called, and calling a generator runs nothing.
 * Either would use up a key.
 */
export function checkFunction(name: string, value: unknown): void {
  if (typeof value !== 'function') throw new TypeError(`${name} must be a function, but has the type ${typeof value}`);
  const isClass =
    Object.getOwnPropertyDescriptor(value, 'prototype')?.writable === false && /^class\b/.test(String(value));
  if (isClass || types.isGeneratorFunction(value))
    throw new TypeError(`${name} must be a plain or async function, not a class or a generator`);
}

export type ErrorClass = abstract new (...args: never[]) => unknown;

export function checkErrorClasses(name: string, value: unknown): void {
  const isClass = (item: unknown) => typeof item === 'function' && typeof item.prototype === 'object';
  if (value !== undefined && !(Array.isArray(value) && value.every(isClass))) {
    throw new TypeError(`${name} must be an array of error classes, such as [CardDeclinedError]`);
  }
}
