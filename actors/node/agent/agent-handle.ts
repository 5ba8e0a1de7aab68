// The handle that `startAgent` returns.
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { AgentPod } from './agent-options.ts';
import type { ShutdownGroup } from './pod/node-shutdown.ts';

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

/** An agent, as the process that runs it on a real computer controls it. */
export interface ManagedAgent extends Agent {
  /** True once the pods of the previous agent are adopted. */
  readonly hasAdopted: boolean;
  /**
   * Prepares for the node's shutdown: accepts no pods, restarts no containers, and resolves when Services have dropped
   * the pods of `group`. DNS, the Service proxy and the relays keep serving. Only a new agent resumes the pods.
   */
  suspend(group: ShutdownGroup): Promise<void>;
  /** Reports the node as not ready because it has lost its address, or with undefined that the address is back. */
  setAddressFailure(failure: string | undefined): void;
}
