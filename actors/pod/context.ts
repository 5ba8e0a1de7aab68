// What a Pod actor stores besides its state.
import type { Pod } from '../../schemas/pod/kind.ts';
import type { NodeSeen } from './disruption.ts';
import type { Decision } from './events.ts';
import type { Condition, ReportedStatus } from './status.ts';

export interface PodContext {
  readonly object: Pod;
  /** Failed attempts in a row, of whatever the state tries. */
  readonly attempts: number;
  /** The last status the node reported, and its counter. */
  readonly reported?: ReportedStatus;
  /** Conditions that users have set, and the pod's readiness by its containers and its gates. */
  readonly foreign?: readonly Condition[];
  readonly ready?: Condition;
  readonly counter: number;
  /** The node whose counter that is: another one counts anew. */
  readonly counted?: string;
  /** True when the user has named the node: no other will do. */
  readonly pinned?: boolean;
  /** Why no node took it, in words. */
  readonly unplaced?: string;
  /** What nodes said that seemed to have room. */
  readonly asked?: Readonly<Record<string, readonly string[]>>;
  /** Kinds of change that may help it, see `scheduling/helps.ts`. */
  readonly helpedBy?: readonly string[];
  /** The node on which room is made for it, and who has to leave there. */
  readonly nominated?: string;
  readonly victims?: readonly { readonly key: string; readonly uid: string }[];
  /** Why it is where it is. */
  readonly decision?: Decision;
  /** Epoch milliseconds of the binding, and of the last failed placement. */
  readonly scheduledAt?: number;
  readonly unplacedAt?: number;
  /** How its node is, when there is something to say of it. */
  readonly node?: NodeSeen;
  /** Why it was made to leave. */
  readonly disruption?: Condition;
}
