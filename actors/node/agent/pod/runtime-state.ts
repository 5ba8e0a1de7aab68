// A pod's state in the runtime, in the form in which a restarted agent adopts it.
import type { Observation } from '../container/run.ts';
import type { SandboxInfo } from './events.ts';

/** A container's runs in the runtime, oldest first. */
export interface RuntimeContainerState {
  readonly runs: readonly Observation[];
  readonly crashCount: number;
  /** The image that the spec named for its last run. */
  readonly image?: string;
}

export interface RuntimePodState {
  readonly sandbox: SandboxInfo;
  readonly ready: boolean;
  /** All sandboxes of the pod, including the current one. */
  readonly sandboxes: readonly string[];
  readonly containers: ReadonlyMap<string, RuntimeContainerState>;
  /** The last run of each container in older sandboxes. */
  readonly earlier: ReadonlyMap<string, Observation>;
}

/** How often each container has been started, by name. */
export type RunCounts = ReadonlyMap<string, number>;
