import { KINDS } from '../../../schemas/built-in-kinds.ts';
import { findKind, kindOf } from '../../../schemas/kinds.ts';

test.each([
  ['po', 'Pod'],
  ['pod', 'Pod'],
  ['pods', 'Pod'],
  ['Pod', 'Pod'],
  ['PODS', 'Pod'],
  ['pods.v1', 'Pod'],
  ['no', 'Node'],
  ['ns', 'Namespace'],
  ['ev', 'Event'],
  ['cm', 'ConfigMap'],
  ['secrets', 'Secret'],
])('the name %s resolves to the kind %s', (name, kind) => {
  expect(findKind(name)?.kind).toBe(kind);
});

test('unknown names resolve to no kind', () => {
  expect(['', 'pods.v2', 'pods.apps', 'constructor'].map(findKind)).toEqual(Array(4).fill(undefined));
});

test("finds a kind by an object's apiVersion and kind", () => {
  for (const kind of KINDS) expect(kindOf(kind)).toBe(kind);
  expect(kindOf({ apiVersion: 'v2', kind: 'Pod' })).toBeUndefined();
});

test('no two kinds share a name or short name', () => {
  const names = KINDS.flatMap((kind) => [...new Set([kind.plural, kind.singular, ...kind.shortNames])]);
  expect(new Set(names).size).toBe(names.length);
});
