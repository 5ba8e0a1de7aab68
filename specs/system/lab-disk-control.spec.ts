// The guard of the calls that stop, freeze or fill a file system. Every path that they get here is on a scratch image,
// so that a broken guard cannot reach the computer's disk.
import { mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { loopDevices } from '../../drivers/storage/real-images.ts';
import { controlDisk, type Disk, type DiskAction } from '../../lab/machines/disk-control.ts';
import {
  createNodeDisk,
  imagesOf,
  powerCutWarning,
  shutDownDisk,
  unmountDisk,
} from '../../lab/machines/node-disk.ts';
import { runChecked } from '../../lab/machines/tools.ts';
import { until } from '../support/real-cluster.ts';

const machines = [mkdtempSync('/tmp/tdisk-'), mkdtempSync('/tmp/tdisk-')];
const [own, other] = machines.map((machine) => imagesOf(machine)[0]) as [Disk, Disk];
const write = ({ mountPoint }: Disk, name: string) =>
  writeFile(join(mountPoint, name), 'text', { flush: true });

beforeAll(async () => {
  for (const machine of machines) await createNodeDisk(machine);
  mkdirSync(join(other.mountPoint, 'unmounted'));
  symlinkSync(other.mountPoint, join(own.mountPoint, 'link'));
}, 60_000);

afterAll(async () => {
  for (const machine of machines) {
    await shutDownDisk(machine);
    await unmountDisk(machine);
    rmSync(machine, { recursive: true });
  }
}, 60_000);

/** Does not rely on the code under test. */
function requireScratchImages(): void {
  const devices = ['/tmp', own.mountPoint, other.mountPoint].map((path) => statSync(path).dev);
  expect(new Set(devices).size).toBe(3);
}

test.each(['shut down', 'freeze', 'thaw', 'fill', 'free'] as const)(
  'refuses to %s another file system',
  async (action) => {
    requireScratchImages();
    const wrong = [
      { ...own, mountPoint: other.mountPoint },
      { ...own, mountPoint: join(other.mountPoint, 'unmounted') },
      { ...own, mountPoint: join(own.mountPoint, 'link') },
      { ...other, image: `${other.image}.missing` },
    ];
    for (const disk of wrong)
      await expect(controlDisk(disk, action)).rejects.toThrow(`${disk.image} is not mounted there`);
    await write(other, action);
    await write(own, action);
  },
  60_000,
);

test('acts on its own image alone, and can repeat each action', async () => {
  requireScratchImages();
  const twice = async (action: DiskAction) => {
    await controlDisk(own, action);
    await controlDisk(own, action);
    await write(other, `beside ${action}`);
  };
  await twice('fill');
  rmSync(join(own.mountPoint, 'fill'), { force: true });
  await expect(write(own, 'full')).rejects.toThrow('ENOSPC');
  await twice('free');
  await write(own, 'freed');
  await twice('freeze');
  const waiting = write(own, 'frozen').catch(String);
  await twice('shut down');
  await twice('thaw');
  expect(await waiting).toMatch(/EIO|EROFS/);
}, 60_000);

test('a disk is released although a mount namespace that has ended attached one of its files', async () => {
  const attach = 'truncate --size=1M "$0" && losetup --find "$0"';
  await runChecked('unshare', ['--mount', 'sh', '-c', attach, join(other.mountPoint, 'block')]);
  await shutDownDisk(machines[1]!);
  await unmountDisk(machines[1]!);
  await until('the image is unused', async () => (await loopDevices(other.image)).length === 0 || undefined);
}, 60_000);

test('without perl, a power cut warns and names it', async () => {
  const machine = mkdtempSync('/tmp/tdisk-');
  machines.push(machine);
  await writeFile(join(machine, 'perl'), '#!/bin/sh\nexit 127\n', { mode: 0o755 });
  const { PATH } = process.env;
  process.env.PATH = `${machine}:${PATH}`;
  await createNodeDisk(machine).finally(() => (process.env.PATH = PATH));
  expect(powerCutWarning(machine)).toMatch(/loses no data.*needs loop devices, mkfs.ext4 and perl \(perl /);
});

test('an image is sparse', () => {
  expect(statSync(other.image).blocks * 512).toBeLessThan(64 * 2 ** 20);
});
