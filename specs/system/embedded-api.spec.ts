// The installed package as a test environment: an operator, kubectl, and the programs of the embedding guide.
import { copyFile, readFile, symlink, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { transform } from 'esbuild';
import { INSTALL_TIMEOUT_MS, type InstalledPackage, installPackage } from '../support/installed-package.ts';
import { kubectl } from '../support/kubectl.ts';
import { startMirror } from '../support/real-cluster.ts';

const ROOT = resolve(import.meta.dirname, '../..');
let installed: InstalledPackage;

beforeAll(async () => {
  installed = await installPackage();
  await symlink(
    join(ROOT, 'node_modules/@kubernetes'),
    join(installed.directory, 'node_modules/@kubernetes'),
  );
  for (const file of ['widget-operator.mjs', 'widget-operator-check.mjs']) {
    await copyFile(join(ROOT, 'specs/support', file), join(installed.directory, file));
  }
}, INSTALL_TIMEOUT_MS);
afterAll(() => installed?.remove());

test.each(['real', 'virtual'])(
  'an operator and kubectl work in %s time',
  async (time) => {
    expect(await installed.run(process.execPath, 'widget-operator-check.mjs', time, kubectl)).toBe(
      'passed\n',
    );
  },
  180_000,
);

test('the programs of the embedding guide print what their comments say', async () => {
  const guide = await readFile(join(ROOT, 'docs/guides/embedding.md'), 'utf8');
  const programs = [...guide.matchAll(/```ts\n(import[\s\S]+?)```/g)].map(([, code]) => code!);
  expect(programs).toHaveLength(10);
  const state = join(installed.directory, 'state');
  const mirror = await startMirror();
  try {
    for (const program of programs) {
      const local = program.replace(
        "'/var/lib/my-service'",
        `'${state}', registryMirrors: { _default: '${mirror.url}' }`,
      );
      const { code } = await transform(local, { loader: 'ts', target: 'node20' });
      await writeFile(join(installed.directory, 'guide.js'), code);
      const expected = [...program.matchAll(/; \/\/ (.+\n)/g)].map(([, line]) => line).join('');
      expect(await installed.run(process.execPath, 'guide.js')).toBe(expected);
    }
  } finally {
    await mirror.stop();
    await installed.run(installed.bin, 'down', '--yes', '--directory', state);
  }
}, 240_000);
