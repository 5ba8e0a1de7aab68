// Errors from parsing a manifest do not quote its values, in the message or in a cause.
import { inspect } from 'node:util';
import fc from 'fast-check';
import { withJsonBody } from '../../../actors/resources/index.ts';
import { identifyObject } from '../../../client/target.ts';
import { decodeBody } from '../../../gateway/bodies/decode.ts';
import { decode } from '../../../messaging/envelope.ts';
import type { Message } from '../../../messaging/ports.ts';
import { parseManifests } from '../../../schemas/manifest.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { validate } from '../../../schemas/validate.ts';

const CANARY = 'QZXJ';

function errorOf(read: () => unknown): string {
  try {
    read();
    return '';
  } catch (error) {
    return inspect(error, { depth: 5 });
  }
}

test('a password with any punctuation appears in no syntax error or warning [long]', () => {
  const marks = fc.constantFrom(
    ...'*|>!&%@`"\'[]{},:#-?<\\ \t\n',
    '\\U',
    '\\x',
    '!!',
    '!<',
    '\n%YAML ',
    CANARY,
  );
  const noise = fc.string({ unit: marks, maxLength: 3 });
  const templates = fc.constantFrom(
    (text: string) => `stringData:\n  password: ${text}\n`,
    (text: string) => `stringData: { password: ${text} }\n`,
    (text: string) => `stringData:\n  password: "${text}"\n`,
    (text: string) => `{"stringData":{"password":${text}}}`,
  );
  let rejected = 0;
  const property = fc.property(templates, noise, noise, (template, before, after) => {
    const text = template(`${before}${CANARY}${after}`);
    const warnings: string[] = [];
    const error = errorOf(() =>
      orThrow(parseManifests(text, 'a', { onWarning: (one) => warnings.push(one) })),
    );
    if (error) rejected += 1;
    expect([error, ...warnings].join()).not.toContain(CANARY);
  });
  fc.assert(property, { seed: 1, numRuns: 2_000 });
  expect(rejected).toBeGreaterThan(500);
});

test.each([`{"password":${CANARY}}`, `password: *${CANARY}`])(
  'neither the HTTPS nor the NATS API quotes the malformed body %s',
  (text) => {
    const data = Buffer.from(text);
    for (const error of [
      errorOf(() => decodeBody(data, text.startsWith('{') ? 'application/json' : 'application/yaml')),
      errorOf(() => decode(withJsonBody({ data } as unknown as Message).data)),
    ]) {
      expect(error).toContain('BAD_REQUEST');
      expect(error).not.toContain(CANARY);
    }
  },
);

test.each<[unknown]>([
  [{ apiVersion: 'v1', stringData: { password: CANARY } }],
  [{ kind: 'Secret', stringdata: { password: CANARY } }],
  [{ apiVersion: 'v1', items: [{ kind: 'Secret', stringData: { password: CANARY } }] }],
  [[{ kind: 'Secret', stringData: { password: CANARY } }]],
  [`password: ${CANARY}`],
])('an object without a type is not quoted: %j', (object) => {
  for (const error of [
    errorOf(() => identifyObject(object as KubeObject)),
    errorOf(() => orThrow(validate(object, { strict: true }))),
  ]) {
    expect(error).toMatch(/is missing in|an object was expected/);
    expect(error).not.toContain(CANARY);
  }
});
