// The cause of a failure: the data in its message does not matter, and the bug does.
import { seededRandom } from '../../../messaging/memory/index.ts';
import { failureOfActor, failureOfDeadLetter, kindOfDeadLetter } from '../../../schemas/custom/failures.ts';

const STACK = '    at async ship (file:///app/orders.js:10:5)\n    at run (file:///app/main.js:1:1)';
const BASE = { reason: 'Failed', name: 'ship', message: 'no truck', stack: STACK, release: 'r1' };
const causeOf = (given: object, name = 'o1') => {
  const status = { conditions: [{ type: 'Stuck', status: 'True', ...BASE, ...given }] };
  return failureOfActor({ apiVersion: 'a/v1', kind: 'Order', metadata: { name }, status })!.cause;
};
const letterOf = (spec: object): any => ({
  metadata: { name: 'l' },
  spec: { kind: 'wallets.a.dev', origin: 'actor', code: 'STEP_FAILED', type: 'credit', ...spec },
});

test('messages that differ only in their data have one cause, and other messages have others', () => {
  const random = seededRandom(1);
  const word = () => Array.from({ length: 6 }, () => 'ghijklmnopq'[random.below(11)]).join('');
  const number = () => random.below(10 ** (1 + random.below(8)));
  const templates = [
    () => `order o${number()} has no address`,
    () => `order ${random.uuid()} has no price`,
    () => `cannot charge ${number()}.${number()} EUR, the limit is -${number()}`,
    () => `unknown customer "${word()} ${word()}"`,
    () => `unknown coupon '${word()}', it doesn't exist`,
    () => `cannot mail ${word()}@example.com.`,
    () => `GET https://api.example.com/${word()}?at=${word()} failed with status 404`,
    () => `GET https://api.example.com/${word()} failed with status 500`,
    () => `invalid body ${JSON.stringify({ [word()]: [word(), number()] })}`,
    () => `expired at ${new Date(number() * 1e4).toISOString()}`,
    () => `missing items: ${Array.from({ length: 1 + random.below(5) }, number).join(', ')}`,
    () => `ENOENT: no such file, open /data/${word()}/${word()}.json`,
    () => "Cannot read properties of undefined (reading 'street')",
    () => "Cannot read properties of undefined (reading 'price')",
    (id: string) => `the account of ${id} is closed`,
  ];
  const causes = templates.map((template) => {
    const ids = Array.from({ length: 100 }, word);
    return [...new Set(ids.map((id) => causeOf({ message: template(id) }, id)))];
  });
  expect(causes.map(({ length }) => length)).toEqual(templates.map(() => 1));
  expect(new Set(causes.flat()).size).toBe(templates.length);
});

test('a deploy keeps the cause, and other work, another reason or another function changes it', () => {
  // Operators keep these IDs in commands and tickets.
  expect(causeOf({})).toMatchInlineSnapshot(`"9e5d3153"`);
  expect(causeOf({ release: 'r2', stack: '    at Object.ship (/srv/v2/bundle-9f3a.js:77:1)' })).toBe(
    causeOf({}),
  );
  const others = [
    {},
    { name: 'pay' },
    { name: 'ship2' },
    { reason: 'TooLarge' },
    { stack: '    at pack (/a.js:1:1)' },
  ];
  expect(new Set(others.map((one) => causeOf(one))).size).toBe(others.length);
});

test("the values of a dead letter's event are data, and it is listed under its receiver", () => {
  const of = (to: string) =>
    letterOf({ message: `no account for ${to}`, event: JSON.stringify({ type: 'credit', to }) });
  expect(failureOfDeadLetter(of('ann')).cause).toBe(failureOfDeadLetter(of('bob (jr)')).cause);
  expect(kindOfDeadLetter(of('ann'))).toBe('wallets.a.dev');
  expect(kindOfDeadLetter(letterOf({ receiver: { kind: 'banks.a.dev', name: 'b' } }))).toBe('banks.a.dev');
});

test('a condition or an event that a client has written wrongly still has a cause', () => {
  expect(causeOf({ message: { a: 1 }, stack: 7, name: null, reason: undefined })).toMatch(/^[0-9a-f]{8}$/);
  expect(failureOfDeadLetter(letterOf({ event: '{', message: 'x'.repeat(1e6) })).message).toHaveLength(512);
});

test('dead letters that retry skips have a cause of their own', () => {
  const [plain, reported] = [{}, { final: 'Reported' }].map((spec) => failureOfDeadLetter(letterOf(spec)));
  expect([plain!.needsReview, reported!.needsReview]).toEqual([undefined, true]);
  expect(reported!.cause).not.toBe(plain!.cause);
});
