// Writes the tokens of JSON as UTF-8. Joining strings is slower, and leaves much garbage.

/**
 * Returns the text, or throws if it has a lone surrogate. UTF-8 encodes all of those alike, so two texts would collide.
 */
export function unicode(text: string): string {
  if (!text.isWellFormed()) throw new TypeError('The text has a lone surrogate, so it is not Unicode');
  return text;
}

/** Up to this length, a loop is cheaper than the calls into Node. */
const maxShortLength = 64;

const quote = 0x22;
const zero = 0x30;
const backslash = 0x5c;

/** The buffer of the last writer. A writer takes it away, because a getter of its value may start another writer. */
let spare: Buffer | undefined;
const maxSpareBytes = 2 ** 22;

export class JsonWriter {
  #buffer = spare ?? Buffer.allocUnsafe(2 ** 14);
  #size = 0;

  constructor() {
    spare = undefined;
  }

  /** Returns all that was written. Do not use the writer again. */
  end(): Buffer {
    if (this.#buffer.length <= maxSpareBytes) spare = this.#buffer;
    return Buffer.from(this.#buffer.subarray(0, this.#size));
  }

  /** Writes one character of punctuation. */
  mark(character: '[' | ']' | '{' | '}' | ',' | ':' | '.'): void {
    this.#reserve(1)[this.#size++] = character.charCodeAt(0);
  }

  /** Writes ASCII as it is. */
  word(ascii: string): void {
    const buffer = this.#reserve(ascii.length);
    let at = this.#size;
    for (let i = 0; i < ascii.length; i++) buffer[at++] = ascii.charCodeAt(i);
    this.#size = at;
  }

  /** Counts and prices make no string, which would take a quarter of the time for a list of orders. */
  number(finite: number): void {
    const isWhole = Number.isInteger(finite);
    const units = isWhole ? finite : Math.round(finite * 100);
    if (!(units >= 0 && units < 2 ** 31 && (isWhole || units / 100 === finite))) return this.word(String(finite));
    if (isWhole) return this.#digits(units);
    // No other decimal with at most 15 digits has this double, so these are the digits that JavaScript writes.
    this.#digits(units / 100);
    this.mark('.');
    this.#digits((units % 100) / 10);
    if (units % 10 > 0) this.#digits(units % 10);
  }

  /** Writes the whole part of a number from 0 to below 2 ** 31. */
  #digits(number: number): void {
    const buffer = this.#reserve(10);
    let rest = number | 0;
    let at = this.#size + 1;
    for (let limit = 10; limit <= rest; limit *= 10) at++;
    const start = this.#size;
    for (this.#size = at; at > start; rest = (rest / 10) | 0) buffer[--at] = zero + (rest % 10);
  }

  string(text: string): void {
    if (text.length <= maxShortLength && this.#copyUnescaped(text)) return;
    const json = JSON.stringify(unicode(text));
    this.#size += this.#reserve(3 * json.length).write(json, this.#size);
  }

  /** Writes text in quotes, unless it needs an escape or has a surrogate. Returns whether it did. */
  #copyUnescaped(text: string): boolean {
    const buffer = this.#reserve(3 * text.length + 2);
    let at = this.#size;
    buffer[at++] = quote;
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i);
      if (code < 0x80) {
        if (code < 0x20 || code === quote || code === backslash) return false;
        buffer[at++] = code;
      } else if (code < 0x800) {
        buffer[at++] = 0xc0 | (code >> 6);
        buffer[at++] = 0x80 | (code & 0x3f);
      } else {
        if (code >= 0xd800 && code <= 0xdfff) return false;
        buffer[at++] = 0xe0 | (code >> 12);
        buffer[at++] = 0x80 | ((code >> 6) & 0x3f);
        buffer[at++] = 0x80 | (code & 0x3f);
      }
    }
    buffer[at++] = quote;
    this.#size = at;
    return true;
  }

  #reserve(moreBytes: number): Buffer {
    if (this.#size + moreBytes > this.#buffer.length) {
      const larger = Buffer.allocUnsafe(2 * (this.#size + moreBytes));
      this.#buffer.copy(larger, 0, 0, this.#size);
      this.#buffer = larger;
    }
    return this.#buffer;
  }
}
