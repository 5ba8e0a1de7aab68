// Runs a program in an emulated machine with its own kernel. The guest sees all files of this machine and keeps its
// writes in memory. It is about ten times slower. It stops when the program exits, when this process exits, or on
// timeout.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { acceleratorsOf } from '../decide.mjs';
import { print } from '../progress.mjs';
import { run } from '../run.mjs';
import { initramfs } from './initramfs.mjs';

const MEMORY_MIB = 3072;
const CONSOLE_LINES = 30;

/**
 * Like `run`, but inside the guest, with the kernel from `ensureKernel`. Both machines can read and write the directory
 * `shared`; no other write in the guest is visible outside.
 */
export async function runInside(program, args, { kernel, shared, cwd, env = {}, boundMs }) {
  const archive = join(shared, 'initramfs');
  writeFileSync(archive, initramfs(kernel));
  const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`);
  writeFileSync(join(shared, 'command'), ['-C', cwd, ...variables, program, ...args].join('\0'));
  const inside = join(import.meta.dirname, 'inside.sh');
  const hardware = devices({ kernel, shared, archive, variables: { inside } });
  const machine = ['qemu-system-x86_64', ...hardware, '-serial', 'stdio'];
  // qemu would change the terminal's settings, so its standard input is /dev/null.
  const command = ['--pdeathsig', 'KILL', 'sh', '-c', 'exec "$@" < /dev/null', 'sh', ...machine];
  const { code, late } = await run('setpriv', command, { boundMs });
  const result = join(shared, 'code');
  if (existsSync(result)) return { code: Number(readFileSync(result, 'utf8')), late };
  const consoleLog = existsSync(join(shared, 'console')) ? readFileSync(join(shared, 'console'), 'utf8') : '';
  print(
    `the emulated machine ended early:\n${consoleLog.trim().split('\n').slice(-CONSOLE_LINES).join('\n')}`,
  );
  return { code: code || 1, late };
}

/** qemu's arguments for a guest that sees this machine's files. init.sh gets `variables` as its environment. */
export function devices({ kernel, shared, archive, variables, shift }) {
  const environment = Object.entries({ ...variables, shared, modules: kernel.modules });
  const given = environment.map(([name, value]) => `${name}="${value}"`).join(' ');
  const files = (id, path, more) => [
    ...[
      '-fsdev',
      `local,id=${id},path=${path.replaceAll(',', ',,')},security_model=none,multidevs=remap${more}`,
    ],
    ...['-device', `virtio-9p-pci,fsdev=${id},mount_tag=${id}`],
  ];
  return [
    ...board({ image: kernel.image, parameters: given, directory: shared, shift }),
    ...['-initrd', archive],
    ...files('machine', '/', ',readonly=on'),
    ...files('shared', shared, ''),
  ];
}

/** qemu's arguments for one CPU that boots the kernel `image`. The first serial port writes `console` in `directory`. */
export function board({ image, parameters, directory, shift }) {
  return [
    ...['-nodefaults', '-no-reboot', '-display', 'none', '-machine', 'q35', '-cpu', 'max'],
    ...['-smp', '1', '-m', String(MEMORY_MIB)],
    ...acceleratorsOf(existsSync('/dev/kvm') ? readFileSync('/proc/cpuinfo', 'utf8') : '', shift),
    ...['-kernel', image],
    ...['-append', `console=ttyS0 quiet panic=-1 mitigations=off transparent_hugepage=never ${parameters}`],
    ...['-serial', `file:${join(directory, 'console')}`],
  ];
}

/** The serial port for the scripts of systemd.sh, and a network that has only the port forwardings in `network`. */
export function connections(directory, network) {
  return [
    ...['-serial', `unix:${join(directory, 'scripts.sock')},server=on,wait=off`],
    ...['-netdev', `user,id=net,restrict=on,${network}`, '-device', 'virtio-net-pci,netdev=net,romfile='],
  ];
}
