// What the effects of one pod can use. The pod's worker implements it.
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { State } from '../../../machines/index.ts';
import type { SandboxConfig } from '../../ports/runtime.ts';
import type { ContainerUnit } from '../container/unit.ts';
import type { LastKnown } from '../references/last-known.ts';
import type { NodeScope } from '../scope.ts';
import type { PodVolumes } from '../volumes/pod-volumes.ts';
import type { PodCheckpoint } from './checkpoint.ts';
import type { PodContext, PodEvent } from './events.ts';

export interface PodScope {
  readonly node: NodeScope;
  readonly pod: Pod;
  readonly uid: string;
  readonly checkpoint: PodCheckpoint;
  readonly state: State<PodContext>;
  readonly containers: Iterable<ContainerUnit>;
  readonly sandboxes: ReadonlySet<string>;
  readonly volumes: PodVolumes;
  readonly lastKnown: LastKnown;
  readonly signal: AbortSignal;
  readonly isDetached: boolean;
  readonly isUnassigned: boolean;
  readonly isFinished: boolean;
  hasRemovedContainers: boolean;
  isReleased: boolean;
  send(event: PodEvent): void;
  recordEvent(type: 'Normal' | 'Warning', reason: string, message: string): void;
  startContainers(names: readonly string[]): void;
  stopContainers(names: readonly string[], deadline: number, later: readonly string[]): void;
  forgetContainers(): Promise<void>;
  sandboxConfig(attempt: number): SandboxConfig;
  addSandbox(id: string): void;
  removeSandbox(id: string): void;
  released(): void;
  checkpointTermination(): Promise<void>;
  updateCheckpoint(change: Partial<PodCheckpoint>): Promise<void>;
}
