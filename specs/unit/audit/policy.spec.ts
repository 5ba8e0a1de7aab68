// Reading and evaluating audit policies, and redaction. specs/system/differential compares rules with kube-apiserver's.
import { readFileSync } from 'node:fs';
import fc from 'fast-check';
import { stringify } from 'yaml';
import { DEFAULT_AUDIT_POLICY } from '../../../actors/access/audit/default-policy.ts';
import { LEVELS, STAGES, settingsFor } from '../../../actors/access/audit/policy.ts';
import { checkedPolicy, parsePolicy } from '../../../actors/access/audit/read-policy.ts';
import { redactBody, redactText, redactUri } from '../../../actors/access/audit/redaction.ts';
import { TroupeError } from '../../../schemas/errors.ts';

const HEAD = 'apiVersion: audit.k8s.io/v1\nkind: Policy\n';
const SEEDED = { seed: 67, numRuns: 100 };
const parse = (text: string) => parsePolicy(Buffer.from(text), 'p.yaml');

test.each([
  ['', 'p.yaml: expected one audit Policy, found 0 documents'],
  [`${HEAD}rules: []`, 'p.yaml:3: rules: Required value: a policy needs at least one rule'],
  [`${HEAD.replace('v1', 'v1beta1')}rules: [{level: None}]`, 'p.yaml:1: apiVersion: Unsupported value'],
  [`${HEAD}rules:\n- level: metadata`, 'p.yaml:4: rules[0].level: Unsupported value: "metadata"'],
  [`${HEAD}rules:\n- level: None\n  user: [a]`, 'p.yaml:5: rules[0].user: Forbidden: unknown field'],
  [
    `${HEAD}rules:\n- level: None\n  users: a`,
    'p.yaml:5: rules[0].users: Invalid value: "a": must be a list',
  ],
  [`${HEAD}rules:\n- level: None\n  level: Request`, 'p.yaml:5: '],
  [
    `${HEAD}rules:\n- {level: None, nonResourceURLs: ["/a*/b"]}`,
    'rules[0].nonResourceURLs[0]: Invalid value',
  ],
  [
    `${HEAD}rules:\n- {level: None, nonResourceURLs: [/a], namespaces: [a]}`,
    'both regular resources and non-resource URLs',
  ],
  [`${HEAD}rules:\n- {level: None, resources: [{group: apps/v1}]}`, 'must be an API group without a version'],
  [`${HEAD}rules:\n- {level: None, resources: [{resourceNames: [a]}]}`, 'requires at least one resource'],
])('refuses %j', (text, message) => {
  expect(() => parse(text)).toThrow(message);
});

test("reads the documentation's policy, also as Windows saves it", () => {
  const [, text = ''] = /```yaml\n([^`]+)/.exec(readFileSync('docs/operations/audit.md', 'utf8'))!;
  expect(parse(text).rules).toHaveLength(3);
  expect(parsePolicy(Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le'), 'p.yaml')).toEqual(
    parse(text),
  );
});

test('any valid policy reads the same from YAML and JSON, and any other value is a BAD_REQUEST [long]', () => {
  const names = fc.array(fc.stringMatching(/^[a-z:*/]{0,8}$/), { maxLength: 2 });
  const fields = {
    level: fc.constantFrom(...LEVELS),
    users: names,
    verbs: names,
    namespaces: names,
    omitStages: fc.subarray([...STAGES]),
  };
  const rules = fc.array(fc.record(fields, { requiredKeys: ['level'] }), { minLength: 1, maxLength: 3 });
  const property = fc.property(rules, fc.jsonValue(), (given, other) => {
    const policy = { apiVersion: 'audit.k8s.io/v1', kind: 'Policy', rules: given };
    for (const text of [JSON.stringify(policy), stringify(policy, { version: '1.1' })])
      expect(parse(text)).toEqual(policy);
    expect(() => checkedPolicy({ ...policy, rules: [...given, other] }, '')).toThrow(TroupeError);
  });
  fc.assert(property, SEEDED);
});

test.each([
  [undefined, { verb: 'get', path: '/readyz/etcd' }, 'None'],
  [undefined, { verb: 'get', path: '/apis' }, 'Metadata'],
  ['system:authenticated', { verb: 'get', path: '/apis' }, 'None'],
  ['system:serviceaccounts', { verb: 'update', group: 'coordination.k8s.io', resource: 'leases' }, 'None'],
  ['system:nodes', { verb: 'create', resource: 'events' }, 'None'],
  ['system:nodes', { verb: 'get', resource: 'secrets' }, 'Metadata'],
  ['dev', { verb: 'create', resource: 'pods', subresource: 'exec' }, 'Metadata'],
  ['dev', { verb: 'create', group: 'rbac.authorization.k8s.io', resource: 'rolebindings' }, 'Request'],
])('by default, the level for the group %s and %j is %s', (group, request, level) => {
  const user = group ? { username: 'a', groups: [group] } : undefined;
  expect(settingsFor(DEFAULT_AUDIT_POLICY, user, request).level).toBe(level);
});

const CREDENTIALS = [
  `troupe_0123456789ab_${'5e'.repeat(32)}`,
  `troupe1.${'Zm9v'.repeat(10)}`,
  'eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJhIn0.c2lnbmF0dXJlLXRleHQ',
  `SU${'A7'.repeat(28)}`,
  '-----BEGIN EC PRIVATE KEY-----\nMHcCAQEE+/abcdefghijkl',
];

test('a credential or a Secret is removed wherever it is in a body', () => {
  const property = fc.property(
    fc.constantFrom(...CREDENTIALS),
    fc.string(),
    fc.jsonValue(),
    (credential, text, other) => {
      const secret = {
        kind: 'Secret',
        metadata: { name: 'a', annotations: { a: 'hunter2' } },
        stringData: { a: 'hunter2' },
      };
      const quoted = `${text} ${credential}`;
      const body = [
        other,
        { [quoted]: [quoted] },
        { items: [secret, JSON.stringify(JSON.stringify(secret)), stringify(secret)] },
      ];
      const { value } = redactBody(body, 1e6);
      expect(JSON.stringify(value)).toContain('"name":"a"');
      for (const hidden of [credential.slice(-12), 'hunter2'])
        expect(JSON.stringify(value)).not.toContain(hidden);
      expect(redactUri(`/a?command=${encodeURIComponent(quoted)}`, { verb: 'get' })).not.toContain(
        credential.slice(-12),
      );
    },
  );
  fc.assert(property, SEEDED);
});

test('references to Secrets and continue tokens stay', () => {
  const body = { ref: { kind: 'Secret', name: 'tls' }, continue: btoa('{"v":1}') };
  expect(redactBody(body, 1_000)).toEqual({ value: body, isConfidential: false });
});

test('long or deep input is handled', () => {
  for (const part of ['eyJ', 'kind ', 'data"', 'SU'])
    expect(redactText(part.repeat(300_000))).toBe(part.repeat(300_000));
  expect(redactBody(JSON.parse(`${'['.repeat(20_000)}${']'.repeat(20_000)}`), 1e6).value).toBeUndefined();
});
