// What else a host hears from nodes, beside mail and requests to the door: news about their pods, which it passes on
// when they are theirs to tell, and questions about the cluster itself. Any host serves any node.
import { asTroupeError, encode, respondError } from '../../../messaging/envelope.ts';
import type { Bus, Message, Subscription, Trace } from '../../../messaging/ports.ts';
import { parseNodeFact, parseNodeQuestion, type Subjects } from '../../../messaging/subjects.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { NodeRules } from './node-rules.ts';

/** Hosts share what is said. */
const GROUP = 'q';

/** The address ranges of a cluster, in CIDR notation. */
export interface ClusterNetworks {
  readonly podNetwork: string;
  readonly serviceNetwork: string;
}

/** What a node must know of its cluster before it can speak to actors. */
export interface ClusterShape {
  readonly cluster: string;
  readonly shards: number;
  // COMPAT(0.1.0): optional in a mixed-version cluster.
  /** Older hosts do not send it; they use the default pod network. */
  readonly networks?: ClusterNetworks;
}

export interface NodeDeskOptions {
  readonly bus: Bus;
  readonly trace: Trace;
  readonly subjects: Subjects;
  readonly rules: NodeRules;
  readonly shape: ClusterShape;
}

export class NodeDesk {
  private readonly options: NodeDeskOptions;
  private open: Subscription[] = [];

  constructor(options: NodeDeskOptions) {
    this.options = options;
  }

  start(): void {
    const { bus, subjects } = this.options;
    const { facts, cluster } = subjects.fromNodes;
    this.open = [
      bus.subscribe(facts, (message) => void this.passOn(message), { queue: GROUP }),
      bus.subscribe(cluster, (message) => this.answer(message), { queue: GROUP }),
    ];
  }

  stop(): void {
    for (const subscription of this.open) subscription.unsubscribe();
    this.open = [];
  }

  /** News of somebody else's pod is dropped: nobody waits for an answer. */
  private async passOn(message: Message): Promise<void> {
    const { bus, rules, subjects, trace } = this.options;
    try {
      const { node, id, fact } = parseNodeFact(message.subject);
      await rules.mayAnnounce(node, id, fact);
      bus.publish(subjects.fact(id, fact), message.data);
    } catch (error) {
      trace.log('warn', 'failed to forward a fact from a node', { message: asTroupeError(error).message });
    }
  }

  private answer(message: Message): void {
    try {
      const { verb } = parseNodeQuestion(message.subject);
      if (verb !== 'shape') throw new TroupeError('UNSUPPORTED', `unknown node request "${verb}"`);
      message.respond(encode(this.options.shape));
    } catch (error) {
      respondError(message, asTroupeError(error));
    }
  }
}
