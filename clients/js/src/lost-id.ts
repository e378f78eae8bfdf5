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

/** Such as `user:`. */
export const hasEmptyId = (text: string): boolean => /^\p{L}+:$/u.test(text);

/** Keys whose lost id is their only one, or that of the caller. Correct programs also end a key of words with `null`. */
const onlyId =
  /^([A-Za-z]+([-_ ][A-Za-z]+)*[^\p{L}\p{N}]+)?(undefined|NaN|\[object \w+\])([^\p{L}\p{N}]+(undefined|null|NaN))*$/u;
const callerId =
  /(?<![\p{L}\p{N}])(user|account|customer|tenant|owner|caller|client|merchant)(s|_?id)?[^\p{L}\p{N}]+(undefined|null|NaN|object \w+\])(?![\p{L}\p{N}])/iu;
const uuid = /[\da-f]{8}(-?[\da-f]{4}){4}[\da-f]{8}/i;

/** Refuses only a key that callers would share. `null` can also be a true part of one, such as a missing coupon. */
export function checkKey(key: string): void {
  const word = lostIdIn(key);
  if (word ? onlyId.test(key) || (callerId.test(key) && !uuid.test(key)) : hasEmptyId(key))
    throw new TypeError(
      `The key ${key} has ${word ? `"${word}"` : 'nothing'} in place of an id, so calls without one would get each other's values. ` +
        'Check the id first. If the key is right, set verbatimKey',
    );
  warnOfLostId(key);
}

export function warnOfLostId(key: string): void {
  const word = lostIdIn(key)?.replace(/ \w+/, ' Object');
  if (word)
    warnOnce(
      `A key has the word "${word}". If an id is missing there, one call gets the value of another. If the key is right, set verbatimKey`,
    );
}
