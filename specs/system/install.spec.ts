// Troupe installs from sources without node_modules or dist, and gives a working command, library and type declarations.
// npm runs the steps of `npm ci && npm pack` for that. package.spec.ts tests the tarball of the checkout.
import { readFile, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { INSTALL_TIMEOUT_MS, type InstalledPackage, installPackage } from '../support/installed-package.ts';
import { startMirror, until } from '../support/real-cluster.ts';

const MODULES = resolve(import.meta.dirname, '../../node_modules');
const POD = `{ apiVersion: v1, kind: Pod, metadata: { name: hello }, spec: { restartPolicy: Never,
  containers: [{ name: main, image: busybox, command: [echo, installed] }] } }`;
const PROGRAM = `
import { readFileSync } from 'node:fs';
import { type Pod, startCluster } from 'troupe';
await using cluster = await startCluster();
await cluster.apply(readFileSync('node_modules/troupe/examples/nginx-pod.yaml', 'utf8'));
const pod: Pod = await cluster.pod('nginx-pod').until(({ status }) => status?.phase === 'Running', { withinMs: 60_000 });
console.log(pod.metadata.name, pod.status?.phase);
`;

describe('installed from git', () => {
  let installed: InstalledPackage;
  beforeAll(async () => {
    installed = await installPackage('git');
  }, INSTALL_TIMEOUT_MS);
  afterAll(() => installed?.remove());

  test('the package includes its license', async () => {
    const license = await readFile(join(installed.directory, 'node_modules/troupe/LICENSE'), 'utf8');
    expect(license).toMatch(/Apache License\s+Version 2\.0/);
  });

  test('a TypeScript program compiles against the library and runs a pod', async () => {
    const { directory, run } = installed;
    await writeFile(join(directory, 'main.ts'), PROGRAM);
    const options = '--strict --module nodenext --target es2022 --lib esnext --types node'.split(' ');
    const compiler = join(MODULES, 'typescript/bin/tsc');
    await run(process.execPath, compiler, ...options, '--typeRoots', join(MODULES, '@types'), 'main.ts');
    expect(await run(process.execPath, 'main.js')).toBe('nginx-pod Running\n');
  }, 180_000);

  test('the command starts a cluster and runs a container', async () => {
    const { directory, bin, run } = installed;
    const state = join(directory, 'state');
    const troupe = (...args: string[]) => run(bin, '--context-file', join(state, 'context.json'), ...args);
    await writeFile(join(directory, 'pod.yaml'), `---\n${POD}`);
    const mirror = await startMirror();
    try {
      await run(bin, 'up', '--detach', '--directory', state, '--registry-mirror', mirror.url);
      expect(await troupe('apply', '-f', 'pod.yaml')).toBe('pod/hello created\n');
      await until(
        'the pod completes',
        async () => (await troupe('get', 'pods')).includes('Completed') || undefined,
        90_000,
      );
      expect(await troupe('logs', 'hello')).toBe('installed\n');
    } finally {
      await mirror.stop();
      await run(bin, 'down', '--yes', '--directory', state);
    }
  }, 300_000);
});
