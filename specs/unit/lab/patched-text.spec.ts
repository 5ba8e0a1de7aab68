// A patch changes only the bytes of its field, in any layout of YAML and JSON.
import fc from 'fast-check';
import { parseAllDocuments } from 'yaml';
import { valueAt, withField } from '../../../lab/check/patch.ts';
import { withDocuments } from '../../../lab/check/patched-text.ts';
import { parseDocuments } from '../../../schemas/manifest.ts';

const read = (text: string) => parseDocuments(text, 'a.yaml').map(({ value }) => value);
const patch = (text: string, path: string, value: unknown) =>
  withDocuments(text, 'a.yaml', withField(read(text), path, value));

const SCALARS = [
  '0400',
  '0x1F',
  '1e3',
  '1.10',
  '1_000',
  'yes',
  '~',
  "'it''s'",
  '"a\\tb # c"',
  'é😀',
  '2001-01-01',
  '{}',
  '[ ]',
];
const VALUES = [
  8080,
  true,
  'TCP',
  '0400',
  'no',
  '',
  'a: b, #c',
  'one\ntwo\n',
  {},
  [],
  { a: { b: [1, { c: 'x\ny' }] } },
  ['y', [2]],
];

/** Writes a document, and records where each field is, without the parser. */
function generate(choices: Iterator<number>) {
  const pick = <T>(list: readonly T[]): T => list[choices.next().value % list.length]!;
  const [eol, isJson] = [pick(['\n', '\r\n']), pick([false, false, true])];
  const fields: { path: string; start: number; end: number; isOnly: boolean }[] = [];
  let text = isJson ? '' : pick(['', '\uFEFF', `# head${eol}---${eol}`]);
  const collection = (path: string, depth: number, column: number, isFlow: boolean, isList: boolean) => {
    const line = eol + ' '.repeat(column);
    const count = pick([1, 2, 3]);
    const gap = isFlow ? pick([' ', `${line} `]) : '';
    if (isFlow) text += (isList ? '[' : '{') + gap;
    for (let index = 0; index < count; index += 1) {
      if (index > 0) text += isFlow ? `,${gap}` : pick([line, eol + line, `${line}# above${line}`]);
      const [start, own] = [text.length, isList ? `${path}[${index}]` : `${path}.k${index}`];
      text += isList ? (isFlow ? '' : '-') : isJson ? `"k${index}":` : `k${index}:`;
      const [shape, hasItems] = [
        depth < 3 ? pick(['scalar', 'flow', 'block', 'block']) : 'scalar',
        pick([true, false]),
      ];
      if (shape === 'block' && !isFlow) {
        const inner = column + (isList ? 2 : pick(hasItems ? [0, 2] : [2, 4]));
        text += isList ? ' ' : eol + ' '.repeat(inner);
        collection(own, depth + 1, inner, false, hasItems);
      } else if (!isFlow && pick([true, false, false, false])) {
        text += pick(['', ` |${line}  a${line}  b`, ` >-${line}  a`, ` a${line}  b`]);
      } else {
        text += pick([' ', '   ']);
        if (shape === 'scalar') text += pick(isJson ? ['1.10', '"\\u00e9"', 'null', '{}'] : SCALARS);
        else collection(own, depth + 1, column + 1, true, hasItems);
        if (!isFlow) text += pick(['', '  # beside']);
      }
      fields.push({ path: own, start, end: text.length, isOnly: count === 1 });
    }
    if (isFlow) text += gap + (isList ? ']' : '}');
  };
  collection('[0]', 0, 0, isJson, false);
  text += isJson ? eol : pick([eol, `${eol}---${eol}mode:   0755`]);
  return { text, field: pick(fields), value: pick(VALUES), isJson, pick };
}

function forAll(holds: (sample: ReturnType<typeof generate>) => void) {
  const samples = fc.noBias(fc.infiniteStream(fc.nat())).map(generate);
  fc.assert(fc.property(samples, holds), {
    seed: Number(process.env.SEED ?? 1),
    numRuns: Number(process.env.RUNS ?? 80),
  });
}

function expectValid(text: string, isJson: boolean) {
  if (isJson) expect([JSON.parse(text)]).toEqual(read(text));
  else expect(parseAllDocuments(text).flatMap(({ errors }) => errors)).toEqual([]);
}

test('setting a field keeps every byte before and after it [long]', () => {
  forAll(({ text, field: { path, start, end }, value, isJson }) => {
    const result = patch(text, path, value);
    expect(read(result)).toEqual(withField(read(text), path, value));
    expect([result.slice(0, start), result.slice(end - text.length)]).toEqual([
      text.slice(0, start),
      text.slice(end),
    ]);
    expectValid(result, isJson);
  });
});

test('adding a field or an item only inserts bytes, in one place', () => {
  forAll(({ text, field, value, isJson, pick }) => {
    const path = field.path.replace(/(\.k\d|\[\d\])$/, '');
    const old = valueAt(read(text), path) as object;
    const wanted = Array.isArray(old)
      ? pick([
          [...old, value],
          [value, ...old],
        ])
      : { ...old, added: value };
    const result = patch(text, path, wanted);
    let same = 0;
    while (same < text.length && text[same] === result[same]) same += 1;
    expect(result.slice(0, same) + result.slice(same + result.length - text.length)).toBe(text);
    expect(valueAt(read(result), path)).toEqual(wanted);
    expectValid(result, isJson);
  });
});

test('removing a field takes only its text and a separator', () => {
  forAll(({ text, field: { path, start, end, isOnly }, isJson }) => {
    fc.pre(!isOnly && !path.endsWith(']'));
    const result = patch(text, path, undefined);
    const [before, after] = [
      text.slice(0, start).replace(/,?\s*$/, ''),
      text.slice(end).replace(/^,?\s*/, ''),
    ];
    const between = result.slice(before.length, result.length - after.length);
    expect([before + between + after, between]).toEqual([result, expect.stringMatching(/^,?\s*$/)]);
    expectValid(result, isJson);
  });
});

// biome-ignore format: a table
test.each([
  ['a: {mode: 0400, port: 80}', '[0].a.port', 8080, 'a: {mode: 0400, port: 8080}'],
  ["a: 'x' # why\r\nb: 1\n", '[0].a', 'y', "a: 'y' # why\r\nb: 1\n"],
  ['a: ["it\\\'s", 1]', '[0].a[1]', 2, 'a: ["it\\\'s", 2]'],
  ['a: 1\ra: 2\r', '[0].a', 3, 'a: 1\ra: 3\r'],
  ['{"a":1}{"a":1.0}', '[1].a', 'b', '{"a":1}{"a":"b"}'],
  ['---\n---#c\na: 1\n---\n\uFEFFb: 1', '[1].b', 2, '---\n---#c\na: 1\n---\n\uFEFFb: 2'],
  ['a:\n- 01 # one\n- 02\n- 03 # three\n', '[0].a', [1, 3], 'a:\n- 01 # one\n- 03 # three\n'],
  ['a: |+\n  x\n\n', '[0].b', 1, 'a: |+\n  x\n\nb: 1\n'],
  ['a:\n  b: 1\nc: 02', '[0].a.b', undefined, 'a: {}\nc: 02'],
  ['a: 1\n---\nb: 02\n', '[0]', undefined, '\n---\nb: 02\n'],
])('patches %j', (text, path, value, expected) => {
  expect(patch(text, path, value)).toBe(expected);
});

test.each([
  ['a: &x {b: 1}\nc: *x', '[0].a.b', 2],
  ['a: &x {b: 1}\nc: *x', '[0].c.b', 2],
  ['a: &x 1\nc: *x', '[0].a', undefined],
  ['a: {b: 1, <<: {b: 3}}', '[0].a.b', 2],
  ['a: !!str 1', '[0].a', 2],
  ['a: 1\na: 2\nb: 3', '[0].a', undefined],
])('refuses %j, in which a change of %s would have another effect', (text, path, value) => {
  expect(() => patch(text, path, value)).toThrow('a.yaml must be changed by hand');
});
