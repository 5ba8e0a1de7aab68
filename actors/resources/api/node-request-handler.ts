// Handles the node messages that are neither actor messages nor API requests. It authorizes and forwards facts about a
// node's pods, and answers requests about the cluster's configuration and namespaces. Any host serves any node.
import { asTroupeError, decode, encode, respondError } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import type { Message } from '../../../messaging/ports.ts';
import { parseNodeFact, parseNodeRequestSubject } from '../../../messaging/subjects.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { decodeOrThrow } from '../../../schemas/or-throw.ts';
import { Namespaces } from '../../../schemas/protocols/kept-logs.ts';
import { RELEASE } from '../../../schemas/version.ts';
import type { Runtime } from '../../runtime/index.ts';
import type { NodeRules } from '../definition/node-rules.ts';
import type { ResourceHost } from '../registry/registry.ts';

/** The queue group that spreads these messages over the hosts. */
const QUEUE_GROUP = 'q';

/** The address ranges of a cluster, in CIDR notation. */
export interface ClusterNetworks {
  readonly podNetwork: string;
  readonly serviceNetwork: string;
}

/**
 * The cluster configuration that a node needs before it can send messages to actors. It is the reply to the verb
 * `shape`.
 */
export interface ClusterShape {
  readonly cluster: string;
  readonly shards: number;
  /** Absent if the host uses the default pod network. */
  readonly networks?: ClusterNetworks;
  /** The release of the host that has answered, from 0.12 on. A node does not store it. */
  readonly troupe?: number;
}

/** Serves until the host stops. */
export function serveNodeRequests(host: Runtime & ResourceHost, rules: NodeRules, shape: ClusterShape): void {
  const { bus } = host.world;
  const { facts, cluster } = host.subjects.fromNodes;
  const subscriptions = [
    bus.subscribe(facts, (message) => void forwardFact(host, rules, message), { queue: QUEUE_GROUP }),
    bus.subscribe(cluster, (message) => void answer(host, shape, message), { queue: QUEUE_GROUP }),
  ];
  for (const one of subscriptions) host.stopped.addEventListener('abort', () => one.unsubscribe());
}

/** Drops a fact about another node's pod without an error reply, since facts have no reply subject. */
async function forwardFact({ world, subjects }: Runtime, rules: NodeRules, message: Message): Promise<void> {
  const { bus, trace } = world;
  try {
    const { node, id, fact } = parseNodeFact(message.subject);
    await rules.authorizeFact(node, id, fact);
    bus.publish(subjects.fact(id, fact), message.data);
  } catch (error) {
    trace.log('warn', 'failed to forward a fact from a node', { message: asTroupeError(error).message });
  }
}

async function answer(host: ResourceHost, shape: ClusterShape, message: Message): Promise<void> {
  try {
    const { verb } = parseNodeRequestSubject(message.subject);
    if (verb === 'shape') message.respond(encode({ ...shape, troupe: RELEASE }));
    else if (verb === 'deleted') message.respond(encode(await deletedNamespaces(host, decode(message.data))));
    else throw new TroupeError('UNSUPPORTED', `unknown node request "${verb}"`);
  } catch (error) {
    respondError(message, asTroupeError(error));
  }
}

/** A terminating namespace counts as deleted. */
async function deletedNamespaces({ view, registry }: ResourceHost, body: unknown): Promise<Namespaces> {
  const { namespaces } = decodeOrThrow(Namespaces, body, 'a list of namespaces');
  await view.freshness.confirm();
  const isDeleted = ({ name, uid }: { name: string; uid: string }) => {
    const found = view.get(keyOf({ plural: registry.namespaceKind!.plural, namespace: '', name }))?.record
      .object.metadata;
    return found?.uid !== uid || found.deletionTimestamp !== undefined;
  };
  return { namespaces: namespaces.filter(isDeleted) };
}
