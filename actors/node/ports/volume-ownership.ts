// Which mode a file or directory gets when the pod's processes have a group in common: Kubernetes' rules. Pure.

const SET_GROUP = 0o2000;
const GROUP_READ = 0o040;
const GROUP_ALL = 0o070;

/** A directory that the group may write to; what is made in it belongs to the group too. */
export function directoryMode(mode: number, group: number | undefined): number {
  return group === undefined ? mode : mode | SET_GROUP | GROUP_ALL;
}

/** A file of a volume that nobody writes to. */
export function fileMode(mode: number, group: number | undefined): number {
  return group === undefined ? mode : mode | GROUP_READ;
}
