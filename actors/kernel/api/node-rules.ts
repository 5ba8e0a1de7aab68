// The port behind which it is decided what a node may say: the kernel knows who speaks, from the subject, and asks here
// whether that node may. What nodes are is not the kernel's: the rules are in actors/access/node-authorizer.
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import type { View } from '../store/view.ts';

/** A request to the door, as far as rules look into it. */
export interface Asked extends ActorId {
  readonly verb: string;
  readonly options: Readonly<Record<string, unknown>>;
  readonly body: unknown;
  /** As the node says it; see {@link epochOf}. */
  readonly epoch?: number;
}

/**
 * Each throws FORBIDDEN, in Kubernetes' words, for what the node may not, and NAME_TAKEN when another machine is the
 * node by now.
 */
export interface NodeRules {
  mayAsk(node: string, asked: Asked): Promise<void>;
  /** A promise only for what has to be looked up: all else is judged at once, and so stays in the order it was told. */
  mayTell(
    node: string,
    id: ActorId,
    event: { readonly type: string },
    epoch: number | undefined,
  ): Promise<void> | undefined;
  mayAnnounce(node: string, id: ActorId, fact: string): Promise<void>;
}

/** Makes the rules of one host, over what it sees. */
export type NodeRulesOf = (seen: { readonly view: View; readonly bucket: Bucket }) => NodeRules;

/** Which machine is the node by now, as a number that grows with each; undefined: nobody has claimed its name. */
export function epochOf(view: View, node: string): number | undefined {
  const key = keyOf({ plural: 'nodes', namespace: '', name: node });
  const { epoch } = (view.get(key)?.record.actor.context ?? {}) as { epoch?: unknown };
  return typeof epoch === 'number' ? epoch : undefined;
}
