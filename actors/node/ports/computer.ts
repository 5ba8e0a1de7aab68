// The agent's ports other than the container runtime: private files, cgroups, disk usage and resource levels. The real
// adapters (files/real.ts, runtime/pod-cgroups.ts) and the in-memory ones (files/memory.ts, runtime/memory-cgroups.ts)
// pass the same conformance specs.

/**
 * The agent's private directory. Paths are relative and separated by `/`; a path that escapes the directory fails with
 * BAD_REQUEST. Files have mode 0600, directories 0700.
 */
export interface Files {
  /** The absolute path to pass to the container runtime. */
  absolute(path: string): string;
  /** Creates a directory and its parents. Does nothing if it exists. */
  makeDirectory(path: string): Promise<void>;
  /** Returns the content, or undefined if the file does not exist. */
  read(path: string): Promise<Uint8Array | undefined>;
  /** Replaces the content atomically: a reader sees the old or the new content, even after a crash. */
  write(path: string, content: Uint8Array): Promise<void>;
  /** The sorted names in a directory. Empty if it does not exist. */
  list(path: string): Promise<string[]>;
  /** Removes a file, or a directory recursively. Does nothing if it does not exist. */
  remove(path: string): Promise<void>;
  /** Renames a file, or a directory to a new name, atomically. Open handles stay valid. Errors: NOT_FOUND. */
  rename(from: string, to: string): Promise<void>;
  /** The file's size, or undefined if it does not exist. */
  sizeBytes(path: string): Promise<number | undefined>;
  /** Reads at most `maxBytes` from `offset`. Empty at the end of the file, or if it does not exist. */
  readRange(path: string, offset: number, maxBytes: number): Promise<Uint8Array>;
  /**
   * Yields once when the watch is established, then whenever the file may have grown, until `signal` is aborted.
   * Spurious yields are possible. A change that occurs while the consumer is busy is not lost.
   */
  changes(path: string, signal: AbortSignal): AsyncIterable<void>;
}

/** The limits of a cgroup, including its descendants. Undefined means unlimited. */
export interface CgroupLimits {
  /** Relative weight under CPU contention: 1024 per requested core. */
  readonly cpuShares: number;
  /** Microseconds of CPU time per 100 ms. */
  readonly cpuQuotaMicros: number | undefined;
  readonly memoryBytes: number | undefined;
  readonly processes: number | undefined;
}

/**
 * The cgroups of pods, named by paths such as `/troupe/pod1`. The runtime creates a child cgroup for each container.
 */
export interface Cgroups {
  /** Creates the cgroup if necessary and sets its limits. Errors: SETUP if the computer cannot enforce them. */
  bound(group: string, bounds: CgroupLimits): Promise<void>;
  /** The current limits, or undefined if the cgroup does not exist. */
  boundsOf(group: string): Promise<CgroupLimits | undefined>;
  /**
   * Processes and threads in the cgroup and its descendants. Undefined if it does not exist or they are not counted.
   */
  processesOf(group: string): Promise<number | undefined>;
  /**
   * Runs `work` while the processes of these cgroups are frozen. After `maxMs` they continue, even if this process has
   * crashed; `thawed` is then aborted, and the result is false. Absent on a computer without real processes.
   */
  whileFrozen?(
    groups: readonly string[],
    maxMs: number,
    work: (thawed: AbortSignal) => Promise<void>,
  ): Promise<boolean>;
  /** Removes the cgroup and its descendants unless processes remain. Does nothing if it does not exist. */
  remove(group: string): Promise<void>;
}

export interface DiskSpace {
  readonly capacityBytes: number;
  /** Space available to unprivileged processes. */
  readonly availableBytes: number;
}

/** Reports filesystem usage. Real adapter: disk/real.ts; in-memory adapter: disk/memory.ts. */
export interface DiskUsage {
  /** The space of the filesystem that contains `path`. Rejects if the path does not exist. */
  space(path: string): Promise<DiskSpace>;
}

/** kubelet's eviction signals. */
export type Signal =
  | 'memory.available'
  | 'nodefs.available'
  | 'nodefs.inodesFree'
  | 'imagefs.available'
  | 'imagefs.inodesFree'
  | 'pid.available';

/** In bytes, inodes or process IDs. */
export interface Level {
  readonly capacity: number;
  readonly available: number;
}

/** Signals that the computer does not report are absent. */
export type Levels = Readonly<Partial<Record<Signal, Level>>>;

/**
 * Reports the computer's available resources. Real adapter: pressure/real.ts; in-memory adapter: pressure/memory.ts.
 */
export interface ComputerLevels {
  read(): Promise<Levels>;
}
