// Injects faults into an embedded cluster. The in-memory network has hooks only while a fault is active.
import {
  ackLossRule,
  chance,
  messageRule,
  outageRule,
  partitionRule,
  RuleSet,
} from '../messaging/memory/fault-rules.ts';
import type { MemoryNetwork, MessageFate, NetworkFaults } from '../messaging/memory/index.ts';
import { subjectMatches } from '../messaging/memory/subject-tree.ts';
import {
  atLeast,
  checkArgument,
  fields,
  oneOf,
  percent as percentRule,
  refuse,
  text,
} from '../schemas/options.ts';
import type { VirtualTime } from './virtual-time.ts';

/** The delay of each watched entry during an inbound partition, whose end is not known in advance. */
const WATCH_DELAY_MS = 3_000;

/** A fault that lasts until `heal()`, the end of its `await using` scope, or the cluster's `close()`. */
export interface ActiveFault extends AsyncDisposable {
  /** The number of messages, writes or members that the fault has affected. */
  readonly hits: number;
  heal(): Promise<void>;
}

export interface MessageFaultOptions {
  /** A NATS subject pattern without the cluster's prefix, such as `node.*.run`. Default: all messages. */
  readonly subject?: string;
  /** Default: 100. */
  readonly percent?: number;
}

/** A host or simulated node that can be stopped abruptly and started again. */
export interface Member {
  readonly role: 'host' | 'node';
  kill(): Promise<void>;
  start(): Promise<void>;
}

interface FaultPorts {
  readonly cluster: string;
  /** Undefined on a real NATS server. */
  readonly network: MemoryNetwork | undefined;
  readonly members: ReadonlyMap<string, Member>;
  readonly time: VirtualTime | undefined;
}

/**
 * Errors: `BAD_REQUEST` for an unknown member or option, and for network faults unless `nats` is `memory`.
 *
 * @example
 * await using cut = await cluster.faults.partition('n2');
 */
export class ClusterFaults {
  readonly #ports: FaultPorts;
  /** The rule of each active network fault, oldest first. */
  readonly #active = new Map<NetworkFaults, { hits: number }>();
  readonly #rules = new RuleSet((rule) => {
    this.#active.get(rule)!.hits += 1;
  });
  readonly #stoppedMembers = new Set<string>();
  #isClosed = false;

  /** @internal */
  constructor(ports: FaultPorts) {
    this.#ports = ports;
  }

  /** Disconnects a node or host from NATS. `in` drops only what it receives, and `out` only what it sends. */
  async partition(name: string, options: { direction?: 'both' | 'in' | 'out' } = {}): Promise<ActiveFault> {
    this.#member('partition', name);
    checkArgument(fields({ direction: oneOf('both', 'in', 'out') }), options, 'faults.partition');
    const { direction = 'both' } = options;
    const rule = partitionRule(name, direction, () => WATCH_DELAY_MS);
    return this.#inject(rule, direction === 'both' ? 1 : 0);
  }

  /** Powers off a simulated node with its containers. Healing boots it from its disk. */
  async killNode(name: string): Promise<ActiveFault> {
    return this.#kill(name, this.#member('killNode', name, 'node'));
  }

  /** Stops a host without a handover. Healing starts it again. */
  async crashHost(name: string): Promise<ActiveFault> {
    return this.#kill(name, this.#member('crashHost', name, 'host'));
  }

  async dropMessages(options: MessageFaultOptions = {}): Promise<ActiveFault> {
    return this.#onMessages('dropMessages', options, 'drop');
  }

  async duplicateMessages(options: MessageFaultOptions = {}): Promise<ActiveFault> {
    return this.#onMessages('duplicateMessages', options, { copies: 2, delayMs: 0 });
  }

  /** With a `percent` below 100, this also reorders messages. */
  async delayMessages(delayMs: number, options: MessageFaultOptions = {}): Promise<ActiveFault> {
    checkArgument(atLeast(1), delayMs, 'faults.delayMessages.delayMs');
    return this.#onMessages('delayMessages', options, { delayMs });
  }

  /** Writes are stored, but their acknowledgements are lost. */
  async loseWriteAcks(options: { percent?: number } = {}): Promise<ActiveFault> {
    checkArgument(fields({ percent: percentRule }), options, 'faults.loseWriteAcks');
    return this.#inject(ackLossRule(chance(this.#network.random, options.percent ?? 100)));
  }

  /** Reads and writes of the store time out. */
  async storeOutage(): Promise<ActiveFault> {
    return this.#inject(outageRule());
  }

  /** @internal Heals network faults, so that the cluster can stop. */
  close(): void {
    this.#isClosed = true;
    if (this.#active.size === 0) return;
    this.#active.clear();
    this.#install();
  }

  get #network(): MemoryNetwork {
    return this.#ports.network ?? refuse('faults', 'network faults require startCluster({ nats: "memory" })');
  }

  #member(method: string, name: string, role?: Member['role']): Member {
    const { members } = this.#ports;
    const names = [...members].filter(([, member]) => !role || member.role === role).map(([key]) => key);
    if (names.includes(name)) return members.get(name)!;
    return refuse(
      `faults.${method}`,
      `unsupported target "${name}"; supported targets: ${names.join(', ') || 'none'}`,
    );
  }

  #advanceTimeUntil(work: Promise<void>): Promise<void> {
    return this.#ports.time?.advanceUntil(work) ?? work;
  }

  #onMessages(method: string, options: MessageFaultOptions, fate: MessageFate): ActiveFault {
    checkArgument(fields({ subject: text, percent: percentRule }), options, `faults.${method}`);
    const pattern = options.subject ? `troupe.${this.#ports.cluster}.${options.subject}` : '>';
    const isDrawn = chance(this.#network.random, options.percent ?? 100);
    const isAffected = (subject: string): boolean => subjectMatches(pattern, subject) && isDrawn();
    return this.#inject(messageRule(isAffected, () => fate));
  }

  async #kill(name: string, member: Member): Promise<ActiveFault> {
    if (this.#stoppedMembers.has(name)) refuse('faults', `${name} is already down`);
    this.#stoppedMembers.add(name);
    await this.#advanceTimeUntil(member.kill());
    return this.#activeFault({ hits: 1 }, async () => {
      await this.#advanceTimeUntil(member.start());
      this.#stoppedMembers.delete(name);
    });
  }

  #inject(rule: NetworkFaults, hits = 0): ActiveFault {
    const network = this.#network;
    const fault = { hits };
    this.#active.set(rule, fault);
    this.#install(network);
    return this.#activeFault(fault, async () => {
      this.#active.delete(rule);
      this.#install(network);
    });
  }

  #install(network = this.#network): void {
    this.#rules.rules = [...this.#active.keys()];
    network.faults = this.#active.size > 0 ? this.#rules : {};
    network.refresh();
  }

  #activeFault(fault: { readonly hits: number }, undo: () => Promise<void>): ActiveFault {
    let healed: Promise<void> | undefined;
    const heal = async (): Promise<void> => {
      if (this.#isClosed) return;
      // A host cannot start during a store outage, so a failed attempt can be repeated.
      healed ??= undo().catch((error: unknown) => {
        healed = undefined;
        throw error;
      });
      await healed;
    };
    return {
      get hits() {
        return fault.hits;
      },
      heal,
      [Symbol.asyncDispose]: heal,
    };
  }
}
