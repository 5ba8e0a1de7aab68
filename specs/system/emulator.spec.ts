// The initramfs of the emulated machine, listed with cpio. specs/kernel verifies that it boots.
import { spawnSync } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { SETUP } from '../unit/setup/in-node.ts';

jest.setTimeout(30_000);

test('the initramfs contains busybox, init, and the required kernel modules with their dependencies', async () => {
  const modules = await mkdtemp(join(tmpdir(), 'troupe-modules-'));
  const paths = [
    'net/9pnet.ko',
    'net/9pnet_virtio.ko',
    'fs/9p.ko',
    'fs/overlay.ko',
    'drivers/virtio_pci.ko',
    'x.ko',
  ];
  for (const path of paths) {
    await mkdir(join(modules, '6.1', path, '..'), { recursive: true });
    await writeFile(join(modules, '6.1', path), path);
  }
  const needed = [
    'fs/9p.ko: net/9pnet.ko',
    'net/9pnet_virtio.ko: net/9pnet.ko',
    'fs/overlay.ko:',
    'drivers/virtio_pci.ko:',
  ];
  await writeFile(join(modules, '6.1/modules.dep'), `${[...needed, 'net/9pnet.ko:', 'x.ko:'].join('\n')}\n`);
  const code = `import { initramfs } from ${JSON.stringify(pathToFileURL(join(SETUP, 'emulator/initramfs.mjs')).href)};
    process.stdout.write(initramfs(${JSON.stringify({ modules, version: '6.1' })}));`;
  const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', code], { maxBuffer: 2 ** 26 });
  const list = spawnSync('busybox', ['cpio', '-t'], { input: stdout, encoding: 'utf8' });
  const files = list.stdout.split('\n').filter((path) => /^init$|busybox$|\.(ko|dep)$/.test(path));
  expect(files.map((path) => path.replace('lib/modules/6.1/', '')).sort()).toEqual(
    ['bin/busybox', 'init', 'modules.dep', ...paths.filter((path) => path !== 'x.ko')].sort(),
  );
  await rm(modules, { recursive: true });
});
