// A template such as `user:${id}` makes the same text of every missing id, so different callers would share their keys.
import { warnOnce } from './options.js';

const words = /(?<![\p{L}\p{N}])(?:undefined|null|NaN)(?![\p{L}\p{N}])|\[object \w+\]/u;

/** It begins only at the start of a word, or a long text would take quadratic time. */
const emailAddresses = /(?<![\w.+-])([\w.+-]+)@[\w-]+\.[\w.-]+/g;

/** Returns the word that stands in place of an id. */
export function lostIdIn(text: string): string | undefined {
  if (!words.test(text)) return undefined;
  // jane.null@example.com is a name.
  return words.exec(text.replace(emailAddresses, (_, name: string) => name.replace(/[._+-]/g, '')))?.[0];
}

/** Unlike a scope, a key often has text from outside the program, so it is not refused. */
export function warnOfLostId(key: string): void {
  const word = lostIdIn(key)?.replace(/ \w+/, ' Object');
  if (word) warnOnce(`A key has the word "${word}". If an id is missing there, one call gets the value of another`);
}
