// The port for node authorization. The kernel takes the node's name from the subject and checks the message against
// these rules. They are implemented in actors/access/node-authorizer.
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import type { View } from '../../runtime/store/view.ts';

/** The parts of an API request that the rules inspect. */
export interface NodeApiRequest extends ActorId {
  readonly verb: string;
  readonly options: Readonly<Record<string, unknown>>;
  readonly body: unknown;
  /** The epoch that the node sent; see {@link nodeEpoch}. */
  readonly epoch?: number;
}

/**
 * Each method throws FORBIDDEN, with Kubernetes' wording, if the node is not authorized, and NAME_TAKEN if another
 * machine has since registered with the node's name.
 */
export interface NodeRules {
  authorizeRequest(node: string, request: NodeApiRequest): Promise<void>;
  /** Returns a promise only if a lookup is needed. Other events are checked synchronously, which keeps their order. */
  authorizeEvent(
    node: string,
    id: ActorId,
    event: { readonly type: string },
    epoch: number | undefined,
  ): Promise<void> | undefined;
  authorizeFact(node: string, id: ActorId, fact: string): Promise<void>;
}

/** Creates the rules for one host, from its view and bucket. */
export type NodeRulesFactory = (sources: { readonly view: View; readonly bucket: Bucket }) => NodeRules;

/** The node's epoch, which increases each time a machine registers with its name. Undefined if none has. */
export function nodeEpoch(view: View, node: string): number | undefined {
  const key = keyOf({ plural: 'nodes', namespace: '', name: node });
  const { epoch } = (view.get(key)?.record.actor.context ?? {}) as { epoch?: unknown };
  return typeof epoch === 'number' ? epoch : undefined;
}
