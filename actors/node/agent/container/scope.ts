// What the effects of one container can use: its pod, its sandbox and its unit.
import type { Container as ContainerSpec } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Mount, SandboxConfig } from '../../ports/runtime.ts';
import type { DownwardContext } from '../pod/downward.ts';
import type { ProbedRun } from '../probes/probes.ts';
import type { CachedReferences } from '../references/cache.ts';
import type { NodeScope } from '../scope.ts';
import type { StartedRun } from './run.ts';

export type HookName = 'postStart' | 'preStop';

export interface ContainerScope {
  readonly node: NodeScope;
  readonly pod: Pod;
  readonly container: ContainerSpec;
  readonly fence: number;
  readonly sandboxId: string;
  readonly sandbox: SandboxConfig;
  readonly downwardContext: () => DownwardContext;
  readonly references: CachedReferences;
  recordEvent(type: 'Normal' | 'Warning', reason: string, message: string): void;
  /** Records the ID that the runtime assigned to this container. */
  recordId(id: string): void;
  /** Forgets a container that never ran, so that it does not displace the previous run. */
  forgetId(id: string): void;
  /** Returns a signal that is aborted when the container no longer waits for this image. */
  beginPull(): AbortSignal;
  /** IDs of earlier runs that can be removed. */
  outdated(): readonly string[];
  /** The ID of another container of the pod, while it runs. */
  runningId(name: string): string | undefined;
  onTerminated(ok: boolean): void;
  /** Syncs the record of a start to disk, or removes it. Resolves to false if the pod was suspended meanwhile. */
  saveStart(run: StartedRun | undefined): Promise<boolean>;
  /** Resolves when the pod's NetworkPolicies are enforced. */
  awaitNetworkPolicies(): Promise<void> | undefined;
  ensureFolder(): Promise<void>;
  /** The pod's IP, or the node's IP if the pod uses the host network. */
  readonly address: string;
  /** `watch` starts the probes of a run, and `unwatch` stops them. */
  watch(run: ProbedRun): void;
  unwatch(): void;
  /** Stops the liveness and startup probes. */
  watchReadinessOnly(): void;
  /** Runs a lifecycle hook of the run `id`. Repeated calls share one execution. */
  hook(name: HookName, id: string, withinSeconds: number): Promise<string | undefined>;
  /** The variables of the pod's NATS identity, if it has one. Throws a `ConfigProblem` until it has a credential. */
  natsVariables(): Promise<ReadonlyMap<string, string>> | undefined;
  /** The volume mounts of this run. Throws a `ConfigProblem` if a mount is invalid. */
  mounts(attempt: number, env: ReadonlyMap<string, string>): Promise<Mount[]>;
}
