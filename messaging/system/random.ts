// The Random port over the operating system's generator. Suitable for secrets.
import { randomInt, randomUUID } from 'node:crypto';
import type { Random } from '../ports.ts';

const LETTERS = 'abcdefghijklmnopqrstuvwxyz0123456789';
const MAX_BELOW = 2 ** 48 - 1;

export function systemRandom(): Random {
  const random: Random = {
    next: () => randomInt(MAX_BELOW) / MAX_BELOW,
    below: (bound) => (bound <= 1 ? 0 : randomInt(Math.min(bound, MAX_BELOW))),
    uuid: () => randomUUID(),
    token(length) {
      let text = '';
      for (let index = 0; index < length; index += 1) text += LETTERS[randomInt(LETTERS.length)];
      return text;
    },
    // The system's values are already independent, so a fork needs no state of its own.
    fork: () => random,
  };
  return random;
}
