// The port to a machine's volumes: directories, trees of files, memory, bind mounts below one directory of the agent's,
// and what lies at paths of the machine itself. Real side: `real.ts`; twin: `memory.ts`; one conformance spec holds for
// both. It knows nothing of pods, and never writes outside its directory but for host paths that a pod wants made.

/** Paths below this folder lie in memory and never reach a disk. */
export const IN_MEMORY = 'memory';

export interface Owner {
  /** Permission bits; given as they are, whatever the umask. */
  readonly mode: number;
  /** The group that the pod's processes have in common. */
  readonly group?: number;
}

export interface VolumeFile {
  readonly content: Uint8Array;
  readonly mode: number;
}

/** What a volume of files holds: relative paths, with `/` between their parts. */
export type Payload = ReadonlyMap<string, VolumeFile>;

export type HostPathType =
  | ''
  | 'Directory'
  | 'DirectoryOrCreate'
  | 'File'
  | 'FileOrCreate'
  | 'Socket'
  | 'CharDevice'
  | 'BlockDevice';

/** Why a volume cannot be had, in words for users. Anything else that is thrown is the machine's own trouble. */
export class VolumeProblem extends Error {
  override readonly name = 'VolumeProblem';
}

/**
 * Volumes of one node. `path` is relative with plain names between slashes; one that would leave the directory is
 * refused with BAD_REQUEST. Everything may be repeated.
 */
export interface Volumes {
  /** False when the runtime cannot see this node's mounts, which Secrets and tokens need. Default: true. */
  readonly isSeen?: boolean;
  /** The path as the container runtime has to be told it. */
  absolute(path: string): string;
  /** The same for what others mount there. A {@link VolumeProblem} when the runtime would not see it. */
  mountPoint(path: string): string;
  /** Makes a directory with its parents; one that exists is left as it is. True when it was made. */
  makeDirectory(path: string, owner: Owner): Promise<boolean>;
  /** The same in memory of its own, which holds at most `sizeBytes`. One that is there is left as it is. */
  mountMemory(path: string, owner: Owner, sizeBytes?: number): Promise<boolean>;
  /** Replaces the content in place, so that whoever has the file mounted sees it; makes it when it is missing. */
  writeFile(path: string, content: Uint8Array, mode: number): Promise<void>;
  /**
   * Makes the directory hold these files and no others, all at once: a reader sees the old tree or the new one, also
   * after a crash in between. Users see links into `..data`, which points at the newest tree. True when it changed.
   * Mount points are never removed. `mountPoints` lists those that containers will use, relative to the directory.
   */
  publish(path: string, payload: Payload, group?: number, mountPoints?: readonly string[]): Promise<boolean>;
  /** Creates what the runtime needs to mount `source` at this path. What exists is left as it is. */
  createMountPoint(path: string, source: string): Promise<void>;
  /**
   * Pins what is at `subPath` of the directory `source`, a path of the machine, and returns the path at which the
   * runtime finds it. What is missing is made as a directory like its parent. Links are followed as long as they stay
   * in `source`; anything else is a {@link VolumeProblem}.
   */
  bind(source: string, subPath: string, target: string): Promise<string>;
  /** Looks at a path of the machine, and makes it where the type says so. Else a {@link VolumeProblem}. */
  checkHostPath(path: string, type: HostPathType): Promise<void>;
  /** The last bytes of a file; empty when it is missing. */
  readTail(path: string, maxBytes: number): Promise<Uint8Array>;
  /** A file of the machine, such as `/etc/hosts`; undefined when it is missing. */
  readMachine(path: string): Promise<Uint8Array | undefined>;
  /** What a directory takes up, in bytes; 0 when it is missing. */
  usageBytes(path: string): Promise<number>;
  /** Names in a directory in order; none when it is missing. */
  list(path: string): Promise<string[]>;
  /** Unmounts what is mounted at or below the path, then removes it; never what was mounted. */
  remove(path: string): Promise<void>;
}
