// Turns payloads into fields that can be compared, and into text for reports.
import { isUtf8 } from 'node:buffer';
import { isPlainObject } from '../../schemas/json.ts';
import { type Fields, textOf, UID } from '../programs/fields.ts';
import { jsonOf } from './protocol.ts';

const MAX_SHOWN = 120;
const MAX_DEPTH = 32;
const DAY_MS = 86_400_000;
/** UUIDs, NUIDs, ULIDs and hexadecimal IDs. */
const ID = new RegExp(
  `${UID.source}|(?<![A-Za-z0-9])((?=[a-z0-9]*[A-Z])[A-Za-z0-9]{22}|[0-9A-Z]{26}|[0-9a-f]{32})(?![A-Za-z0-9])`,
  'g',
);
const TIME =
  /\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:?\d\d)?|\w{3}, \d\d \w{3} \d{4} [\d:]{8} GMT/g;
/** Seconds to nanoseconds since 1970. */
const EPOCH = /(?<![\d.])\d{10}(\d{3}){0,3}(\.\d+)?(?!\d)/g;
const OF_RUN = /http:\/\/127\.0\.0\.1:\d+|run_[0-9a-f]{12}/g;
const SECRET_NAME = /password|passwd|secret|token|authorization|credential|(?:api|private)[_-]?key/i;
const SECRET_FIELD = new RegExp(
  `((?:${SECRET_NAME.source})\\w*"?\\s*[:=]\\s*)("(?:[^"\\\\]|\\\\.)*"?|(?:Bearer )?[^\\s&,}]+)`,
  'gi',
);
const URL_PASSWORD = /(:\/\/[^\s:/@"]*:)[^\s/@"]+(?=@)/g;
/** Shorter values of variables would match unrelated text. */
const MIN_SECRET_LENGTH = 8;

export class Values {
  /** The placeholders of the values that differ in each run, by value. */
  readonly placeholders = new Map<string, string>();
  readonly #given: ReadonlySet<string>;
  readonly #nowMs: number;
  readonly #secrets: readonly string[];

  /** IDs and times that occur in `input` are the user's data, and are not masked. */
  constructor(input: string, nowMs: number, env: Readonly<Record<string, string | undefined>>) {
    this.#given = new Set([ID, TIME, EPOCH].flatMap((pattern) => input.match(pattern) ?? []));
    this.#nowMs = nowMs;
    this.#secrets = Object.entries(env).flatMap(([name, value = '']) =>
      SECRET_NAME.test(name) && value.length >= MIN_SECRET_LENGTH ? [value] : [],
    );
  }

  /** Replaces generated IDs and times. Two runs in the same second would not show that a time varies. */
  mask(text: string): string {
    const isRecent = (digits: string): boolean =>
      Math.abs(Number(digits.slice(0, 10)) * 1_000 - this.#nowMs) < 31 * DAY_MS;
    return text
      .replace(OF_RUN, (value) => this.placeholders.get(value) ?? value)
      .replace(ID, (id) => (this.#given.has(id) ? id : '<id>'))
      .replace(TIME, (time) => (this.#given.has(time) ? time : '<time>'))
      .replace(EPOCH, (time) => (this.#given.has(time) || !isRecent(time) ? time : '<time>'));
  }

  /** A payload that is no JSON object or array has one field, whose path is empty. */
  fields(data: Buffer, sortsArrays: boolean): Map<string, string> {
    if (!isUtf8(data)) return new Map([['', `0x${data.toString('hex')}`]]);
    const flatten = (value: unknown, depth: number): Fields => {
      if (depth > MAX_DEPTH || !(Array.isArray(value) || isPlainObject(value)))
        return new Map([['', this.mask(JSON.stringify(value))]]);
      const items = Object.values(value).map((item) => flatten(item, depth + 1));
      if (sortsArrays && Array.isArray(value)) items.sort((a, b) => (textOf(a) < textOf(b) ? -1 : 1));
      const keys = Object.keys(value).map((key) =>
        Array.isArray(value) ? `[${key}]` : `${depth > 0 ? '.' : ''}${this.mask(key)}`,
      );
      return new Map(
        items.flatMap((item, index) => [...item].map(([path, text]) => [keys[index] + path, text])),
      );
    };
    const json = jsonOf(data);
    return new Map(json && typeof json === 'object' ? flatten(json, 0) : [['', this.mask(data.toString())]]);
  }

  /** Removes the values of environment variables that are named like credentials. */
  withoutSecrets(text: string): string {
    return this.#secrets.reduce((rest, secret) => rest.replaceAll(secret, '<redacted>'), text);
  }

  /** Also removes the values of fields that are named like credentials, and the passwords of URLs. */
  redact(text: string): string {
    return this.withoutSecrets(text)
      .replace(URL_PASSWORD, '$1<redacted>')
      .replace(SECRET_FIELD, '$1<redacted>');
  }

  /** The start of a payload, or of the value of the field at `path`, without credentials. */
  show(data: Buffer | string, path = ''): string {
    if (SECRET_NAME.test(path)) return '<redacted>';
    if (typeof data !== 'string' && !isUtf8(data)) return `(${data.length} bytes)`;
    const text = this.redact(data.toString());
    // The copy lets go of the whole payload, which a slice would keep.
    return text.length > MAX_SHOWN ? `${Buffer.from(text.slice(0, MAX_SHOWN))}…` : text;
  }
}
