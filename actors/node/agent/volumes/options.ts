// What the volumes, attachments and tokens of one pod need from its worker.
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { SandboxInfo } from '../pod/events.ts';
import type { LastKnown } from '../references/last-known.ts';
import type { NodeScope } from '../scope.ts';

export interface PodVolumesOptions {
  readonly node: NodeScope;
  readonly pod: () => Pod;
  /** Undefined while the pod has no sandbox, and after it has terminated. */
  readonly sandbox: () => SandboxInfo | undefined;
  readonly lastKnown: LastKnown;
  readonly signal: () => AbortSignal;
  recordEvent(type: 'Normal' | 'Warning', reason: string, message: string): void;
  /** Restarts the running containers, so that they get new variables. */
  restartContainers(): void;
  /** Called when a missing object may have appeared. */
  onChange(): void;
  /** Called when a volume exceeds its size limit, so the pod must be evicted. */
  onExceeded(message: string): void;
}
