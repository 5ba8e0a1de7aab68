// Carries the mailbox messages of a replica without a cluster on two subscriptions, whatever its kinds and shards.
// docs/decisions/0096-replica-addresses.md gives the reasons.
//
// - Its address. Senders that know the owner of a shard send there. For a shard that the replica does not serve, it
//   replies "no responders", which is true because no other process subscribes to the address.
// - The mailbox subjects of all shards, in one queue group with the other replicas. It forwards these to their owner.
//
// COMPAT(0.5.0): a peer without an address subscribes to each of its shards outside that queue group, so the wildcard
// would get a second copy of its messages. While such a peer runs, this replica also subscribes to each of its shards.
// It does so in the same queue group, so a message has one receiver even while the replicas change over.
import { safeReplySubject } from '../../../messaging/checks.ts';
import { asTroupeError, HEADER, respondError } from '../../../messaging/envelope.ts';
import { decline, noResponders } from '../../../messaging/no-responders.ts';
import type { Bus, Message, RequestOptions, Subscription, World } from '../../../messaging/ports.ts';
import { addressOf, withAddress, withoutAddress } from '../../../messaging/replica-address.ts';
import { type Subjects, subjectsOf } from '../../../messaging/subjects.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { actorMovedError } from '../message.ts';
import type { HostMembership } from './host-membership.ts';
import type { Leases } from './leases.ts';
import { ShardDirectory, type ShardId } from './shard-directory.ts';

const QUEUE = { queue: 'mail' };
const EMPTY = new Uint8Array(0);
/** How long an owner has to confirm that it has received a forwarded message. */
const FORWARD_MS = 2_000;
const SHARD = /^[^.]+\.[^.]+\.mail\.(k?)(\d+)\.([^.*>]+)\./;

/** `mailbox` is the subject without an address. */
type Receiver = (message: Message, mailbox: string) => void;

export class ReplicaMail {
  readonly address: string;
  readonly directory: ShardDirectory;
  private readonly bus: Bus;
  private readonly subjects: Subjects;
  /** The shards that this replica serves, by {@link patternOf}. */
  private readonly receivers = new Map<string, Receiver>();
  /** By subject. */
  private readonly subscriptions = new Map<string, Subscription>();
  /** The drains and forwards that a graceful stop waits for. */
  private readonly inFlight = new Set<Promise<void>>();
  /** `unknown` while the holder of a lease without an address may be running, and has not been heard. */
  private peers: 'addressed' | 'mixed' | 'unknown' = 'unknown';
  private hosts: HostMembership | undefined;

  constructor({ world, cluster, name }: { world: World; cluster: string; name: string }) {
    this.bus = world.bus;
    this.subjects = subjectsOf(cluster);
    this.address = addressOf(`${name} ${world.random.uuid()}`);
    this.directory = new ShardDirectory(world, cluster);
  }

  /** Takes the members and leases of the built-in kinds, which every replica runs before it starts its own kinds. */
  observePeers(hosts: HostMembership, leases: Leases): void {
    const before = this.peers;
    this.hosts = hosts;
    if (hosts.runningPeers().some(({ address }) => !address)) this.peers = 'mixed';
    else if (leases.isCurrent) {
      const isUnheard = [...leases.byShard.values()].some((one) => !one.address && leases.isHeld(one));
      this.peers = isUnheard ? 'unknown' : 'addressed';
    }
    if (this.peers !== before) this.updateSubscriptions();
  }

  listen(id: ShardId, receiver: Receiver): Subscription {
    const pattern = this.patternOf(id);
    this.receivers.set(pattern, receiver);
    this.directory.set(id, { address: this.address });
    if (this.receivers.size === 1) this.updateSubscriptions();
    else if (this.peers === 'mixed') this.subscribe(pattern);
    const unsubscribe = () => {
      if (this.receivers.get(pattern) !== receiver) return;
      this.receivers.delete(pattern);
      void this.release(pattern);
      if (this.receivers.size === 0) this.updateSubscriptions();
    };
    const drain = async () => {
      await (this.release(pattern) ?? this.bus.flush().catch(() => {}));
      unsubscribe();
      if (this.receivers.size > 0) return;
      while (this.inFlight.size > 0) await Promise.all(this.inFlight);
    };
    return { unsubscribe, drain };
  }

  /** As {@link Bus.request}, but a message for a mailbox goes to the address of its owner. */
  async request(subject: string, data: Uint8Array, options: RequestOptions): Promise<Message> {
    const id = shardIn(subject);
    if (!id) return this.bus.request(subject, data, options);
    const address = this.ownerOf(id);
    try {
      if (!address && this.peers === 'addressed') throw noResponders(subject);
      return await this.bus.request(address ? withAddress(subject, address) : subject, data, options);
    } catch (error) {
      this.directory.doubt(id.group);
      throw error;
    }
  }

  /** The header with which a client reaches the owners of a kind. Undefined if it must not use addresses. */
  ownersHeader(group: string, shards: number): string | undefined {
    return this.peers === 'addressed' ? this.directory.header(group, shards) : undefined;
  }

  private ownerOf(id: ShardId): string | undefined {
    return this.receivers.has(this.patternOf(id)) ? this.address : this.directory.get(id)?.address;
  }

  private patternOf({ group, shard }: ShardId): string {
    return `${this.subjects.root}.mail.${group ? `k${shard}.${group}` : shard}.>`;
  }

  private get addressPattern(): string {
    return `${this.subjects.root}.mail.${this.address}.*.*.*.*`;
  }

  private updateSubscriptions(): void {
    const mailboxes = {
      addressed: [`${this.subjects.root}.mail.*.*.*.*`],
      mixed: this.receivers.keys(),
      unknown: [],
    }[this.peers];
    const wanted = new Set(this.receivers.size > 0 ? [this.addressPattern, ...mailboxes] : []);
    // The releases come first, because the connection may be at its limit.
    for (const pattern of this.subscriptions.keys()) if (!wanted.has(pattern)) void this.release(pattern);
    for (const pattern of wanted) this.subscribe(pattern);
  }

  private subscribe(pattern: string): void {
    if (this.subscriptions.has(pattern) || this.bus.status === 'closed') return;
    const subscription =
      pattern === this.addressPattern
        ? this.bus.subscribe(pattern, (message) => this.receiveAddressed(message))
        : this.bus.subscribe(pattern, (message) => this.receiveUnaddressed(message), QUEUE);
    this.subscriptions.set(pattern, subscription);
  }

  /** It drains, so that the messages on their way get an answer. */
  private release(pattern: string): Promise<void> | undefined {
    const subscription = this.subscriptions.get(pattern);
    this.subscriptions.delete(pattern);
    return subscription && this.track(subscription.drain());
  }

  private track(work: Promise<void>): Promise<void> {
    const done = work.finally(() => this.inFlight.delete(done));
    this.inFlight.add(done);
    return done;
  }

  private receiveAddressed(message: Message): void {
    const mailbox = withoutAddress(message.subject);
    const id = shardIn(mailbox);
    const receiver = id && this.receivers.get(this.patternOf(id));
    if (!receiver) decline(message);
    else receiver(HEADER.replyTo in message.headers ? this.confirmForwarded(message) : message, mailbox);
  }

  /** The actor replies to the original sender, so the forwarding replica may stop meanwhile. */
  private confirmForwarded(message: Message): Message {
    const { subject, data, headers } = message;
    const reply = safeReplySubject(headers[HEADER.replyTo]);
    message.respond(EMPTY);
    const respond: Message['respond'] = (...response) => {
      if (reply) this.bus.publish(reply, ...response);
    };
    return { subject, data, headers, reply, respond };
  }

  private receiveUnaddressed(message: Message): void {
    const id = shardIn(message.subject);
    const receiver = id && this.receivers.get(this.patternOf(id));
    if (!id) decline(message);
    else if (receiver) receiver(message, message.subject);
    // If even the refusal cannot be sent, the sender times out.
    else void this.track(this.forward(message, id).catch(() => {}));
  }

  private async forward(message: Message, id: ShardId): Promise<void> {
    const { subject, data, reply = '' } = message;
    const address = this.ownerOf(id);
    if (!address) {
      // The sender chooses the group, so an unknown one must not add a listener.
      if (this.directory.hasGroup(id.group)) this.directory.doubt(id.group);
      return this.refuse(message, id);
    }
    const headers = { ...message.headers, [HEADER.replyTo]: reply };
    try {
      await this.bus.request(withAddress(subject, address), data, { headers, timeoutMs: FORWARD_MS });
    } catch (error) {
      this.directory.doubt(id.group);
      if (hasCode(error, 'UNAVAILABLE')) this.refuse(message, id);
      // After a timeout, the owner may still reply.
      else if (!hasCode(error, 'TIMEOUT')) respondError(message, asTroupeError(error));
    }
  }

  /** If a peer without an address may have received a copy, the reply is "moved", which leaves the outcome open. */
  private refuse(message: Message, id: ShardId): void {
    const owner = this.directory.get(id);
    const knowsPeers = this.hosts?.hasHeardAll && this.hosts.hasRecentHeartbeat;
    if (knowsPeers && this.peers === 'addressed' && (!owner || owner.address)) decline(message);
    else respondError(message, actorMovedError(message.subject.split('.').slice(-3).join('.')));
  }
}

function shardIn(mailbox: string): ShardId | undefined {
  const [, hasGroup, shard, plural] = SHARD.exec(mailbox) ?? [];
  return shard ? { group: hasGroup ? plural : undefined, shard: Number(shard) } : undefined;
}
