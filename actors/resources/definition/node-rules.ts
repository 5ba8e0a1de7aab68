// The port for node authorization. The kernel takes the node's name from the subject and checks the message against
// these rules. They are implemented in actors/access/node-authorizer.
import type { ActorId } from '../../../messaging/identity.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import type { NodeAuthorizer, View } from '../../runtime/index.ts';

/** The parts of an API request that the rules inspect. */
export interface NodeApiRequest extends ActorId {
  readonly verb: string;
  readonly options: Readonly<Record<string, unknown>>;
  readonly body: unknown;
  /** The epoch that the node sent. It increases each time an agent registers with the node's name. */
  readonly epoch?: number;
}

/**
 * Each method throws FORBIDDEN, with Kubernetes' wording, if the node is not authorized, and NAME_TAKEN if another
 * machine has since registered with the node's name.
 */
export interface NodeRules extends NodeAuthorizer {
  authorizeRequest(node: string, request: NodeApiRequest): Promise<void>;
  authorizeFact(node: string, id: ActorId, fact: string): Promise<void>;
}

/** Creates the rules for one host, from its view and bucket. */
export type NodeRulesFactory = (sources: { readonly view: View; readonly bucket: Bucket }) => NodeRules;
