// What a pod's machine on its node knows, and the events that it hears.
export interface SandboxFound {
  readonly id: string;
  readonly attempt: number;
  readonly ips: readonly string[];
  /** A process in its network namespace, if the runtime tells. */
  readonly pid?: number;
  readonly createdAt: number;
}

export interface PodSettings {
  /** In order; sidecars are among them. */
  readonly init: readonly string[];
  readonly sidecars: readonly string[];
  readonly main: readonly string[];
  readonly graceSeconds: number;
  readonly restartPolicy: 'Always' | 'OnFailure' | 'Never';
}

/** Why a pod was failed as a whole. */
export interface PodFailure {
  readonly reason: string;
  readonly message: string;
  /** It had to go for the sake of others. */
  readonly isDisruption?: boolean;
}

export interface PodContext {
  readonly settings: PodSettings;
  /** Counts the sandboxes. */
  readonly attempt: number;
  readonly tries: number;
  readonly sandbox?: SandboxFound;
  /** Init containers that have ended well, or have started when they are sidecars. */
  readonly initDone: number;
  /** Containers asked for that have not ended for good. */
  readonly live: readonly string[];
  /** An init container failed and is not started anew. */
  readonly initFailed: boolean;
  readonly failure?: PodFailure;
  /** When the end has been asked for. */
  readonly graceSeconds?: number;
  /** Epoch milliseconds by which all its containers have to have ended; `at` is the time of the last event. */
  readonly endBy: number;
  readonly at: number;
}

export type PodEvent =
  | { type: 'pod.run' }
  | {
      type: 'pod.adopted';
      sandbox: SandboxFound;
      ready: boolean;
      mustReplace: boolean;
      isInitialized: boolean;
    }
  | { type: 'pod.updated' }
  | { type: 'deadline.changed' }
  | { type: 'volumes.ready' }
  | { type: 'volumes.failed' }
  | { type: 'volumes.changed' }
  | { type: 'sandbox.ready'; sandbox: SandboxFound }
  | { type: 'sandbox.failed'; message: string }
  | { type: 'pod.refused'; failure: PodFailure }
  /** `isUnused`: no container was made in it. */
  | { type: 'sandbox.lost'; at: number; isUnused?: boolean }
  | { type: 'container.started'; name: string }
  | { type: 'container.ended'; name: string; ok: boolean; at: number }
  /** Its containers get `graceSeconds` to end; absent: what its spec gives. */
  | { type: 'pod.expired'; failure: PodFailure; at: number; graceSeconds?: number }
  | { type: 'pod.stop'; graceSeconds: number; by: number; at: number }
  | { type: 'services.left'; at: number }
  | { type: 'pod.removed' }
  | { type: 'effect.failed'; message: string };
