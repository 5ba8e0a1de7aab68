// A small fake clone with the real setup, whose tools are stubs. Each test of the importing file gets a new one.
import { spawnSync } from 'node:child_process';
import { chmod, cp, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const SETUP = join(__dirname, '../../setup');
const LOCK = JSON.stringify({ packages: { 'node_modules/typescript': { version: '1.0.0' } } });
export const TSC = 'node_modules/typescript/bin/tsc';
export const BIOME = 'node_modules/@biomejs/biome/bin/biome';
export const JEST = 'node_modules/jest/bin/jest.js';
export const NEWER_SERVER = 'node_modules/.cache/nats-server';
const SHOW = 'console.log(JSON.stringify(process.argv.slice(2)));';

export let root: string;

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'troupe-clone-'));
  await cp(SETUP, join(root, 'setup'), { recursive: true });
  await write({
    'setup/debian.json': '{ "packages": [] }',
    'package-lock.json': LOCK,
    'node_modules/.package-lock.json': LOCK,
    'tsconfig.json': '{}',
    'tsconfig.build.json': '{ "include": ["index.ts", "cli", "lab"] }',
    'package.json': '{ "dependencies": {} }',
    'lab/index.ts': '',
    'index.ts': '',
    'cli/main.ts': '',
    'dist/index.js': '',
    'dist/types/index.d.ts': '',
    'setup/bundle.mjs': `import { mkdirSync, writeFileSync } from 'node:fs';
      export function bundle(root) {
        for (const path of ['bin/main.js', 'lib/index.js', 'web/main.js']) {
          mkdirSync(root + '/dist/' + path.split('/')[0], { recursive: true });
          writeFileSync(root + '/dist/' + path, ${JSON.stringify(`${SHOW} process.exit(5);`)});
        }
      }`,
    'setup/demo-build.mjs': `import { bundle } from './bundle.mjs';
      export const bundleForDemo = (root) => bundle(root) ?? true;`,
    [TSC]: '',
    [BIOME]: '',
    'specs/conformance/c.spec.ts': '',
    'setup/debian-specs.json': '{ "packages": [] }',
    'specs/unit/a.spec.ts': '',
    'specs/system/b.spec.ts': '',
    [NEWER_SERVER]: '#!/bin/sh\necho nats-server: v2.15.1\n',
  });
  await chmod(join(root, NEWER_SERVER), 0o755);
});

afterEach(async () => {
  await rm(root, { recursive: true, force: true });
});

export async function write(contents: Record<string, string>): Promise<void> {
  for (const [path, text] of Object.entries(contents)) {
    await mkdir(join(root, path, '..'), { recursive: true });
    await writeFile(join(root, path), text);
  }
}

/** The clone's stub programs take precedence over the machine's. */
export function environment(): NodeJS.ProcessEnv {
  const PATH = `${join(root, 'bin')}:${process.env.PATH}`;
  return { ...process.env, NATS_SERVER: '', KUBECTL: 'own', CONTAINERD_2: '/bin/true', PATH };
}

export function bootstrap(...args: string[]): { status: number | null; stdout: string; stderr: string } {
  const argv = [join(root, 'setup/bootstrap.mjs'), ...args];
  const options = { encoding: 'utf8', env: environment() } as const;
  const { status, stdout, stderr } = spawnSync(process.execPath, argv, options);
  return { status, stdout, stderr: stderr.replace(/\d+\.\d s/g, '0.0 s') };
}
