// Troupe and kubectl read the same generated files, and kubectl reads what Troupe prints. `SEED=7` picks other files.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { parseManifests, toYaml } from '../../schemas/manifest.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import { decodeText } from '../../schemas/yaml/encoding.ts';
import { kubectl } from '../support/kubectl.ts';

const seed = Number(process.env.SEED ?? 1);
const HEAD = { apiVersion: 'example.com/v1', kind: 'Sample', metadata: { name: 'sample' } };
const documentOf = (spec: string) => `${toYaml(HEAD)}spec:\n  ${spec}\n`;
const sample = <T>(arbitrary: fc.Arbitrary<T>, numRuns: number) => fc.sample(arbitrary, { seed, numRuns });
const joined = (parts: string[], maxLength: number) =>
  fc.array(fc.constantFrom(...parts), { minLength: 1, maxLength }).map((some) => some.join(''));

function kubectlReads(files: Buffer[]): unknown[] {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-yaml-'));
  try {
    for (const [index, bytes] of files.entries())
      writeFileSync(join(directory, `${1_000 + index}.yaml`), bytes);
    const args = ['label', '--local', '-f', directory, 'a=b', '-o', 'jsonpath={.spec}{"\\n"}'];
    const lines = execFileSync(kubectl, args, { encoding: 'utf8', maxBuffer: 1 << 26 })
      .trimEnd()
      .split('\n');
    return lines.map((line) => JSON.parse(line));
  } finally {
    rmSync(directory, { recursive: true });
  }
}

function troupeReads(files: Buffer[]): unknown[] {
  return files
    .flatMap((bytes) => orThrow(parseManifests(decodeText(bytes, 'file'), 'file')))
    .map(({ value }) => JSON.parse(JSON.stringify((value as { spec: unknown }).spec)));
}

function expectSame(specs: string[]): void {
  const files = specs.map((spec) => documentOf(spec));
  const theirs = kubectlReads([Buffer.from(files.join('---\n'))]);
  for (const [index, file] of files.entries()) {
    expect([specs[index], ...troupeReads([Buffer.from(file)])]).toEqual([specs[index], theirs[index]]);
  }
}

const WORDS = 'E404 . 0o440 0440 089 1e3 1e999 y N on oFF yEs 12:30 2024-03-05 1.10 = 0b-1 1234567.0'.split(
  ' ',
);
const numberLike = joined([...'00112789..__eE+-', '0x', '0o', '0b', '0X', 'f', '000'], 5).filter(
  (text) => text !== '-',
);

test('parses unquoted values and keys like kubectl', () => {
  expectSame([...WORDS, ...sample(numberLike, 1_500)].map((text) => `${text}: ${text}`));
});

test('accepts any indentation inside brackets and quotes like kubectl', () => {
  const gap = fc.constantFrom(' ', '\n', '\n ', '\n  ', '\n      ', '\n\n  ');
  const forms = fc.constantFrom(
    'a: [~"sh",~-c,~two~words~]',
    'a: {~b: 1,~c: [~2~],~}',
    'a: "one~two~"',
    "a: 'it''s~two'",
    'a:\n  - b: [~{c: "d~e"},~f~] # note\n    g: |\n      text\n  - [~1~]\n  - "x~y"',
  );
  const cases = sample(fc.tuple(forms, fc.array(gap, { minLength: 8, maxLength: 8 })), 300);
  expectSame(cases.map(([form, gaps]) => `${form.replaceAll('~', () => gaps.pop()!)}\n  z: 1`));
});

test('parses block scalars like kubectl', () => {
  const header = fc.constantFrom('|', '|-', '|+', '>', '>-', '>+', '|2', '>2');
  const lines = joined(
    ['\n', '\n    b', '\n      c ', '\n    \td', '\n    # e', '\n  ', '\n    ', '\n      '],
    5,
  );
  const end = fc.constantFrom('', '\n  z: 1', '\n# note');
  expectSame(
    sample(fc.tuple(header, lines, end), 400).map(([head, ...rest]) => `a: ${head}\n    a${rest.join('')}`),
  );
});

test('parses duplicate keys, aliases, merge keys, tags and other syntax like kubectl', () => {
  expectSame([
    'a: {b: 1}\n  a: {c: 2}',
    'a: &a {b: 1, c: 1}\n  d: {b: 2, <<: *a, c: 2}\n  e: {<<: [{b: 3}, *a], "<<": 4}',
    'a: &a 1\n  b: &b [*a]\n  c: &a 2\n  d: [*b, *a]',
    `a: &a {b: 1}\n  c: [${'*a, '.repeat(200)}]`,
    'a: [!!str 1, !!int "2", !!float 3, !!bool yes, !!null "", !!binary aGk=, !own 4, ! 5]',
    'a: !!set {b, c}\n  d: !!omap [e: 1]\n  f: !!map {}',
    'a: [cat, -, total:, -]\n  b: {c:1, d:}',
    'a: "it\\\'s \\\\\' \\x41\\e\\_"#note\n  b: [1]#note',
    'a:\tb\t# note\n  c: [1,\n\t2]',
    'a: [~, null, Null, nULL, 18446744073709551616, 0xffffffffffffffffff]\n  b:\n  constructor: 1',
    'a:\n    - b\n    -   c: 1\n        d: 2\n  e:\n   f\n     g',
  ]);
});

test('handles encodings, line endings, separators, JSON streams and lists like kubectl', () => {
  const yaml = documentOf('a: "é\n    😀"\n  b: |\n    one\n    two');
  const object = { ...HEAD, spec: { a: 'é/}"\\', b: [1.5, null] } };
  const json = JSON.stringify(object);
  const list = (items: unknown, kind = 'List') => ({ apiVersion: 'v1', kind, items });
  const texts = [
    yaml.trimEnd(),
    yaml.replaceAll('\n', '\r'),
    `${yaml}---\n${yaml}`.replaceAll('\n', '\r\n'),
    `---\n# note\n--- # note\n${yaml}...\n---#note\n${yaml}---\n\ufeff${yaml}---\nnull\n---`,
    `${json}${json}\n ${JSON.stringify(object, null, '\t')}\n`,
    `${json}\n---\n${yaml}---\n${json}`,
    json.replace('é/', '\\ud83d\\ude00\\/'),
    JSON.stringify(list([object, object])),
    JSON.stringify(list([{ metadata: HEAD.metadata, spec: { a: 1 } }], 'PodList')),
    toYaml(list(null)),
  ];
  const files = texts.flatMap((text) => {
    const utf16 = () => Buffer.from(`\ufeff${text}`, 'utf16le');
    return [Buffer.from(text), Buffer.from(`\ufeff${text}`), utf16(), utf16().swap16()];
  });
  expect(troupeReads(files)).toEqual(kubectlReads(files));
});

test('kubectl and Troupe both parse the YAML that Troupe prints', () => {
  const parts = [
    ...'aaa  \n\n\n\t\r#:-?"\'\\|>%@`*&![{,~\0\x1b\x7f\x85\xa0\u2028\ufeff😀',
    '---',
    '...',
    '<<',
  ];
  const strings = [
    ...WORDS,
    '',
    '<<',
    ...sample(fc.oneof(numberLike, joined(parts, 6), joined([...'ab \n\t#'], 8)), 1_500),
  ];
  const specs = [
    { numbers: [1e21, 1e-7, 0.5, -3] },
    ...strings.map((text) => ({ [text]: [text, { text }] })),
  ];
  const files = [Buffer.from(specs.map((spec) => toYaml({ ...HEAD, spec })).join('---\n'))];
  expect(kubectlReads(files)).toEqual(specs);
  expect(troupeReads(files)).toEqual(specs);
});
