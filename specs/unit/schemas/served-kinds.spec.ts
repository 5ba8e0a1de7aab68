// The shortcuts of `ServedKinds` must give the results of a table of all kinds.
import { KINDS, SERVED_KINDS } from '../../../schemas/built-in-kinds.ts';
import { groupOf, resourceOf } from '../../../schemas/kind.ts';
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

test('SECRET_PLURAL names the confidential kind', () => {
  expect(KINDS.filter(({ confidential }) => confidential).map(({ plural }) => plural)).toEqual([
    SECRET_PLURAL,
  ]);
});
