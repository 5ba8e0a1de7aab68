// Measures deleted files that processes still have open or mapped. Their blocks stay allocated, but no directory lists
// them, so du and the runtime's statistics miss them.
//
// A file's device is taken from /proc before the file is examined, because stat can wait for ever on a network share.
import { readdir, readFile, readlink, realpath, stat } from 'node:fs/promises';
import { isWithin, parseMounts, visibleMounts } from '../../messaging/system/mount-table.ts';

const BLOCK_BYTES = 512;
/** A line of /proc/PID/maps. The map_files directory names the addresses without leading zeros. */
const DELETED_MAPPING = /^0*(\w+)-0*(\w+) \S+ \w+ (\w+):(\w+) [^\n]* \(deleted\)$/gm;

/** A link in /proc to a file that may be deleted. The kernel names a descriptor's mount, and a mapping's device. */
type Reference = { readonly link: string } & ({ readonly mountId: string } | { readonly device: string });

/**
 * The bytes of deleted files that these processes hold in their writable layers, and on the file systems of `paths`.
 * Each file counts once. When `signal` is aborted, the result is what has been counted until then.
 */
export async function deletedFileBytes(
  pids: readonly number[],
  paths: readonly string[],
  signal: AbortSignal,
): Promise<number> {
  const sizes = new Map<string, number>();
  let isOnDisk: ((reference: Reference) => boolean) | undefined;
  for (const pid of pids) {
    for await (const reference of referencesOf(pid, signal)) {
      isOnDisk ??= await diskFilter(pids, paths);
      if (!isOnDisk(reference)) continue;
      const file = await stat(reference.link, { bigint: true }).catch(() => undefined);
      // A file that still has a link has another name, or belongs to the image. Closing it frees nothing.
      if (file?.nlink === 0n) sizes.set(`${file.dev}:${file.ino}`, Number(file.blocks) * BLOCK_BYTES);
    }
  }
  return [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0);
}

async function* referencesOf(pid: number, signal: AbortSignal): AsyncGenerator<Reference> {
  for (const descriptor of await readdir(`/proc/${pid}/fd`).catch(() => [])) {
    if (signal.aborted) return;
    const link = `/proc/${pid}/fd/${descriptor}`;
    if (!(await readlink(link).catch(() => '')).endsWith(' (deleted)')) continue;
    const mountId = /^mnt_id:\s*(\d+)/m.exec(await read(pid, `fdinfo/${descriptor}`))?.[1];
    if (mountId) yield { link, mountId };
  }
  for (const [, start, end, ...numbers] of (await read(pid, 'maps')).matchAll(DELETED_MAPPING)) {
    if (signal.aborted) return;
    const device = numbers.map((hex) => Number.parseInt(hex, 16)).join(':');
    yield { link: `/proc/${pid}/map_files/${start}-${end}`, device };
  }
}

async function diskFilter(pids: readonly number[], paths: readonly string[]) {
  const own = visibleMounts(await read('self', 'mountinfo'));
  const devices = new Set<string>();
  for (const path of paths) {
    const real = await realpath(path).catch(() => path);
    const mount = own.findLast(({ point }) => isWithin(point, real));
    if (mount) devices.add(mount.device);
  }
  const mountIds = new Set<string>();
  // A process may not see the mount of its own file, for example after chroot, so all their tables are read.
  for (const pid of pids) {
    for (const { id, device, point, type } of parseMounts(await read(pid, 'mountinfo'))) {
      if (point === '/' && type === 'overlay') devices.add(device);
      if (devices.has(device)) mountIds.add(id);
    }
  }
  return (one: Reference) => ('device' in one ? devices.has(one.device) : mountIds.has(one.mountId));
}

/** Empty if the process has exited or closed the file. */
function read(pid: number | 'self', name: string): Promise<string> {
  return readFile(`/proc/${pid}/${name}`, 'utf8').catch(() => '');
}
