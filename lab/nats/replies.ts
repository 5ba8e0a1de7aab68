// Guesses whether a reply is a temporary error. After a reordering, a reply may differ without being one.
import type { Entry } from './journal.ts';

const ERROR_WORDS =
  /error|(?<![a-z])err|fail|timeout|conflict|busy|retry|again|unavailable|"(ok|success)": ?false/i;
/** A field such as `"error": null` reports no error. */
const EMPTY_FIELD = /"(?!ok"|success")\w+": ?(null|false|0(?![.\d])|""|\[\])/gi;

const partsOf = ({ data }: Entry): string[] => `${data}`.split(/[{},]/);
const reportsError = ({ extra }: Entry, parts: readonly string[]): boolean =>
  Boolean(extra?.['Nats-Service-Error']) || ERROR_WORDS.test(parts.join().replace(EMPTY_FIELD, ''));

/** A field that all of several `expected` replies have, with the same value, does not count. */
export function mayBeError(reply: Entry, expected: readonly Entry[] = []): boolean {
  const usual = expected.map((one) => new Set(partsOf(one)));
  return reportsError(
    reply,
    partsOf(reply).filter((part) => usual.length < 2 || !usual.every((all) => all.has(part))),
  );
}

/** Whether it still reads as an error without the fields of any `expected` reply and the words of its request. */
export function isClearError(reply: Entry, expected: readonly Entry[], request: Buffer): boolean {
  const known = new Set(expected.flatMap(partsOf));
  const echoed = new Set(`${request}`.match(/\w+/g));
  const parts = partsOf(reply).filter((part) => !known.has(part));
  return reportsError(
    reply,
    parts.map((part) => part.replace(/\w+/g, (word) => (echoed.has(word) && word !== 'false' ? '' : word))),
  );
}
