// The container runtime port: the parts of the Kubernetes CRI v1 API that an agent uses, with Troupe's own types. The
// adapters `cri.ts` and `simulated/runtime.ts` pass the same conformance spec. Retries are left to the agent. Times are
// epoch milliseconds, or 0 if unknown. IDs are opaque strings.
//
// A failed call throws a TroupeError with the code `RUNTIME` and {@link RuntimeErrorDetails}.
import { hasCode, type TroupeError } from '../../../schemas/errors.ts';
import type {
  AttachRequest,
  Container,
  ContainerConfig,
  ContainerFilter,
  ContainerResources,
  ContainerStats,
  ContainerStatus,
  ExecRequest,
  ExecResult,
  FilesystemUsage,
  Image,
  PullProgress,
  RegistryAuth,
  RuntimeStatus,
  RuntimeVersion,
  Sandbox,
  SandboxConfig,
  SandboxFilter,
  SandboxStatus,
} from './runtime-types.ts';

export type * from './runtime-types.ts';

/**
 * Classifies a failure, so that the agent does not have to parse messages.
 * - `notFound`: the sandbox or container does not exist.
 * - `alreadyExists`: the name and attempt are in use. Adopt `details.id`, if the runtime reports it.
 * - `unavailable`: the runtime is unreachable.
 * - `startError`: the runtime could not start the container's command.
 * - `timeout`: the deadline passed, or the command of `execSync` ran too long.
 */
export type RuntimeErrorKind =
  | 'notFound'
  | 'alreadyExists'
  | 'unavailable'
  | 'imageNotFound'
  | 'invalidImageName'
  | 'startError'
  | 'timeout'
  | 'diskFull'
  | 'other';

export interface RuntimeErrorDetails {
  /** The gRPC status code, as a number. */
  readonly grpcCode: number;
  readonly kind: RuntimeErrorKind;
  /** The call that failed, such as `PullImage`. */
  readonly call: string;
  /** For `alreadyExists`, the ID of the existing sandbox or container. */
  readonly id?: string;
}

/** Returns the kind of a runtime error, or undefined for any other error. */
export function runtimeErrorKind(error: unknown): RuntimeErrorKind | undefined {
  if (!hasCode(error, 'RUNTIME')) return undefined;
  return (error as TroupeError).details.kind as RuntimeErrorKind | undefined;
}

/**
 * An event of the runtime. `id` identifies a container or a sandbox. Events can be lost, so each (re)connect yields
 * `resync`, and the consumer must then relist. No event is lost between one `resync` and the next.
 */
export type RuntimeEvent =
  | { readonly type: 'resync' }
  | { readonly type: 'started'; readonly id: string; readonly at: number }
  | {
      readonly type: 'exited';
      readonly id: string;
      readonly at: number;
      readonly exitCode: number | undefined;
    }
  | { readonly type: 'oom'; readonly id: string; readonly at: number };

export interface ImageImport {
  /** An uncompressed OCI or Docker archive. */
  readonly archive: AsyncIterable<Uint8Array>;
  /** The full names of its images. */
  readonly images: readonly string[];
  /**
   * By name, the digest of each image's index, manifest or configuration. A runtime that has all of these images whole
   * need not read the archive.
   */
  readonly digests?: Readonly<Record<string, string>>;
  /** Cancels the import. */
  readonly signal: AbortSignal;
}

export interface TerminalSize {
  readonly columns: number;
  readonly rows: number;
}

/** A process in a container, with its streams. Read both outputs, or it blocks when a pipe fills. */
export interface Process {
  /** Resolves when the stream can accept more. Input for an exited process is dropped. */
  write(bytes: Uint8Array): Promise<void>;
  /** Closes standard input. */
  endInput(): Promise<void>;
  /** Can be read once. With a TTY, it also carries stderr. */
  readonly stdout: AsyncIterable<Uint8Array>;
  readonly stderr: AsyncIterable<Uint8Array>;
  resize(size: TerminalSize): void;
  /** The exit code. Rejects with `RUNTIME` if it is unknown, such as after {@link Process.close}. */
  readonly exited: Promise<number>;
  /** Closes the streams. An `exec` command is terminated shortly after, and an attached container keeps running. */
  close(): void;
}

/** A connection into a pod. */
export interface Connection {
  write(bytes: Uint8Array): Promise<void>;
  /** Half-closes the connection for writing. */
  end(): Promise<void>;
  /** Can be read once. */
  readonly output: AsyncIterable<Uint8Array>;
  /** Rejects with `RUNTIME` if the connection is refused. Resolves when it closes normally. */
  readonly failed: Promise<void>;
  close(): void;
}

/**
 * A container runtime.
 *
 * @example
 * ```ts
 * const image = await runtime.pullImage('busybox');
 * const sandbox = await runtime.runPodSandbox(pod);
 * const id = await runtime.createContainer(sandbox, { name: 'main', attempt: 0, image, command: ['true'] }, pod);
 * await runtime.startContainer(id);
 * ```
 */
export interface Runtime {
  version(): Promise<RuntimeVersion>;
  status(): Promise<RuntimeStatus>;

  /** Creates the pod's sandbox and network, and returns its ID. Fails with `alreadyExists` if the attempt is in use. */
  runPodSandbox(config: SandboxConfig): Promise<string>;
  /** Kills the sandbox's containers and releases its IP. Idempotent, also for unknown IDs. */
  stopPodSandbox(id: string): Promise<void>;
  /** Removes the sandbox and its containers. Idempotent, also for unknown IDs. */
  removePodSandbox(id: string): Promise<void>;
  podSandboxStatus(id: string): Promise<SandboxStatus>;
  listPodSandbox(filter?: SandboxFilter): Promise<Sandbox[]>;

  /** Returns the container's id. Fails with `imageNotFound` when the image was not pulled. */
  createContainer(sandboxId: string, config: ContainerConfig, sandbox: SandboxConfig): Promise<string>;
  /** Fails with `startError` if the command cannot run. The container then has exit code 128 or 127. */
  startContainer(id: string): Promise<void>;
  /**
   * Sends the image's stop signal, and SIGKILL after `graceSeconds`. Resolves when the container has exited.
   * Idempotent.
   */
  stopContainer(id: string, graceSeconds: number): Promise<void>;
  /** Kills the container if it is running. Idempotent, also for unknown IDs. */
  removeContainer(id: string): Promise<void>;
  listContainers(filter?: ContainerFilter): Promise<Container[]>;
  containerStatus(id: string): Promise<ContainerStatus>;
  updateContainerResources(id: string, resources: ContainerResources): Promise<void>;
  /** Makes the runtime reopen the log file after it was rotated. */
  reopenContainerLog(id: string): Promise<void>;

  /** Runs a command to completion in a running container. Fails with `timeout` after `timeoutSeconds`. */
  execSync(id: string, command: readonly string[], timeoutSeconds: number): Promise<ExecResult>;
  /** Runs a command in a running container, with its streams. */
  exec(request: ExecRequest): Promise<Process>;
  /**
   * Terminates a container's unfinished `exec` commands, also those of an earlier connection. What a finished command
   * left in the background keeps running. Does nothing if the container does not run.
   */
  endCommands?(containerId: string): Promise<void>;
  /** Attaches to the main process of a running container. `stdin` requires a container that was created with it. */
  attach(request: AttachRequest): Promise<Process>;
  /**
   * Connects to a port on the pod's localhost, or on `podIP` if that refuses. {@link Connection.failed} reports that
   * both have refused. With `dial`, it connects only to `podIP`, from the node.
   */
  portForward(sandboxId: string, port: number, podIP?: string, dial?: 'address'): Promise<Connection>;

  containerStats(id: string): Promise<ContainerStats>;
  listContainerStats(filter?: Omit<ContainerFilter, 'state'>): Promise<ContainerStats[]>;

  /** Returns undefined if the image is not present on the node. */
  imageStatus(image: string): Promise<Image | undefined>;
  listImages(): Promise<Image[]>;
  /**
   * Returns the image reference for creating containers. `onProgress` is called periodically during the download, if
   * the runtime reports progress. Fails with `timeout` if the download stalls, and with `other` if `signal` cancels it.
   */
  pullImage(
    image: string,
    auth?: RegistryAuth,
    onProgress?: (progress: PullProgress) => void,
    signal?: AbortSignal,
  ): Promise<string>;
  /** Adds the images of an archive, and replaces those with the same names. */
  importImages?(request: ImageImport): Promise<void>;
  /** The digests of the layers and other parts of images that an OCI archive need not bring again. */
  listImageBlobs?(): Promise<string[]>;
  /** The name of the pause image, if it is known. */
  sandboxImage?(): Promise<string | undefined>;
  /** Idempotent. */
  removeImage(image: string): Promise<void>;
  imageFsInfo(): Promise<FilesystemUsage[]>;

  /** Reconnects automatically. Ends when `signal` is aborted or the runtime is closed. */
  events(signal: AbortSignal): AsyncIterable<RuntimeEvent>;
  close(): void;
}

/** Whether the message of a StartError proves that the command never ran. containerd creates a task, then starts it. */
export function failedBeforeRunning(message: string): boolean {
  return message.startsWith('failed to create containerd task');
}
