// The first command of a cluster's container, in a mount namespace that imitates the container.
import { mkdtempSync, rmdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { NODE_ROOT, VOLUME_PATH } from '../../cli/docker/locations.ts';
import { onNodeRoot } from '../../cli/docker/node-root.ts';
import { runProgram } from '../../messaging/system/programs.ts';

const FILES = `${NODE_ROOT}/files`;
/** The user's folder is mounted at /srv/db, and has the file `rows`. */
const CONTAINER = `mount -t tmpfs layer "$0"; cd "$0"
  mkdir -p proc dev old srv/db .${VOLUME_PATH}
  for name in bin sbin lib lib64; do mkdir -p usr/$name; mount --bind -o ro /usr/$name usr/$name; ln -s usr/$name .; done
  mount --rbind /dev dev; mount -t proc proc proc
  mount -t tmpfs volume .${VOLUME_PATH}; mount -t tmpfs folder srv/db; echo mounted >srv/db/rows
  pivot_root . old; cd /; umount --lazy old; mkdir -p ${FILES} ${NODE_ROOT}/work`;
/** An overlay needs its work directory on the file system of the upper directory. */
const WITHOUT_OVERLAY = `mount -t tmpfs other ${NODE_ROOT}/work`;

/** Resolves to the output of `script`, or to the errors. */
async function start(prepare: string, script: string): Promise<string> {
  const root = mkdtempSync(join(tmpdir(), 'troupe-node-root-'));
  const container = ['sh', '-ec', `${CONTAINER}\n${prepare}\nexec "$@"`, root];
  const result = await runProgram('unshare', ['--mount', ...container, ...onNodeRoot(['sh', '-ec', script])]);
  rmdirSync(root);
  return result.exitCode === 0 ? result.stdout : result.stderr;
}

test.each([
  ['with an overlay', ''],
  ['without an overlay', WITHOUT_OVERLAY],
  ['read-only, without an overlay', `${WITHOUT_OVERLAY}; mount -o remount,bind,ro /srv/db`],
])('a mount hides the hostPath data at its path, and neither changes: %s', async (_, prepare) => {
  const earlier = `mkdir -p ${FILES}/srv/db; echo node | tee ${FILES}/srv/db/rows >${FILES}/srv/db/more`;
  const read = 'cat /srv/db/*; umount /srv/db; cat /srv/db/rows';
  expect(await start(`${earlier}\n${prepare}`, read)).toBe('mounted\nnode\n');
});

test('a folder can be mounted below one of the image that a pod has deleted', async () => {
  expect(await start(`mknod ${FILES}/srv c 0 0`, 'cat /srv/db/rows')).toBe('mounted\n');
});
