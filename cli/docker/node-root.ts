// Keeps the data of hostPath volumes, which can be anywhere on the node, although each start replaces the container.
// Before the cluster starts, the container's root becomes an overlay whose upper directory is in the volume.
//
// Files still reach the container's own layer: through `docker cp`, in a container of 0.9.0, and where the overlay
// cannot be mounted. They are moved to the upper directory at a stop, and before the container is removed.
import { posix } from 'node:path';
import { Readable } from 'node:stream';
import { TroupeError } from '../../schemas/errors.ts';
import type { DockerCluster } from './cluster.ts';
import { eachLine } from './engine.ts';
import { NODE_ROOT, VOLUME_PATH } from './locations.ts';

/** These stay in the container's layer, because they describe its processes, or have its version's compiled code. */
const TRANSIENT_FOLDERS = ['/run', '/var/lib/cni', '/usr/local/lib/node_modules/troupe'];
/** What Troupe and the engine write to the layer, as the starts of paths. */
const OWN_FILES = [
  ...[...TRANSIENT_FOLDERS, '/opt/containerd', '/etc/troupe', '/etc/mtab', '/usr/sbin/docker-init'].map(
    (path) => `${path}/`,
  ),
  ...['/etc/ssl/certs/troupe-', '/var/tmp/troupe-', '/var/log/pods/', '/var/log/containers/'],
];

/**
 * The overlay's features are off, because they forbid a change of the lower directory, which an upgrade replaces.
 * Without an overlay, the files are copied through a view of the layer that has no mounts, so they replace none of a
 * mounted folder.
 */
const ENTER_ROOT = String.raw`data=${NODE_ROOT} new=/run/node-root
mkdir -p -m 700 $data
mkdir -p $data/files $data/work $new ${TRANSIENT_FOLDERS.join(' ')}
mounts=$(</proc/self/mountinfo)
options=lowerdir=/,upperdir=$data/files,workdir=$data/work,index=off,metacopy=off,xino=off,redirect_dir=nofollow
grep -q 4294967295 /proc/self/uid_map || options+=,userxattr
if ! mount -t overlay -o $options overlay $new 2>/dev/null; then
  echo 'WARNING: no overlay can be mounted on the volume, so "docker rm" would erase the data of hostPath volumes' >&2
  mount --bind / $new; cp -a $data/files/. $new; umount $new
  rm -rf $data/moved; mv $data/files $data/moved; rm -rf $data/moved
  exec "$@"
fi
mount --make-unbindable $new
for folder in ${TRANSIENT_FOLDERS.join(' ')}; do mount --bind $folder $new$folder; done
while read -r id _ _ _ path _; do [ "$path" != / ] || root=$id; done <<<"$mounts"
while read -r _ parent _ _ path _; do
  path=$(printf %b "$(sed 's/\\/\\0/g' <<<"$path")")
  [ $parent = $root ] && [ "$path" != / ] || continue
  [ ! -d "$path" ] || mkdir -p "$new$path"
  mount --rbind "$path" "$new$path"
done <<<"$mounts"
mount --make-private /
cd $new
pivot_root . .$new
cd /
mount --make-private /
mount --make-rprivate $new
umount --lazy $new
exec "$@"`;

/**
 * Reads lines of a letter and a path: `R` copies a whole tree, and `S` a single entry. The upper directory hides the
 * layer, so its files are the newer ones, and stay. Each tree arrives by a rename, so an interrupted copy
 * leaves no partial file.
 */
const SAVE_FILES = String.raw`set -o pipefail; shopt -s dotglob nullglob
data=${NODE_ROOT}
mkdir -p -m 700 $data
rm -rf $data/new
mkdir -p $data/files $data/new
exists() { [ -e "$1" ] || [ -L "$1" ]; }
isFolder() { [ -d "$1" ] && [ ! -L "$1" ]; }
merge() {
  local from to
  for from in "$1"/*; do
    to=$2/${'$'}{from##*/}
    if ! exists "$to"; then mv "$from" "$to"; elif isFolder "$from" && isFolder "$to"; then merge "$from" "$to"; fi
  done
}
cd /
while IFS= read -r line; do
  path=.${'$'}{line#?}
  exists "$path" || continue
  if [[ $line = R* ]]; then find "$path" -print0; else printf '%s\0' "$path"; fi
done | tar -c --sparse --xattrs --null --no-recursion -T - |
  tar -x -C $data/new --numeric-owner --xattrs --xattrs-include='*'
merge $data/new $data/files
sync -f $data
rm -rf $data/new`;

/** The command of a container that runs `command` on the root in the volume. */
export const onNodeRoot = (command: readonly string[]): string[] => [
  'bash',
  '-ec',
  ENTER_ROOT,
  'bash',
  ...command,
];

/** Errors: `SETUP`, and then the container stays. */
export async function removeContainerKeepingFiles(cluster: DockerCluster): Promise<void> {
  if ((await cluster.status()) === undefined) return;
  await cluster.stop();
  await moveFilesToVolume(cluster);
  await cluster.removeContainer();
}

/** Removes a stopped container that had files, since they must not change after their copy. Errors: `SETUP`. */
export async function moveFilesToVolume(cluster: DockerCluster): Promise<void> {
  const lines = await filesToSave(cluster);
  if (lines.length === 0) return;
  await saveFiles(cluster, lines);
  await cluster.removeContainer();
}

/** The input of `SAVE_FILES`, or nothing if the layer has only Troupe's files and mount points. */
async function filesToSave({ engine, name }: DockerCluster): Promise<string[]> {
  const container = await engine.inspect<{ Mounts?: { Destination: string }[] }>('container', name);
  if (!container) return [];
  const skipped = [...OWN_FILES, `${VOLUME_PATH}/`];
  // A mount point is no data, but the files that its mount hides are.
  const noData = [...skipped, ...(container.Mounts ?? []).map(({ Destination }) => `${Destination}/`)];
  const trees = new Set<string>();
  const entries: string[] = [];
  const isInTree = (path: string): boolean =>
    path !== '/' && (trees.has(posix.dirname(path)) || isInTree(posix.dirname(path)));
  let hasData = false;
  const stdout = eachLine((line) => {
    const [, change, path] = /^([AC]) (\/.+)$/.exec(line) ?? [];
    if (!path || skipped.some((start) => `${path}/`.startsWith(start)) || isInTree(path)) return;
    const isParent = noData.some((start) => start.startsWith(`${path}/`));
    if (change === 'A' && !isParent) trees.add(path);
    else entries.push(path);
    hasData ||= !isParent;
  });
  await engine.call(['diff', name], { stdout });
  if (!hasData) return [];
  // A folder comes before its content, so that it gets its own owner and mode.
  const outermost = [...trees].filter((path) => !isInTree(path));
  return [...entries.sort().map((path) => `S${path}\n`), ...outermost.map((path) => `R${path}\n`)];
}

/** The engine copies no file to a volume by itself, so a container of the layer does. */
async function saveFiles(cluster: DockerCluster, lines: readonly string[]): Promise<void> {
  const { engine, name, taskName } = cluster;
  const image = `localhost/troupe:${taskName}`;
  // The copy has no time limit, and is also part of the cleanup after Ctrl-C.
  const { signal } = new AbortController();
  const step = cluster.options.progress.step('moving the data of hostPath volumes to the volume');
  try {
    await engine.call(['commit', name, image], { signal });
    const flags = ['--rm', '--interactive', ...cluster.containerFlags(taskName)];
    await engine.call(['run', ...flags, image, 'bash', '-ec', SAVE_FILES], {
      input: Readable.from(lines),
      signal,
    });
  } catch (cause) {
    throw new TroupeError(
      'SETUP',
      `the data of hostPath volumes is still in the container ${name}: ${(cause as Error).message}\n` +
        `Make room for two more copies on the engine's disk, or erase it with "${engine.program} rm ${name}".`,
      { cause },
    );
  } finally {
    step.done();
    await engine.call(['image', 'rm', image]).catch(() => {});
  }
}
