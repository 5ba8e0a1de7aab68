// Server-side apply. The expected results are those of kube-apiserver 1.34 for the same input.
import { serverSideApply } from '../../../actors/resources/verbs/ownership/apply.ts';
import { withManagedFields } from '../../../actors/resources/verbs/ownership/managed-fields.ts';
import { managedAfterUpdate } from '../../../actors/resources/verbs/ownership/update.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { podKind } from '../../../schemas/pod/kind.ts';

const now = '2026-01-01T00:00:00Z';
const pod = (spec: object, metadata: object = {}) =>
  ({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web', ...metadata }, spec }) as unknown as KubeObject;
const apply = (current: KubeObject | undefined, document: KubeObject, manager: string, force = false) =>
  serverSideApply(current, document, { kind: podKind, manager, force, now });
const update = (before: KubeObject, after: KubeObject) =>
  withManagedFields(after, managedAfterUpdate(before, after, { kind: podKind, manager: 'hand', now }));
const ownersOf = ({ metadata }: KubeObject) =>
  (metadata.managedFields ?? []).map(({ manager, fieldsV1 }) => `${manager} ${JSON.stringify(fieldsV1)}`);

test.each([
  ['abc', 'x', 'abcx'],
  ['abc', 'bx', 'abcx'],
  ['abc', 'cxa', 'bcxa'],
  ['abcd', 'db', 'acdb'],
  ['ab', 'xa', 'xab'],
  ['abcd', 'xdya', 'bcxdya'],
  ['abcde', 'ebz', 'acdebz'],
])(
  'merges live containers %s with containers %s of another manager in the order %s',
  (live, applied, expectedOrder) => {
    const named = (names: string) => pod({ containers: [...names].map((name) => ({ name })) });
    const { spec } = apply(apply(undefined, named(live), 'one'), named(applied), 'two');
    expect((spec!.containers as { name: string }[]).map(({ name }) => name).join('')).toBe(expectedOrder);
  },
);

test('keeps a field that two managers own until both stop applying it', () => {
  const manifest = (spec: object) => pod({ priority: 1, ...spec });
  const first = apply(undefined, manifest({ hostname: 'a', subdomain: 'b' }), 'one');
  const still = apply(apply(first, manifest({ hostname: 'a' }), 'two'), manifest({}), 'one');
  expect(still.spec).toEqual({ priority: 1, hostname: 'a' });
  const none = apply(still, manifest({}), 'two');
  expect(none.spec).toEqual({ priority: 1 });
  expect(ownersOf(none)).toEqual(['one {"f:spec":{"f:priority":{}}}', 'two {"f:spec":{"f:priority":{}}}']);
});

test('treats nodeSelector as atomic, so different keys conflict', () => {
  const first = apply(undefined, pod({ nodeSelector: { zone: 'a' } }), 'one');
  expect(() => apply(first, pod({ nodeSelector: { disk: 'ssd' } }), 'two')).toThrow(
    'Apply failed with 1 conflict: conflict with "one": .spec.nodeSelector',
  );
  expect(apply(first, pod({ nodeSelector: { disk: 'ssd' } }), 'two', true).spec).toEqual({
    nodeSelector: { disk: 'ssd' },
  });
});

test('an update takes over the fields that it changes', () => {
  const applied = apply(undefined, pod({ hostname: 'a', subdomain: 's' }), 'one');
  const changed = update(applied, { ...applied, spec: { hostname: 'b', subdomain: 's' } });
  expect(ownersOf(changed)).toEqual([
    'one {"f:spec":{"f:subdomain":{}}}',
    'hand {"f:spec":{"f:hostname":{}}}',
  ]);
  expect(update(changed, changed)).toEqual(changed);
});

test('clears managedFields with [{}], and ignores malformed entries', () => {
  const applied = apply(undefined, pod({ hostname: 'a' }), 'one');
  const withFields = (managedFields: object[]) =>
    ({ ...applied, metadata: { ...applied.metadata, managedFields } }) as KubeObject;
  expect(update(applied, withFields([{}])).metadata.managedFields).toBeUndefined();
  const malformed = withFields([
    { manager: 'x', fieldsV1: { 'k:{': {}, __proto__: {}, 'f:spec': { 'f:hostname': 7 } } },
  ]);
  expect(apply(malformed, pod({ hostname: 'b' }), 'two').spec).toEqual({ hostname: 'b' });
});
