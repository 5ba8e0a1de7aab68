// The measurement of deleted files that real processes hold, on a scratch file system.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { deletedFileBytes } from '../../drivers/pressure/real-deleted-files.ts';
import { mount, unmountAll } from '../../messaging/system/mounts.ts';
import { runProgram } from '../../messaging/system/programs.ts';

const MIB = 2 ** 20;
/** `make` writes a shell of 4 MiB, and `hold` starts a process that inherits the open files. */
const FUNCTIONS = `make() { cat /bin/busybox /dev/zero | head -c ${4 * MIB} >$1; chmod +x $1; }
  hold() { sleep 600 & pids="$pids $!"; }
  layer() { mkdir l u w o; make l/sh; make l/image; mount -t overlay -o lowerdir=l,upperdir=u,workdir=w overlay o; }`;
const REPORT = 'echo $$ $pids; read end';

let directory: string;
let disk: string;

beforeAll(async () => {
  directory = await mkdtemp('/tmp/troupe-deleted-');
  disk = join(directory, 'disk');
  await mkdir(disk);
  expect(await runProgram('mkfs.ext4', ['-q', `${disk}.img`, '128M'])).toMatchObject({ exitCode: 0 });
  await mount('-o', 'loop', `${disk}.img`, disk);
}, 60_000);

afterAll(async () => {
  await unmountAll(directory);
  await rm(directory, { recursive: true });
}, 60_000);

test.each([
  ['an open file', 4, 'make f; exec 3<f; rm f'],
  ['two files that had one name', 8, 'make f; exec 3<f; rm f; make f; exec 4<f; rm f'],
  ['a file that three processes have open twice', 4, 'make f; exec 3<f 4<f; rm f; hold; hold'],
  ['a file that only a child has open', 4, 'make f; hold 3<f; rm f'],
  ['a mapped file', 4, `make sh; exec ./sh -c 'rm sh; ${REPORT}'`],
  ['a file that is open and mapped', 4, `make sh; exec 3<sh ./sh -c 'rm sh; ${REPORT}'`],
  ['a preallocated file', 4, 'touch f; fallocate -n -l 4M f; exec 3<f; rm f'],
  ['a sparse file', 0, 'truncate -s 1G f; exec 3<f; rm f'],
  ['a file with another link', 0, 'make f; ln f g; exec 3<f; rm f'],
  ['a file that is named as if deleted', 0, 'make f; mv f "f (deleted)"; exec 3<"f (deleted)"'],
  ['a file on another file system', 0, 'mkdir m; mount -t tmpfs tmpfs m; make m/f; exec 3<m/f; rm m/f'],
  ['a file in a bind mount', 4, 'mkdir a b; mount --bind a b; make b/f; exec 3<b/f; rm b/f'],
  ['a file in a writable layer', 4, `layer; make o/f; exec 3<o/f; rm o/f; exec chroot o /sh -c '${REPORT}'`],
  ['a file of the image', 0, `layer; exec 3<o/image; rm o/image; exec chroot o /sh -c '${REPORT}'`],
])(
  '%s counts as %i MiB',
  async (_, mebibytes, script) => {
    const shell = spawn('unshare', ['--mount', 'sh', '-ec', `${FUNCTIONS}\n${script}\n${REPORT}`], {
      cwd: await mkdtemp(join(disk, 'case-')),
      stdio: ['pipe', 'pipe', 'inherit'],
      detached: true,
    });
    const closed = once(shell, 'close');
    const pids = String(await once(shell.stdout, 'data'))
      .split(' ')
      .map(Number);
    const measure = async (signal = new AbortController().signal) =>
      (await deletedFileBytes(pids, [disk], signal)) / MIB;
    try {
      expect(await measure()).toBeCloseTo(mebibytes, 1);
      expect(await measure(AbortSignal.abort())).toBe(0);
    } finally {
      process.kill(-shell.pid!, 'SIGKILL');
      await closed;
    }
    expect(await measure()).toBe(0);
  },
  30_000,
);
