// DEDUP SCAN over all groups, with a cluster cursor. It goes through the slots in their order, and skips none.
import { type Argument, type Connection, needsCluster } from './connection.js';
import { ServerError, StoreUnavailableError } from './errors.js';
import { keyInSlot, slotCount, slotOf } from './slots.js';

const firstCursor = 1n << 62n;

const cursorAt = (slot: number): bigint => firstCursor | (BigInt(slot) << 32n);

const slotAt = (cursor: bigint): number => Number(cursor >> 32n) % slotCount;

/**
 * Yields each key that begins with `prefix` at least once. If a group does not answer, it searches the others, and then
 * throws.
 */
export async function* scan(
  to: Connection,
  prefix: Buffer,
  options: Argument[],
  limitMs: number,
): AsyncIterable<Buffer> {
  const pattern = Buffer.from(`${prefix.toString('latin1').replace(/[\\*?[\]]/g, '\\$&')}*`, 'latin1');
  // With a hash tag in the prefix, one slot has all keys.
  const only = keyInSlot(prefix, slotOf(prefix) ^ 1) ? undefined : slotOf(prefix);
  let failure: Error | undefined;
  for (let cursor = cursorAt(only ?? 0); slotAt(cursor) <= (only ?? slotCount);) {
    const route = (to.isCluster && keyInSlot(prefix, slotAt(cursor))) || prefix;
    const ask = () => page(to, route, cursor, [...options, 'MATCH', pattern, 'COUNT', 1000]);
    let next, keys;
    try {
      [next, keys] = await to.retry(ask, limitMs, route);
    } catch (error) {
      const slot = to.groups.after(slotAt(cursor));
      if (!(error instanceof StoreUnavailableError) || slot === slotCount) throw error;
      [cursor, failure] = [cursorAt(slot), error];
      continue;
    }
    yield* keys;
    if (next === 0n) break;
    cursor = next;
  }
  if (failure) throw failure;
}

async function page(to: Connection, route: Buffer, cursor: bigint, options: Argument[]): Promise<[bigint, Buffer[]]> {
  const [text, keys] = (await to.sendTo(route, ['DEDUP', 'SCAN', String(cursor), ...options])) as [Buffer, Buffer[]];
  const next = BigInt(String(text));
  if (next !== cursor) return [next, keys];
  if (!to.isCluster) throw new ServerError(`MOVED ${slotAt(cursor)}. ${needsCluster}`);
  // The client renews its map after a MOVED, which only a command with a key gets.
  await to.sendTo(route, ['DEDUP', route, 'INFO']).catch((error: unknown) => {
    if (!(error instanceof ServerError)) throw error;
  });
  throw new Error(`no group serves slot ${slotAt(cursor)}`);
}
