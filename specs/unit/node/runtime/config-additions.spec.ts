// Additions to containerd's configuration: how they are read and merged. specs/system/node-settings.spec.ts runs them.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import fc from 'fast-check';
import { readConfigAdditions } from '../../../../drivers/runtime/containerd/config-additions.ts';
import { readsRegistryCredentials } from '../../../../drivers/runtime/containerd/config-trial.ts';
import {
  CRI,
  containerdConfig,
  containerdPaths,
  hasUserSettings,
} from '../../../../drivers/runtime/containerd/containerd-config.ts';
import { dottedKey, tomlEntries, tomlText } from '../../../../drivers/runtime/containerd/toml-keys.ts';

const folder = mkdtempSync('/tmp/troupe-additions-');
afterAll(() => rmSync(folder, { recursive: true }));

function read(text: string) {
  writeFileSync(`${folder}/more.toml`, text);
  return readConfigAdditions(`${folder}/more.toml`).entries;
}

const valuesOf = (text: string) =>
  new Map(tomlEntries(text, 'f').map(({ path, value }) => [dottedKey(path), value]));

test('entries are written with their names and types, and the last of a key wins', () => {
  const name = fc.oneof(fc.string({ maxLength: 2 }), fc.constant('__proto__'));
  const value = fc.oneof(
    fc.string(),
    fc.bigInt(-9n, 9n),
    fc.constantFrom(1, 0.5),
    fc.boolean(),
    fc.array(fc.string()),
  );
  const entry = fc.record({ path: fc.tuple(name, name), value });
  const property = fc.property(fc.array(entry), (entries) => {
    const expected = new Map(entries.map(({ path, value }) => [dottedKey(path), value]));
    expect(valuesOf(tomlText(entries))).toEqual(expected);
  });
  fc.assert(property, { seed: 1, numRuns: 50 });
});

test('a header, a dotted key and an inline table give the same entries', () => {
  for (const text of [
    '[a]\nb = 1\n[[a.c]]\nd = 2',
    'a.b = 1\r\na.c = [{ d = 2 }]',
    'a = { b = 1, c = [{ d = 2 }] }',
  ])
    expect(read(text)).toEqual([
      { path: ['a', 'b'], value: 1n },
      { path: ['a', 'c'], value: [{ d: 2n }] },
    ]);
});

test('a syntax error does not quote the file', () => {
  expect(() => read('a = "secret"\nb = secret')).toThrow(
    /^[^\n]*more.toml:2: invalid TOML: (?!.*secret)[^\n]+$/,
  );
});

test.each([
  ['\n[debug\nlevel = "info"', ':2: invalid TOML'],
  ['a = [1,\n2', ':2: invalid TOML'],
  ['a = """\n"""\nb = runsc', ':3: invalid TOML'],
  ['a = "open', ':1: invalid TOML'],
  ['a = { b = 1', ':1: invalid TOML'],
  ['{{ template "base" . }}', ':1: invalid TOML'],
  ['[debug]\nlevel = "info"\nlevel = "warn"', ':3: invalid TOML: trying to redefine'],
  [`${'a.'.repeat(32)}a = 1`, 'more than 32 nested tables'],
  ['a = [\n1,\n]\r\n# imports\r\nimports = [\n"a",\n"b",\n]\nb = 1\n', ':5: imports would replace'],
  ['version = 3', 'version must be 2'],
  ["[plugins.'io.containerd.cri.v1.runtime']\nenable_cdi = true", 'belongs to version 3'],
  ['grpc = { address = "/a" }', 'grpc.address is set by Troupe'],
  [`[${CRI}.registry.configs.a.auth]\npassword = "p"`, 'use --private-registry'],
  [`[${CRI}.containerd.runtimes.a.options]\nSystemdCgroup = true`, 'uses the cgroupfs driver'],
])('refuses %j', (text, cause) => {
  expect(() => read(text)).toThrow(cause);
});

const paths = containerdPaths('/n');
const machine = { cniConfDir: '/a', cniBinDir: '/b', ociRuntimes: [{ name: 'crun', path: '/crun' }] };

test('an addition changes only its own key', () => {
  const additions = read(`\ufeffversion = 2\ndebug.level = "info"\n[${CRI}]\nenable_cdi = true`);
  const expected = valuesOf(containerdConfig(paths, machine))
    .set('debug.level', 'info')
    .set(`${CRI}.enable_cdi`, true);
  expect(valuesOf(containerdConfig(paths, { ...machine, additions }))).toEqual(expected);
});

test('a running containerd is adopted only with the same additions and pause image', () => {
  const all = ['', 'oom_score = 1', 'oom_score = 2'].flatMap((text) =>
    ['a', 'b'].map((sandboxImage) => ({ sandboxImage, additions: read(text) })),
  );
  for (const running of all) {
    const text = containerdConfig(paths, { ...machine, ...running });
    expect(all.filter((wanted) => hasUserSettings(text, paths, wanted))).toEqual([running]);
  }
});

test('detects a containerd that drops the credentials of registries', async () => {
  const run = async () => ({ exitCode: 0, stdout: 'version = 4', stderr: '' });
  expect(await readsRegistryCredentials({ run, program: async (name) => name })).toBe(false);
});
