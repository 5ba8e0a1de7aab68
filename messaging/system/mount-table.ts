// Parses the kernel's mount table, /proc/PID/mountinfo. The table also lists hidden mounts: those that a later mount
// covers, at the same mount point or above it. The path of a hidden mount leads to another file system or to nothing,
// so code that acts on a mount by its path must use `visibleMounts`.
import { existsSync, realpathSync } from 'node:fs';
import { resolve } from 'node:path';

export interface MountEntry {
  readonly id: string;
  readonly parentId: string;
  /** `major:minor`, which is the same for all mounts of one file system. */
  readonly device: string;
  readonly point: string;
  /** Whether mounts and unmounts below it propagate to its peers. */
  readonly isShared: boolean;
  /** The type of the file system, such as `ext4`. */
  readonly type: string;
  /** The device, or a name such as `tmpfs`. */
  readonly source: string;
  /** Set for a bind mount whose file or folder was deleted. */
  readonly isDeleted?: true;
}

/** All mounts, including hidden ones, in the order of the table. */
export function parseMounts(mountinfo: string): MountEntry[] {
  return mountinfo.split('\n').flatMap((line) => {
    const fields = line.split(' ');
    const separator = fields.indexOf('-', 6);
    if (separator < 0) return [];
    const [type = '', source = ''] = fields.slice(separator + 1);
    return {
      id: fields[0]!,
      parentId: fields[1]!,
      device: fields[2]!,
      point: unescaped(fields[4]!),
      isShared: fields.slice(6, separator).some((tag) => tag.startsWith('shared:')),
      type,
      source: unescaped(source),
      ...(fields[3]!.endsWith('//deleted') && { isDeleted: true as const }),
    };
  });
}

/**
 * The mounts that their paths lead to, each before the mounts below it. The order of the table does not show which
 * mount covers which, because mounts can be moved, so this follows the parent of each mount.
 */
export function visibleMounts(mountinfo: string): MountEntry[] {
  const mounts = parseMounts(mountinfo);
  const ids = new Set(mounts.map(({ id }) => id));
  const childrenOf = new Map<string | undefined, Map<string, MountEntry>>();
  for (const mount of mounts) {
    // The parent of the root is not listed, or is the root itself.
    const parentId = mount.parentId !== mount.id && ids.has(mount.parentId) ? mount.parentId : undefined;
    // A path starts at the process's root, and never enters a mount that was later stacked on it.
    if (parentId !== undefined && mount.point === '/') continue;
    childrenOf.set(parentId, (childrenOf.get(parentId) ?? new Map()).set(mount.point, mount));
  }
  const visibleBelow = (parentId: string | undefined): MountEntry[] => {
    const siblings = childrenOf.get(parentId) ?? new Map<string, MountEntry>();
    return [...siblings.values()].flatMap((mount) => {
      if (ancestorsOf(mount.point).some((path) => siblings.has(path))) return [];
      const isCovered = childrenOf.get(mount.id)?.has(mount.point);
      return [...(isCovered ? [] : [mount]), ...visibleBelow(mount.id)];
    });
  };
  return visibleBelow(undefined);
}

/** A mount point of `fstab` that contains the path, and is not mounted. The table lists points without links. */
export function unmountedPointOf(path: string, fstab: string, mountinfo: string): string | undefined {
  const mounted = new Set(['/', ...parseMounts(mountinfo).map(({ point }) => point)]);
  return [...fstab.matchAll(/^[ \t]*[^#\s]+[ \t]+(\/\S*)/gm)]
    .map(([, point]) => resolve(unescaped(point!)))
    .find((point) => isWithin(point, path) && !mounted.has(existsSync(point) ? realpathSync(point) : point));
}

export function isWithin(directory: string, path: string): boolean {
  return path === directory || directory === '/' || path.startsWith(`${directory}/`);
}

/** `/a/b/c` → `/a`, `/a/b` */
function ancestorsOf(path: string): string[] {
  return [...path.matchAll(/(?<!^)\//g)].map(({ index }) => path.slice(0, index));
}

/** The kernel escapes whitespace and backslashes in paths as octal. */
function unescaped(text: string): string {
  return text.replaceAll(/\\([0-7]{3})/g, (_, digits: string) =>
    String.fromCharCode(Number.parseInt(digits, 8)),
  );
}
