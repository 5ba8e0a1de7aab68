// Follows the README as an unprivileged user in a fresh clone, and then once more in what the first time has left.
import { execFile, execFileSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { expectDemoSteps } from '../support/demo.ts';
import { npmEnvironment } from '../support/installed-package.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const README = readFileSync(join(ROOT, 'README.md'), 'utf8');
const NOBODY = 65_534;
/** The settings with which npm reaches its registry from this machine. */
const NPM_SETTINGS = ['registry', 'cafile', 'https-proxy'];

const blocksOf = (language: string) =>
  [...README.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)\n\`\`\`$`, 'gms'))].map(([, text]) => text!);
const [OPENING = '', INSTALL = '', TOOLS = '', FAILURES = ''] = blocksOf('sh');
const asOwner = (program: string, ...args: string[]) =>
  execFileSync(program, args, { cwd: ROOT, encoding: 'utf8' }).trim();

let home: string;
const npmSettings: Record<string, string> = { npm_config_audit: 'false' };

jest.setTimeout(900_000);

beforeAll(() => {
  home = mkdtempSync('/tmp/troupe-readme-');
  for (const name of NPM_SETTINGS) {
    const value = asOwner('npm', 'config', 'get', name);
    if (value !== 'null') npmSettings[`npm_config_${name.replace('-', '_')}`] = value;
  }
  // The working tree, so that the spec sees changes before they are committed.
  asOwner('git', 'clone', '--quiet', '--no-checkout', '--no-hardlinks', ROOT, join(home, 'troupe'));
  asOwner('git', '-C', join(home, 'troupe'), 'reset', '--quiet');
  for (const path of asOwner('git', 'ls-files', '--cached', '--others', '--exclude-standard').split('\n'))
    if (existsSync(join(ROOT, path))) cpSync(join(ROOT, path), join(home, 'troupe', path));
  for (const folder of ['service', 'only-node']) mkdirSync(join(home, folder));
  for (const name of ['node', 'npm', 'sh'])
    symlinkSync(asOwner('which', name), join(home, 'only-node', name));
  asOwner('chown', '-Rh', `${NOBODY}:${NOBODY}`, home);
});

afterAll(async () => {
  await shell('if [ -d ~/.local/state/troupe/dev ]; then troupe down --yes; fi');
  rmSync(home, { recursive: true, force: true });
});

/** Resolves to the standard output. Rejects unless the script exits with `expected`. */
function shell(script: string, expected = 0): Promise<string> {
  const PATH = `${home}/.local/bin:${dirname(process.execPath)}:/usr/local/bin:/usr/bin:/bin`;
  const { NODE_EXTRA_CA_CERTS } = npmEnvironment();
  const { TROUPE_NATS_RELEASES } = process.env;
  const env = { ...npmSettings, NODE_EXTRA_CA_CERTS, TROUPE_NATS_RELEASES, HOME: home, PATH };
  const options = { cwd: join(home, 'troupe'), env, uid: NOBODY, gid: NOBODY, maxBuffer: 2 ** 26 };
  // With -e, a failure before && would not end the script.
  const lines = script.replaceAll(' && ', '\n');
  // A reader answers on a terminal.
  const commands = lines.replace('doctor --fix', '$& --yes');
  return new Promise((done, fail) => {
    const child = execFile('/bin/sh', ['-ec', commands], options, (_, stdout, stderr) => {
      if (child.exitCode === expected) done(stdout);
      else fail(new Error(`${script}\nexited with ${child.exitCode}\n${(stdout + stderr).slice(-8_000)}`));
    });
  });
}

test('the README opens with two commands alone, and has no block that is not run here', () => {
  expect(OPENING).toBe('npm run demo\nnpm test');
  expect(README.match(/^```\w+/gm)!.map((fence) => fence.slice(3))).toEqual([
    'sh',
    'sh',
    'sh',
    'ts',
    'sh',
    'ts',
  ]);
});

describe.each(['first', 'second'])('the %s time', (time) => {
  test('the demo needs only Node.js', async () => {
    const output = await shell('PATH=~/only-node npm run demo');
    expectDemoSteps(output, 'simulated');
    for (const path of ['node_modules/jest', 'dist/lib'])
      expect([path, existsSync(join(home, 'troupe', path))]).toEqual([path, time === 'second']);
  });

  test('the quick specs pass', async () => {
    expect(await shell('npm test')).toMatch(/^\d+ passed, 0 failed$/m);
  });

  test('the command installs, and NATS clients and kubectl find the pod', async () => {
    expect(await shell(INSTALL)).toContain(`pod/nginx-pod ${time === 'first' ? 'created' : 'unchanged'}`);
    const output = await shell(`nats() { node specs/support/nats-command.mjs "$@"; }\n${TOOLS}`);
    expect(output).toMatch(/"kind":"PodList".*"name":"nginx-pod"/);
    expect(output).toMatch(/"name":"nginx-pod".*"actor":\{/);
    expect(output).toMatch(/^nginx-pod +\d\/1 /m);
  });

  test('each program prints what its last comment says', async () => {
    await shell(`cd ../service\n${/`(npm install \.\.[^`]+)`/.exec(README)![1]}`);
    const commands = [...README.matchAll(/`(npx tsx (\S+))`/g)];
    for (const [index, program] of blocksOf('ts').entries()) {
      const [, command, file] = commands[index]!;
      writeFileSync(join(home, 'service', file!), program);
      expect(await shell(`cd ../service\n${command}`)).toBe(`${program.split('// ').at(-1)}\n`);
    }
  });

  test('each simulation finds an outage', async () => {
    const outputs: string[] = [];
    for (const command of FAILURES.split('\n')) outputs.push(await shell(command, 1));
    expect(outputs).toEqual([
      expect.stringContaining('pdb-blocks-drain'),
      expect.stringContaining('violated service-available'),
    ]);
  });
});
