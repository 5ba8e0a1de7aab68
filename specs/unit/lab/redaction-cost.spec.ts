// Redaction gives what a search for every spelling gives, and its work for a line does not grow with the Secrets.
import { unescape as percentDecoded } from 'node:querystring';
import { ObjectIndex } from '../../../lab/engine/objects.ts';
import { EvidenceCollector } from '../../../lab/machines/scenario/evidence.ts';
import { redactorOf } from '../../../lab/reports/redaction.ts';
import { ManualClock, seededRandom } from '../../../messaging/memory/index.ts';

const JWT = /\beyJ[\w-]+\.[\w-]+\.[\w-]+/g;
const URL_PASSWORD = /(:\/\/[^\s:/@]*:)([^\s/"]+)@/g;
const base64 = (text: string) => Buffer.from(text).toString('base64');
const secretOf = (value: string) => ({
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: { name: 'key' },
  data: { key: base64(value) },
});

function spellingsOf(text: string): string[] {
  return [
    base64(text),
    ...(base64(text).match(/.{16}/g) ?? []),
    JSON.stringify(text).slice(1, -1),
    encodeURIComponent(text),
    ...[...text.matchAll(URL_PASSWORD)].flatMap(([, , password]) => [password!, percentDecoded(password!)]),
    ...text.split(/\s*\n\s*/),
  ];
}

function simplyRedacted(values: readonly string[], message: string): string {
  return values
    .flatMap(spellingsOf)
    .filter(({ length }) => length >= 4)
    .sort((left, right) => right.length - left.length)
    .reduce((text, value) => text.replaceAll(value, '<redacted>'), message.replace(JWT, '<redacted>'))
    .replace(URL_PASSWORD, '$1<redacted>@');
}

/** Few pieces, so that the values overlap, and begin and contain each other. ø has the hash of x. */
const PIECES = ['x', 'x', 'xy', 'y', 'xxxx', ' ', '\n', '"', 'ø', '😀', '%40', '://u:', '@', 'eyJx.y.z'];

test.each([1, 2, 3, 4])('seed %d: the result is that of a search for every spelling', (seed) => {
  const random = seededRandom(seed);
  const below = (limit: number) => random.below(limit);
  const pick = <T>(items: readonly T[]) => items[below(items.length)]!;
  const some = <T>(limit: number, make: () => T) => Array.from({ length: 1 + below(limit) }, make);
  const noise = (limit: number) => some(limit, () => pick(PIECES)).join('');
  let changed = 0;
  for (let round = 0; round < 100; round += 1) {
    const values = some(8, () => noise(pick([4, 30])));
    const spellings = values.flatMap(spellingsOf);
    const quote = () => pick(spellings).slice(pick([0, 0, below(6)]), pick([undefined, undefined, -1]));
    const messages = some(20, () => some(6, () => pick([quote(), noise(3)])).join(''));
    const cleaned = messages.map(redactorOf(values.map(secretOf)));
    expect(cleaned).toEqual(messages.map((message) => simplyRedacted(values, message)));
    changed += cleaned.filter((text, index) => text !== messages[index]).length;
  }
  expect(changed).toBeGreaterThan(500);
});

/** The number of searches and comparisons of strings. */
function workOf(run: () => void): number {
  const prototype = String.prototype as unknown as Record<string, (...args: unknown[]) => unknown>;
  const names = ['replaceAll', 'replace', 'includes', 'indexOf', 'startsWith', 'slice', 'charCodeAt'];
  const originals = Object.fromEntries(names.map((name) => [name, prototype[name]!]));
  let calls = 0;
  for (const name of names)
    prototype[name] = function (this: string, ...args) {
      calls += 1;
      return originals[name]!.apply(this, args);
    };
  try {
    run();
  } finally {
    Object.assign(prototype, originals);
  }
  return calls;
}

test('the work for a line is bounded by its length, also if each line of a Secret starts like it', () => {
  const line = 'INFO GET /orders/12345 status=200 took 3 ms, sent 512 bytes';
  const random = seededRandom(1);
  for (const count of [1, 8_000]) {
    const rows = Array.from({ length: count }, () => `INFO GET /orders/${random.token(11)}`);
    const redact = redactorOf([secretOf(rows.join('\n'))]);
    expect(redact(`${line} ${rows.at(-1)}`)).toBe(`${line} <redacted>`);
    expect(workOf(() => redact(line))).toBeLessThan(2 * line.length);
  }
});

test('a lab builds its redactor again only after a Secret has changed', () => {
  const objects = new ObjectIndex();
  const world = { objects, clock: new ManualClock(), client: { watch: () => [] } };
  const evidence = new EvidenceCollector(world as never, { keepsLogs: false });
  objects.set({ key: 'key', object: secretOf('first') });
  expect(evidence.redactor()).toBe(evidence.redactor());
  objects.set({ key: 'key', object: secretOf('second') });
  expect(evidence.redactor()('first, second')).toBe('<redacted>, <redacted>');
  evidence.stop();
});
