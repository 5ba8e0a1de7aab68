// Reading registries.yaml, and the files that it generates beside the user's own in `certs.d`.
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { parseNodeFlags } from '../../../../cli/up/node-flags.ts';
import { NO_REGISTRIES, parseRegistries } from '../../../../drivers/runtime/containerd/registries-file.ts';
import { hostsFiles, writeHostsFiles } from '../../../../drivers/runtime/containerd/registry-hosts.ts';
import { TroupeError } from '../../../../schemas/errors.ts';

const directory = mkdtempSync(join(tmpdir(), 'troupe-certs-'));
afterAll(() => rmSync(directory, { recursive: true }));

const parse = (text: string) => parseRegistries(text, 'r.yaml');
const PULL = 'capabilities = ["pull", "resolve"]';

function linesOf(text: string, replacements = {}): Record<string, string[]> {
  const files = [...hostsFiles(replacements, parse(text))];
  return Object.fromEntries(files.map(([name, content]) => [name, content.split('\n').slice(1, -1)]));
}

test('mirrors keep their order, get the TLS settings of their host, and fall back to the registry', () => {
  const text = `
    mirrors: { docker.io: { endpoint: ["b.example:443", "http://a.example/v2/hub/"] } }
    configs: { "b.example:443": { tls: { insecure_skip_verify: true, ca_file: } } }`;
  expect(linesOf(text)).toEqual({
    'docker.io': [
      '[host]',
      ...['[host."https://b.example:443"]', PULL, 'skip_verify = true'],
      ...['[host."http://a.example/v2/hub"]', PULL, 'override_path = true'],
    ],
    'b.example:443': ['server = "https://b.example:443"', 'skip_verify = true', '[host]'],
  });
});

test('"*" applies only to registries without an entry', () => {
  const text = `
    mirrors: { "*": { endpoint: [https://m.example] } }
    configs: { docker.io: , "*": { tls: { insecure_skip_verify: true } } }`;
  const mirror = ['[host]', '[host."https://m.example"]', PULL, 'skip_verify = true'];
  expect(linesOf(text)).toEqual({ _default: ['skip_verify = true', ...mirror], 'docker.io': mirror });
});

test('--registry-mirror replaces the registry, and conflicts with a mirror in the file', () => {
  const flag = { 'docker.io': 'http://one' };
  expect(linesOf('', flag)).toEqual({ 'docker.io': ['server = "http://one"', PULL, '[host]'] });
  expect(() => linesOf('mirrors: { docker.io: }', flag)).toThrow('set a mirror for docker.io');
});

test.each([
  ['mirror: {}', ':1: the file has an unknown field; use mirrors, configs'],
  ['mirrors:\n  a:\n    endpoint: https://b', ':3: mirrors[a].endpoint must be a list of URLs'],
  ['mirrors:\n  a:\n    endpoint:\n    - ftp://b', ':4: mirrors[a].endpoint[0] must be an HTTP or HTTPS URL'],
  ['mirrors: { a: { endpoint: ["https://u:SECRET@b"] } }', 'must not contain credentials'],
  ['mirrors:\n  a:\n    rewrite: {}', ':3: mirrors[a] has a rewrite'],
  ['mirrors:\n  a: {}\n  ../b: {}', ':3: mirrors has an invalid registry'],
  ['mirrors:\n  a: {}\n  a: {}', ':3: a key is repeated'],
  ['configs: { docker.io: , "https://index.docker.io/v2": }', 'configs lists docker.io twice'],
  ['configs: { a: { auth: { username: u, password: 0123 } } }', 'password must be a string'],
  ['configs: { a: { auth: { username: u, password: x,SECRET } } }', 'auth has an unknown field'],
  ['configs: { a: { auth: { username: u, password: "SECRET\\n" } } }', 'must be one line'],
  ['configs: { a: { auth: { password: SECRET } } }', 'must have both username and password'],
  ['configs: { a: { auth: { auth: "u:SECRET" } } }', 'must be USERNAME:PASSWORD in base64'],
  ['configs: { "*": { auth: { username: u, password: SECRET } } }', 'to every registry'],
  ['configs: { a: { tls: { ca_file: missing.crt } } }', 'ca_file cannot be read: no such file'],
  ['configs: { a: { tls: { ca_file: package.json } } }', 'is not a PEM certificate'],
  ['configs: { a: { tls: { key_file: package.json } } }', 'must have both cert_file and key_file'],
  ['configs: {}\n---\nmirrors: {}', ':3: the file must have only one YAML document'],
])('rejects %j', (text, message) => {
  expect(() => parse(text)).toThrow(message);
  expect(() => parse(text)).not.toThrow('SECRET');
});

test('any document is either accepted with safe file names, or rejected with a clear error', () => {
  const words = 'mirrors configs endpoint auth tls username password ca_file * a:1 .. https://a __proto__';
  const word = fc.oneof(fc.constantFrom(...words.split(' ')), fc.string({ maxLength: 4 }));
  const entries = fc.dictionary(word, fc.anything({ key: word, values: [word, fc.boolean()], maxKeys: 2 }), {
    maxKeys: 2,
  });
  const property = fc.property(fc.constantFrom('mirrors', 'configs'), entries, (section, value) => {
    let names: string[] = [];
    try {
      names = Object.keys(linesOf(JSON.stringify({ [section]: value })));
    } catch (error) {
      expect(error).toBeInstanceOf(TroupeError);
    }
    for (const name of names) expect(name).toMatch(/^[\w[][^/]*$/);
  });
  fc.assert(property, { seed: 1, numRuns: 300 });
});

test('the flags normalize the pause image, and need the private containerd', () => {
  expect(parseNodeFlags({ pauseImage: 'me/pause' }, 'up').sandboxImage).toBe('docker.io/me/pause:latest');
  expect(() => parseNodeFlags({ pauseImage: 'a b' }, 'up')).toThrow('for "--pause-image" flag');
  expect(() => parseNodeFlags({ pauseImage: 'a', criSocket: '/s' }, 'up')).toThrow('--cri-socket does not');
  expect(() => parseNodeFlags({ privateRegistry: directory }, 'up')).toThrow('not a regular file');
});

test("replaces generated files, and keeps the user's", async () => {
  const write = (mirrors: Record<string, string>) =>
    writeHostsFiles(directory, hostsFiles(mirrors, NO_REGISTRIES));
  const put = (registry: string, name: string, text: string) => {
    mkdirSync(join(directory, registry), { recursive: true });
    writeFileSync(join(directory, registry, name), text);
  };
  await write({ 'a.example': 'http://one', 'b.example': 'http://two' });
  put('a.example', 'ca.crt', 'certificate');
  put('own.example', 'hosts.toml', 'server = "https://own.example"\n');
  await write({});
  const kept = ['a.example', 'a.example/ca.crt', 'own.example', 'own.example/hosts.toml'];
  expect(readdirSync(directory, { recursive: true }).sort()).toEqual(kept);
  await expect(write({ 'own.example': 'http://one' })).rejects.toThrow('not written by Troupe');
});
