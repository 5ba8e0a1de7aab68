// Handles the node messages that are neither actor messages nor API requests. It authorizes and forwards facts about a
// node's pods, and answers requests for the cluster's configuration. Any host serves any node.
import { asTroupeError, encode, respondError } from '../../../messaging/envelope.ts';
import type { Bus, Message, Subscription, Trace } from '../../../messaging/ports.ts';
import { parseNodeFact, parseNodeRequestSubject, type Subjects } from '../../../messaging/subjects.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { NodeRules } from '../definition/node-rules.ts';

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
  // COMPAT(0.1.0): optional in a mixed-version cluster.
  /** Older hosts do not send it; they use the default pod network. */
  readonly networks?: ClusterNetworks;
}

export interface NodeRequestHandlerOptions {
  readonly bus: Bus;
  readonly trace: Trace;
  readonly subjects: Subjects;
  readonly rules: NodeRules;
  readonly shape: ClusterShape;
}

export class NodeRequestHandler {
  private readonly options: NodeRequestHandlerOptions;
  private subscriptions: Subscription[] = [];

  constructor(options: NodeRequestHandlerOptions) {
    this.options = options;
  }

  start(): void {
    const { bus, subjects } = this.options;
    const { facts, cluster } = subjects.fromNodes;
    this.subscriptions = [
      bus.subscribe(facts, (message) => void this.forwardFact(message), { queue: QUEUE_GROUP }),
      bus.subscribe(cluster, (message) => this.answer(message), { queue: QUEUE_GROUP }),
    ];
  }

  stop(): void {
    for (const subscription of this.subscriptions) subscription.unsubscribe();
    this.subscriptions = [];
  }

  /** Drops a fact about another node's pod without an error reply, since facts have no reply subject. */
  private async forwardFact(message: Message): Promise<void> {
    const { bus, rules, subjects, trace } = this.options;
    try {
      const { node, id, fact } = parseNodeFact(message.subject);
      await rules.authorizeFact(node, id, fact);
      bus.publish(subjects.fact(id, fact), message.data);
    } catch (error) {
      trace.log('warn', 'failed to forward a fact from a node', { message: asTroupeError(error).message });
    }
  }

  private answer(message: Message): void {
    try {
      const { verb } = parseNodeRequestSubject(message.subject);
      if (verb !== 'shape') throw new TroupeError('UNSUPPORTED', `unknown node request "${verb}"`);
      message.respond(encode(this.options.shape));
    } catch (error) {
      respondError(message, asTroupeError(error));
    }
  }
}
