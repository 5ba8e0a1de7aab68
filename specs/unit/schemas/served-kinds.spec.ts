// The tables of built-in kinds, with and without the schemas of a cluster's kinds.
import { KINDS, SERVED_KINDS } from '../../../schemas/built-in-kinds.ts';
import { CLUSTER_KIND_NAMES } from '../../../schemas/cluster-kind-names.ts';
import { FREQUENT_COLUMNS } from '../../../schemas/columns/frequent-kinds.ts';
import { groupOf, type Kind, resourceOf } from '../../../schemas/kind.ts';
import { registerKinds, STANDALONE_KINDS, withVersions } from '../../../schemas/kind-table.ts';
import { KindTable, kindOfPlural, SECRET_PLURAL, ServedKinds } from '../../../schemas/kinds.ts';

test('every built-in kind is found by its type, its plural and its names', () => {
  const whole = new KindTable(SERVED_KINDS);
  const named = new ServedKinds([]);
  const wrong = SERVED_KINDS.filter((kind) => {
    const [version, group] = [kind.apiVersion.split('/').at(-1), groupOf(kind)];
    const names = [kind.plural, resourceOf(kind), kind.kind, ...kind.shortNames].flatMap((name) =>
      ['', `.${group}`, `.${version}.${group}`].map((suffix) => name + suffix),
    );
    return (
      new ServedKinds([]).of(kind) !== kind ||
      kindOfPlural(kind.plural) !== kind ||
      names.some((name) => named.find(name) !== whole.find(name))
    );
  });
  expect(wrong.map(({ plural }) => plural)).toEqual([]);
});

test('without its schema, each kind has the same names and scope', () => {
  const namesOf = (kinds: readonly Kind[]) =>
    kinds
      .map((one) => [
        one.plural,
        one.apiVersion,
        one.kind,
        one.resource,
        one.singular,
        one.shortNames,
        one.namespaced,
      ])
      .sort();
  expect(namesOf(withVersions([...STANDALONE_KINDS, ...CLUSTER_KIND_NAMES]))).toEqual(namesOf(SERVED_KINDS));
});

test('a table that was read before the registration has the schemas after it', () => {
  const table = new ServedKinds([]);
  try {
    registerKinds(CLUSTER_KIND_NAMES);
    expect(table.find('po')).toBe(CLUSTER_KIND_NAMES[0]);
  } finally {
    registerKinds(SERVED_KINDS);
  }
  expect(table.find('po')).toBe(KINDS[0]);
});

test('SECRET_PLURAL names the confidential kind', () => {
  expect(KINDS.filter(({ confidential }) => confidential).map(({ plural }) => plural)).toEqual([
    SECRET_PLURAL,
  ]);
});

test('the columns that get prints without the schemas are those of the kinds', () => {
  for (const [plural, columns] of FREQUENT_COLUMNS) expect(kindOfPlural(plural)?.columns).toBe(columns);
});
