// File and directory modes for a pod with an `fsGroup`, by Kubernetes' rules. Pure.

const SET_GROUP = 0o2000;
const GROUP_READ = 0o040;
const GROUP_ALL = 0o070;

/** The mode of a directory: group-writable, and setgid so that new files inherit the group. */
export function directoryMode(mode: number, group: number | undefined): number {
  return group === undefined ? mode : mode | SET_GROUP | GROUP_ALL;
}

/** The mode of a file in a read-only volume. */
export function fileMode(mode: number, group: number | undefined): number {
  return group === undefined ? mode : mode | GROUP_READ;
}
