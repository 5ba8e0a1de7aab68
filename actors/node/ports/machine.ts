// The ports of a node's agent beside the container runtime: its private files, and what else it touches on the machine.
// Real adapters: files/real.ts, runtime/pod-cgroups.ts; twins: files/memory.ts, runtime/memory-cgroups.ts. One
// conformance spec holds for both of each.

/**
 * The agent's private directory. Paths are relative, with `/` between their parts; one that would leave the directory
 * is refused with BAD_REQUEST. Files have mode 0600, directories 0700.
 */
export interface Files {
  /** The path as the container runtime has to be told it. */
  absolute(path: string): string;
  /** Makes a directory with its parents; nothing happens when it exists. */
  makeDirectory(path: string): Promise<void>;
  /** The content, or undefined when there is no such file. */
  read(path: string): Promise<Uint8Array | undefined>;
  /** Replaces the whole content at once: a reader, also one after a crash, sees the old or the new. */
  write(path: string, content: Uint8Array): Promise<void>;
  /** Names in a directory in order; none when it is missing. */
  list(path: string): Promise<string[]>;
  /** Removes a file, or a directory with all it holds; nothing happens when it is missing. */
  remove(path: string): Promise<void>;
  /** Gives a file another name, at once; NOT_FOUND when it is missing. What has it open goes on with it. */
  rename(from: string, to: string): Promise<void>;
  /** Bytes in the file, or undefined when it is missing. */
  sizeBytes(path: string): Promise<number | undefined>;
  /** At most `maxBytes` from `offset`; empty at the end and when the file is missing. */
  readRange(path: string, offset: number, maxBytes: number): Promise<Uint8Array>;
  /**
   * Yields once when it listens, and then whenever the file may have grown, until `signal` is aborted. It may yield
   * for nothing; a change that comes while the last one is being looked at is not lost.
   */
  changes(path: string, signal: AbortSignal): AsyncIterable<void>;
}

/** What a control group and all below it may have together. Undefined: as much as there is. */
export interface CgroupBounds {
  /** Weight against others when processors are short: 1024 for each core asked for. */
  readonly cpuShares: number;
  /** Microseconds of processor time in each 100 ms. */
  readonly cpuQuotaMicros: number | undefined;
  readonly memoryBytes: number | undefined;
  readonly processes: number | undefined;
}

/**
 * The control groups of pods, named by paths such as `/troupe/pod1`. The runtime puts each container into a group
 * of its own below its pod's.
 */
export interface Cgroups {
  /** Makes the group and sets its bounds; asked again, sets them anew. SETUP when the machine cannot bound it so. */
  bound(group: string, bounds: CgroupBounds): Promise<void>;
  /** The bounds that hold now, or undefined when there is no such group. */
  boundsOf(group: string): Promise<CgroupBounds | undefined>;
  /** Processes and threads in the group and all below it; undefined: no such group, or nobody counts. */
  processesOf(group: string): Promise<number | undefined>;
  /** Removes it with all below it, unless processes are left in it; nothing happens when it is missing. */
  remove(group: string): Promise<void>;
}

export interface DiskSpace {
  readonly capacityBytes: number;
  /** What programs without special rights may still write. */
  readonly availableBytes: number;
}

/** How full the machine's file systems are. Real adapter: disk/real.ts; twin: disk/memory.ts. */
export interface DiskUsage {
  /** Of the file system that holds the path. Rejects when there is no such path. */
  space(path: string): Promise<DiskSpace>;
}

/** What kubelet watches of a machine, in kubelet's names. */
export type Signal =
  | 'memory.available'
  | 'nodefs.available'
  | 'nodefs.inodesFree'
  | 'imagefs.available'
  | 'imagefs.inodesFree'
  | 'pid.available';

/** Bytes, or a number of inodes or process ids. */
export interface Level {
  readonly capacity: number;
  readonly available: number;
}

/** A signal that the machine does not tell is absent. */
export type Levels = Readonly<Partial<Record<Signal, Level>>>;

/** How much is left of the machine. Real adapter: pressure/real.ts; twin: pressure/memory.ts. */
export interface MachineLevels {
  read(): Promise<Levels>;
}
