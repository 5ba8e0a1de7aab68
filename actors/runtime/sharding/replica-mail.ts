// Carries the mailbox messages of a replica without a cluster on two subscriptions, whatever its kinds and shards.
// docs/decisions/0096-replica-addresses.md gives the reasons.
//
// - Its address. Senders that know the owner of a shard send there. For a shard that the replica does not serve, it
//   replies "no responders", which is true because no other process subscribes to the address.
// - The mailbox subjects of all shards, in one queue group with the other replicas. It forwards these to their owner.
import { safeReplySubject } from '../../../messaging/checks.ts';
import { asTroupeError, HEADER, respondError } from '../../../messaging/envelope.ts';
import { decline, noResponders } from '../../../messaging/no-responders.ts';
import type { Bus, Message, RequestOptions, Subscription, World } from '../../../messaging/ports.ts';
import { addressOf, withAddress, withoutAddress } from '../../../messaging/replica-address.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { actorMovedError } from '../message.ts';
import type { HostMembership } from './host-membership.ts';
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
  /** The members of the built-in kinds, which every replica runs before it starts its own kinds. */
  hosts: HostMembership | undefined;
  private readonly bus: Bus;
  private readonly prefix: string;
  /** The shards that this replica serves, by {@link nameOf}. */
  private readonly receivers = new Map<string, Receiver>();
  /** Empty while this replica serves no shard. */
  private readonly subscriptions: Subscription[] = [];
  /** The drains and forwards that a graceful stop waits for. */
  private readonly inFlight = new Set<Promise<void>>();

  constructor({ world, cluster, name }: { world: World; cluster: string; name: string }) {
    this.bus = world.bus;
    this.prefix = `${subjectsOf(cluster).root}.mail`;
    // COMPAT(0.11.0): it draws no address in virtual time, and a seed must give the same UIDs and jitter.
    const random = world.isSimulated ? world.random.fork('address') : world.random;
    this.address = addressOf(`${name} ${random.uuid()}`);
    this.directory = new ShardDirectory(world, cluster);
  }

  listen(id: ShardId, receiver: Receiver): Subscription {
    const name = nameOf(id);
    this.receivers.set(name, receiver);
    this.directory.set(id, { address: this.address });
    if (this.subscriptions.length === 0) this.subscribe();
    const unsubscribe = () => {
      if (this.receivers.get(name) !== receiver) return;
      this.receivers.delete(name);
      if (this.receivers.size > 0) return;
      // They drain, so that the messages on their way get an answer.
      for (const subscription of this.subscriptions.splice(0)) this.track(subscription.drain());
    };
    const drain = async () => {
      await this.bus.flush().catch(() => {});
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
      if (!address) throw noResponders(subject);
      return await this.bus.request(withAddress(subject, address), data, options);
    } catch (error) {
      this.directory.doubt(id.group);
      throw error;
    }
  }

  /** The header with which a client reaches the owners of a kind. */
  ownersHeader(group: string, shards: number): string {
    return this.directory.header(group, shards);
  }

  private ownerOf(id: ShardId): string | undefined {
    return this.receivers.has(nameOf(id)) ? this.address : this.directory.get(id)?.address;
  }

  private subscribe(): void {
    const { bus, prefix, address } = this;
    if (bus.status === 'closed') return;
    this.subscriptions.push(
      bus.subscribe(`${prefix}.${address}.*.*.*.*`, (message) => this.receiveAddressed(message)),
      bus.subscribe(`${prefix}.*.*.*.*`, (message) => this.receiveUnaddressed(message), QUEUE),
    );
  }

  private track(work: Promise<void>): void {
    const done = work.finally(() => this.inFlight.delete(done));
    this.inFlight.add(done);
  }

  private receiveAddressed(message: Message): void {
    const mailbox = withoutAddress(message.subject);
    const id = shardIn(mailbox);
    const receiver = id && this.receivers.get(nameOf(id));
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
    const receiver = id && this.receivers.get(nameOf(id));
    if (!id) decline(message);
    else if (receiver) receiver(message, message.subject);
    // If even the refusal cannot be sent, the sender times out.
    else this.track(this.forward(message, id).catch(() => {}));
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

  /**
   * A cluster that adopts the store of a frozen replica subscribes to each shard, outside the queue group. If its host
   * may have received a copy, the reply is "moved", which leaves the outcome open.
   */
  private refuse(message: Message, id: ShardId): void {
    const { hosts } = this;
    const owner = this.directory.get(id);
    const hasOnlyReplicas =
      hosts?.hasHeardAll && hosts.hasRecentHeartbeat && hosts.runningPeers().every(({ address }) => address);
    if (hasOnlyReplicas && (!owner || owner.address)) decline(message);
    else respondError(message, actorMovedError(message.subject.split('.').slice(-3).join('.')));
  }
}

function nameOf({ group = '', shard }: ShardId): string {
  return `${group} ${shard}`;
}

function shardIn(mailbox: string): ShardId | undefined {
  const [, hasGroup, shard, plural] = SHARD.exec(mailbox) ?? [];
  return shard ? { group: hasGroup ? plural : undefined, shard: Number(shard) } : undefined;
}
