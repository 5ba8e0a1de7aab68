// The handle that `startAgent` returns.
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { AgentPod } from './agent-options.ts';

export interface Agent {
  readonly node: string;
  /** Resolves when the node is registered and accepts pods; rejects if the agent is stopped first. */
  readonly ready: Promise<void>;
  pods(): AgentPod[];
  /** The pod with this UID, if the agent runs it. */
  pod(uid: string): Pod | undefined;
  /** Terminates all pods gracefully. With `leavePods`, containers keep running for the next agent to adopt. */
  stop(options: { leavePods: boolean }): Promise<void>;
}
