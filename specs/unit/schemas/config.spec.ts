// Validation of ConfigMaps and Secrets: Kubernetes' rules and messages, and no Secret value in any error.
import { isLeft } from 'fp-ts/lib/Either.js';
import { validate, validateUpdate } from '../../../schemas/validate.ts';

const CANARY = 'c4n4ry';
const CANARY64 = Buffer.from(CANARY).toString('base64');
const text64 = (text: string) => Buffer.from(text).toString('base64');

function validated(object: object): any {
  const result = validate(object, { strict: true });
  return isLeft(result) ? result.left.message : result.right.object;
}
const configMap = (fields: object, name = 'c') => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name },
  ...fields,
});
const secret = (fields: object) => ({
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: { name: 's' },
  ...fields,
});
const configMapError = (fields: object) =>
  String(validated(configMap(fields))).replace('ConfigMap "c" is invalid: ', '');
const secretError = (fields: object) =>
  String(validated(secret(fields))).replace('Secret "s" is invalid: ', '');

const KEY =
  "a valid config key must consist of alphanumeric characters, '-', '_' or '.' (e.g. 'key.name',  or " +
  "'KEY_NAME',  or 'key-name', regex used for validation is '[-._a-zA-Z0-9]+')";
const BIG = 'x'.repeat(1_048_577);

test.each<[object, string]>([
  [{ data: { 'a b': '' } }, `data[a b]: Invalid value: "a b": ${KEY}`],
  [{ data: { '..': '' } }, `data[..]: Invalid value: "..": must not be '..'`],
  [{ data: { '..a': '' } }, `data[..a]: Invalid value: "..a": must not start with '..'`],
  [
    { data: { ['k'.repeat(254)]: '' } },
    `data[${'k'.repeat(254)}]: Invalid value: "${'k'.repeat(254)}": must be no more than 253 bytes`,
  ],
  [{ binaryData: { 'a/b': '' } }, `binaryData[a/b]: Invalid value: "a/b": ${KEY}`],
  [
    { data: { a: '1' }, binaryData: { a: 'AQ==' } },
    'data[a]: Invalid value: "a": duplicate of key present in binaryData',
  ],
  [{ data: { a: 1 } }, 'data[a]: Invalid value: 1: must be a string'],
  [{ data: ['a'] }, 'data: Invalid value: ["a"]: must be a map'],
  [{ binaryData: { a: 'AQ=' } }, 'binaryData[a]: Invalid value: "AQ=": illegal base64 data at input byte 3'],
  [
    { binaryData: { a: 'A?==' } },
    'binaryData[a]: Invalid value: "A?==": illegal base64 data at input byte 1',
  ],
  [{ immutable: 'yes' }, 'immutable: Invalid value: "yes": must be a boolean'],
  [{ data: { a: BIG } }, '[]: Too long: may not be more than 1048576 bytes'],
  [{ binaryData: { a: text64(BIG) } }, '[]: Too long: may not be more than 1048576 bytes'],
])("rejects an invalid ConfigMap with Kubernetes' message (%#)", (fields, expected) => {
  expect(configMapError(fields)).toBe(expected);
});

test("stores a ConfigMap's binary data in canonical base64, and allows exactly one mebibyte", () => {
  const { data, binaryData } = validated(
    configMap({ data: { a: '1', b: null }, binaryData: { c: 'AQ\n==' } }),
  );
  expect({ data, binaryData }).toEqual({ data: { a: '1', b: '' }, binaryData: { c: 'AQ==' } });
  expect(validated(configMap({ data: { a: BIG.slice(1) } })).data.a.length).toBe(1_048_576);
  expect(validated(secret({ data: { a: text64(BIG.slice(1)) } })).type).toBe('Opaque');
});

test('merges stringData into data, overriding existing keys, and does not store it', () => {
  const object = validated(
    secret({ data: { a: text64('old'), b: text64('b') }, stringData: { a: 'new ü' } }),
  );
  expect(object.data).toEqual({ a: text64('new ü'), b: text64('b') });
  expect(object).not.toHaveProperty('stringData');
  expect(object.type).toBe('Opaque');
  expect(validated(secret({})).data).toBeUndefined();
});

const REQUIRED = 'Required value';
const tls = 'kubernetes.io/tls';
test.each<[object, string]>([
  [{ data: { 'a b': CANARY64 } }, `data[a b]: Invalid value: "a b": ${KEY}`],
  [{ data: { a: BIG.replaceAll('x', 'AAAA') } }, 'data: Too long: may not be more than 1048576 bytes'],
  [
    { type: 'kubernetes.io/service-account-token' },
    `metadata.annotations[kubernetes.io/service-account.name]: ${REQUIRED}`,
  ],
  [{ type: 'kubernetes.io/dockercfg' }, `data[.dockercfg]: ${REQUIRED}`],
  [{ type: 'kubernetes.io/dockerconfigjson' }, `data[.dockerconfigjson]: ${REQUIRED}`],
  [
    { type: 'kubernetes.io/dockerconfigjson', stringData: { '.dockerconfigjson': `{"auths": ${CANARY}` } },
    'data[.dockerconfigjson]: Invalid value: "<secret contents redacted>": must be well-formed JSON',
  ],
  [
    { type: 'kubernetes.io/dockercfg', stringData: { '.dockercfg': `["${CANARY}"]` } },
    'data[.dockercfg]: Invalid value: "<secret contents redacted>": must be a JSON object',
  ],
  [{ type: 'kubernetes.io/basic-auth' }, `[data[username]: ${REQUIRED}, data[password]: ${REQUIRED}]`],
  [{ type: 'kubernetes.io/ssh-auth', data: { 'ssh-privatekey': '' } }, `data[ssh-privatekey]: ${REQUIRED}`],
  [{ type: tls }, `[data[tls.crt]: ${REQUIRED}, data[tls.key]: ${REQUIRED}]`],
  [{ type: tls, data: { 'tls.crt': '' } }, `data[tls.key]: ${REQUIRED}`],
  [{ type: 7 }, 'type: Invalid value: 7: must be a string'],
  [{ metadata: { name: 'S' } }, 'Secret "S" is invalid: metadata.name: Invalid value: "S"'],
  ...(
    [
      [{ data: { a: CANARY } }, 'data[a]', 'illegal base64 data at input byte 6'],
      [{ data: { a: [CANARY] } }, 'data[a]', 'must be a string in base64'],
      [{ data: CANARY }, 'data', 'must be a map'],
      [{ stringData: { a: { b: CANARY } } }, 'stringData[a]', 'must be a string'],
      [{ stringData: [CANARY] }, 'stringData', 'must be a map'],
      [{ metadata: [CANARY] }, 'Secret "" is invalid: metadata', 'must be an object'],
      [{ metadata: { name: 's', annotations: [CANARY] } }, 'metadata.annotations', 'must be a map'],
    ] as const
  ).map(([fields, path, detail]): [object, string] => [
    fields,
    `${path}: Invalid value: "<secret contents redacted>": ${detail}`,
  ]),
])('rejects an invalid Secret without quoting its values (%#)', (fields, expected) => {
  const message = secretError(fields);
  expect(message.slice(0, expected.length)).toBe(expected);
  expect(message).not.toMatch(new RegExp(`${CANARY}|${CANARY64}`));
});

test.each([
  { data: { a: CANARY64 }, apiVersion: 'v1' },
  { kind: 'Secret', stringData: { a: CANARY } },
  { kind: 'Secrets', apiVersion: 'v1', data: { a: CANARY64 } },
  { kind: '', apiVersion: 'v1', metadata: { name: 's', annotations: { 'last-applied': CANARY64 } } },
])('does not quote the values of a Secret with a missing or wrong kind or apiVersion (%#)', (object) => {
  const message = validated(object);
  expect(message).toMatch(/^(Object '.*' is missing in|no matches for kind "Secrets")/);
  expect(message).not.toMatch(new RegExp(`${CANARY}|${CANARY64}`));
});

test.each<[string, object, object, string]>([
  ['ConfigMap', { immutable: true, data: { a: '1' } }, { immutable: true, data: { a: '2' } }, 'data'],
  ['ConfigMap', { immutable: true, data: { a: '1' } }, { immutable: false, data: { a: '1' } }, 'immutable'],
  ['ConfigMap', { immutable: true }, { immutable: true, binaryData: { a: 'AQ==' } }, 'binaryData'],
  ['Secret', { immutable: true, data: { a: 'AQ==' } }, { immutable: true, data: {} }, 'data'],
  ['Secret', { immutable: true }, {}, 'immutable'],
])('rejects changes to an immutable %s (%#)', (kind, oldFields, newFields, path) => {
  const before = validated({ apiVersion: 'v1', kind, metadata: { name: 'x' }, ...oldFields });
  const after = validated({ apiVersion: 'v1', kind, metadata: { name: 'x' }, ...newFields });
  const result = validateUpdate(before, after);
  expect(isLeft(result) && result.left.message).toBe(
    `${kind} "x" is invalid: ${path}: Forbidden: field is immutable when \`immutable\` is set`,
  );
  expect(isLeft(validateUpdate(before, { ...before, metadata: { name: 'x', labels: { a: 'b' } } }))).toBe(
    false,
  );
});

test('the type of a Secret cannot change', () => {
  const result = validateUpdate(validated(secret({})), validated(secret({ type: 'mine' })));
  expect(isLeft(result) && result.left.message).toBe(
    'Secret "s" is invalid: type: Invalid value: "mine": field is immutable',
  );
});
