// `node setup/emulator/systemd-machine.mjs DIRECTORY NETWORK` boots an emulated machine with systemd and cgroup v2, and
// exits when it powers off or reboots. NETWORK lists qemu's port forwardings; the guest has no other connection.
//
// The guest keeps its writes on a disk in DIRECTORY, so the next boot finds them. The disk has a volatile write cache:
// killing this process group is a power cut, which drops everything that the guest has not flushed.
import { spawn } from 'node:child_process';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { run } from '../run.mjs';
import { DISK_MODULES, initramfs } from './initramfs.mjs';
import { ensureKernel } from './kernel.mjs';
import { connections, devices } from './machine.mjs';

const DISK_SIZE = '8G';
const [shared, network] = process.argv.slice(2);
const [archive, image, disk, pid] = ['initramfs', 'disk.img', 'disk.sock', 'disk.pid'].map((name) =>
  join(shared, name),
);
const WITH_THIS_PROCESS = ['--pdeathsig', 'KILL'];

const kernel = await ensureKernel(join(import.meta.dirname, '../..'));
writeFileSync(archive, initramfs(kernel, DISK_MODULES));
if (!existsSync(image)) {
  const { code, output } = await run('/sbin/mkfs.ext4', ['-q', image, DISK_SIZE], { quiet: true });
  if (code !== 0) throw new Error(`mkfs.ext4: ${output}`);
}

for (const file of [disk, pid]) rmSync(file, { force: true });
const cache = ['--filter=cache', 'file', image, 'cache=writeback', 'cache-min-block-size=4096'];
const nbdkit = spawn('setpriv', [...WITH_THIS_PROCESS, 'nbdkit', '-f', '-U', disk, '-P', pid, ...cache], {
  stdio: 'inherit',
});
while (!existsSync(pid)) {
  if (nbdkit.exitCode !== null) throw new Error('nbdkit has exited');
  await sleep(50);
}

const inside = join(import.meta.dirname, 'systemd.sh');
const { code } = await run('setpriv', [
  ...[...WITH_THIS_PROCESS, 'qemu-system-x86_64'],
  // A whole cluster on one CPU needs a faster processor than specs/kernel do.
  ...devices({ kernel, shared, archive, variables: { inside, disk: '/dev/vda' }, shift: 0 }),
  ...connections(shared, network),
  ...['-drive', `if=virtio,format=raw,file=nbd+unix:///?socket=${disk}`],
]);
nbdkit.kill('SIGKILL');
process.exitCode = code ?? 1;
