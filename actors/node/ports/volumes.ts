// The port to a node's pod volumes: directories, atomically updated file trees, tmpfs and bind mounts below one
// directory of the agent, and host paths. The adapters `real.ts` and `memory.ts` pass the same conformance spec. It
// does not deal with pods, and writes outside its directory only to create a requested host path.

/** Paths below this directory are on tmpfs and are never written to disk. */
export const IN_MEMORY = 'memory';

export interface Owner {
  /** Permission bits, applied regardless of the umask. */
  readonly mode: number;
  /** The pod's `fsGroup`. */
  readonly group?: number;
}

export interface VolumeFile {
  readonly content: Uint8Array;
  readonly mode: number;
  /** The file's owner. Default: root. */
  readonly user?: number;
}

/** The files of a volume, by relative path with `/` as the separator. */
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

/** A directory of the computer to mount at `name` inside another mount. */
export interface HostMount {
  readonly name: string;
  readonly source: string;
}

/** A volume setup failure, with a message for users. Any other error is a failure of the computer. */
export class VolumeProblem extends Error {
  override readonly name = 'VolumeProblem';
}

/**
 * The volumes of one node. `path` is relative and consists of plain names. A path that would escape the directory is
 * rejected with BAD_REQUEST. All operations are idempotent.
 */
export interface Volumes {
  /** False when the runtime cannot see this node's mounts, which Secrets and tokens need. Default: true. */
  readonly isSeen?: boolean;
  /** Returns the absolute path to pass to the container runtime. */
  absolute(path: string): string;
  /**
   * Like `absolute`, for a path that will be mounted. Throws a {@link VolumeProblem} if the runtime would not see the
   * mount.
   */
  mountPoint(path: string): string;
  /** Creates a directory and its parents, unless it exists. Returns true if it was created. */
  makeDirectory(path: string, owner: Owner): Promise<boolean>;
  /** Mounts a tmpfs of at most `sizeBytes`, unless one is mounted. Returns true if it was created. */
  mountMemory(path: string, owner: Owner, sizeBytes?: number): Promise<boolean>;
  /** Creates the file or overwrites it in place, so that containers that mount it see the new content. */
  writeFile(path: string, content: Uint8Array, mode: number): Promise<void>;
  /**
   * Atomically replaces the directory's files with the payload: a reader sees the old tree or the new one, even after a
   * crash. The visible entries are links into `..data`, which points to the newest tree. Returns true if anything
   * changed. Mount points are never removed. `mountPoints` lists those that containers will use, relative to the
   * directory.
   */
  publish(path: string, payload: Payload, group?: number, mountPoints?: readonly string[]): Promise<boolean>;
  /** Creates the file or directory that the runtime needs to mount `source` at this path, unless it exists. */
  createMountPoint(path: string, source: string): Promise<void>;
  /**
   * Bind-mounts `subPath` of the host directory `source`, and returns the path to pass to the runtime. Missing
   * directories are created with their parent's mode and owner. Symbolic links are followed only inside `source`; one
   * that escapes throws a {@link VolumeProblem}.
   */
  bind(source: string, subPath: string, target: string): Promise<string>;
  /**
   * Checks that a host path has the given type, and creates it for the `OrCreate` types. Throws a {@link VolumeProblem}
   * otherwise, and for any type if the path's file system does not respond.
   */
  checkHostPath(path: string, type: HostPathType): Promise<void>;
  /** Maps kubelet's paths to the node's own directories. Absent if host paths are used as they are. */
  readonly hostPaths?: {
    resolve(path: string): string;
    /** The mounts to add inside a mount of this host path. */
    nestedIn(path: string): Promise<HostMount[]>;
    /** Creates a link at `link` to the directory `path`, unless it exists. Both are paths of this port. */
    link(link: string, path: string): Promise<void>;
  };
  /** Returns the last bytes of a file, or no bytes if it is missing. */
  readTail(path: string, maxBytes: number): Promise<Uint8Array>;
  /** Reads a host file such as `/etc/hosts`. Returns undefined if it is missing. */
  readMachine(path: string): Promise<Uint8Array | undefined>;
  /** Returns a directory's disk usage in bytes, or 0 if it is missing. */
  usageBytes(path: string): Promise<number>;
  /** Returns the sorted names in a directory, or none if it is missing. */
  list(path: string): Promise<string[]>;
  /** Unmounts everything at or below the path and then removes it. The mounted data is never deleted. */
  remove(path: string): Promise<void>;
}
