// The hash slots of a cluster.

export const slotCount = 16384;

/** Adds a byte to a CRC-16/XMODEM. */
function addByte(crc: number, byte: number): number {
  crc ^= byte << 8;
  for (let bit = 0; bit < 8; bit++) crc = crc & 0x8000 ? (crc << 1) ^ 0x11021 : crc << 1;
  return crc;
}

export function slotOf(key: string | Buffer): number {
  const bytes = Buffer.from(key);
  const start = bytes.indexOf('{') + 1;
  const end = start && bytes.indexOf('}', start);
  return (end > start ? bytes.subarray(start, end) : bytes).reduce(addByte, 0) % slotCount;
}

/** Returns a key in the slot that begins with `prefix`. There is none if a hash tag in the prefix has another slot. */
export function keyInSlot(prefix: Buffer, slot: number): Buffer | undefined {
  if (slotOf(prefix) === slot) return prefix;
  const crc = prefix.reduce(addByte, 0);
  for (let end = 0; end < 0x10000; end++) {
    if (addByte(addByte(crc, end >> 8), end & 0xff) % slotCount !== slot) continue;
    const key = Buffer.concat([prefix, Buffer.of(end >> 8, end & 0xff)]);
    if (slotOf(key) === slot) return key;
  }
  return undefined;
}
