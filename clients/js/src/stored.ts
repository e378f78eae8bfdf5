// The frozen encoding of results: docs/internals/format/operation.md.

/** Header names are in lower case. Each character of a value is one byte, as in node:http. */
export type HeaderMap = Map<string, string[]>;

export interface Reply {
  status: number;
  headers: HeaderMap;
  body: Buffer;
}

/** Why an operation has no stored response. */
export const Reason = { tooLarge: 1, excluded: 2, streamed: 3, aborted: 4, neverRan: 5 } as const;

export const maxResultBytes = 4 * 1024 * 1024;

/** These belong to one connection or one browser, or are set anew for each response. */
export const neverReplayed = new Set([
  'connection',
  'content-length',
  'date',
  'idempotency-replayed',
  'keep-alive',
  'proxy-authenticate',
  'proxy-authentication-info',
  'proxy-authorization',
  'proxy-connection',
  'set-cookie',
  'set-cookie2',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
]);

const magic = '\xf1HR\x01';

export const hasBody = (status: number): boolean => status >= 200 && status !== 204 && status !== 304;

export const canonicalName = (name: string): string =>
  name
    .toLowerCase()
    .split('-')
    .map((word) => word.charAt(0).toUpperCase() + word.slice(1))
    .join('-');

const leb128 = (n: number): string =>
  n < 128 ? String.fromCharCode(n) : String.fromCharCode((n & 127) | 128) + leb128(n >>> 7);

const sized = (text: string): string => leb128(text.length) + text;

export const encodeDone = (status: number, reason: number): Buffer =>
  Buffer.from(`${magic}\x02${leb128(status)}${leb128(reason)}`, 'latin1');

export function encodeReply({ status, headers, body }: Reply): Buffer {
  let head = `${magic}\x01${leb128(status)}${leb128(headers.size)}`;
  for (const name of Array.from(headers.keys(), canonicalName).sort()) {
    const values = headers.get(name.toLowerCase()) ?? [];
    head += sized(name) + leb128(values.length) + values.map(sized).join('');
  }
  return Buffer.concat([Buffer.from(head + leb128(body.length), 'latin1'), body]);
}

/** Checks everything, because other programs write to the store too. */
export function decode(data: Buffer): Reply | { status: number; reason: number } {
  let at = 0;
  const check = (ok: boolean) => {
    if (!ok) throw new Error('The stored response is malformed, or the operation has moved to another store');
  };
  const take = (length: number) => {
    check(at + length <= data.length);
    return data.subarray(at, (at += length));
  };
  const number = (shift = 0): number => {
    const byte = data[at++] ?? -1;
    check(byte >= (shift > 0 ? 1 : 0) && shift < 28);
    return byte < 128 ? byte << shift : ((byte & 127) << shift) + number(shift + 7);
  };
  const text = () => take(number()).toString('latin1');

  check(take(magic.length).toString('latin1') === magic);
  const [kind, status] = [number(), number()];
  check(status <= 999);
  if (kind === 2) {
    const reason = number();
    check(reason >= Reason.tooLarge && reason <= Reason.neverRan && at === data.length);
    return { status, reason };
  }
  check(kind === 1 && status >= 200);
  const headers: HeaderMap = new Map();
  for (let left = number(), last = ''; left > 0; left--) {
    const [name, count] = [text(), number()];
    check(name > last && name === canonicalName(name) && !neverReplayed.has(name.toLowerCase()));
    check(count > 0 && count <= data.length);
    headers.set(name.toLowerCase(), Array.from({ length: count }, text));
    last = name;
  }
  const body = take(number());
  check(at === data.length && (body.length === 0 || hasBody(status)));
  return { status, headers, body };
}

/** Returns undefined if the result is anything but a whole response. */
export function decodeReply(result: Buffer | undefined): Reply | undefined {
  try {
    const stored = result && decode(result);
    return stored && 'headers' in stored ? stored : undefined;
  } catch {
    return undefined;
  }
}
