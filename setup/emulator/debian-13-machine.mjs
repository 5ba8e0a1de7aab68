// `node setup/emulator/debian-13-machine.mjs DIRECTORY NETWORK` boots the root file system in DIRECTORY/root, which is
// a copy of debian-13-tree.mjs' tree. Its arguments and serial ports are those of systemd-machine.mjs, but it shares no
// files with this machine.
import { copyFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { run } from '../run.mjs';
import { board, connections } from './machine.mjs';

const DISK_SIZE = '16G';
const [directory, network] = process.argv.slice(2);
const [root, image] = ['root', 'disk.img'].map((name) => join(directory, name));

async function runOrThrow(program, args) {
  const { code, output } = await run(program, args, { quiet: true });
  if (code !== 0) throw new Error(`${program}: ${output}`);
}

if (!existsSync(image)) {
  for (const name of ['systemd.sh', 'debian-13.sh'])
    copyFileSync(join(import.meta.dirname, name), join(root, 'opt', name));
  await runOrThrow('chroot', [root, 'sh', '/opt/debian-13.sh']);
  await runOrThrow('/sbin/mkfs.ext4', ['-q', '-d', root, image, DISK_SIZE]);
}

const parameters = 'root=/dev/nvme0n1 rootwait rw net.ifnames=0';
const { code } = await run('setpriv', [
  ...['--pdeathsig', 'KILL', 'qemu-system-x86_64'],
  ...board({ image: join(root, 'vmlinuz'), parameters, directory, shift: 0 }),
  ...connections(directory, network),
  ...['-drive', `if=none,id=disk,format=raw,cache=unsafe,file=${image}`],
  ...['-device', 'nvme,drive=disk,serial=disk'],
]);
process.exitCode = code ?? 1;
