// Subscribes to the mailbox subjects of the shards that a host holds: those for actors and hosts, and those under each
// node's prefix. A node's identity is taken from the subject, which NATS lets no other node use, and never from the
// headers. The listener only authorizes and delivers messages.

import { asTroupeError, HEADER } from '../../../messaging/envelope.ts';
import type { ActorId } from '../../../messaging/identity.ts';
import type { Bus, Clock, Message, Subscription, Trace } from '../../../messaging/ports.ts';
import { parseMailboxSubject, type Subjects } from '../../../messaging/subjects.ts';
import {
  type ActorMessage,
  type ActorReply,
  decodeActorMessage,
  originOf,
  parseNumberHeader,
  respond,
} from '../message.ts';
import type { ReplicaMail } from './replica-mail.ts';

const CACHED_ADDRESSES = 1_024;

interface Address {
  readonly node: string | undefined;
  readonly id: ActorId;
}

export interface NodeAuthorizer {
  /** Returns a promise only if a lookup is needed. Other events are checked synchronously, which keeps their order. */
  authorizeEvent(
    node: string,
    id: ActorId,
    event: { readonly type: string },
    epoch: number | undefined,
  ): Promise<void> | undefined;
}

export interface MailboxListenerOptions {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly subjects: Subjects;
  /** @internal Subscribes in place of `bus`. */
  readonly mail?: ReplicaMail;
  /** @internal */
  readonly shardGroup?: string;
  /** While it returns undefined, the node subjects are not subscribed. */
  readonly rules: () => NodeAuthorizer | undefined;
  readonly newId: () => string;
  readonly deliver: (id: ActorId, actorMessage: ActorMessage) => void;
}

export class MailboxListener {
  private readonly options: MailboxListenerOptions;
  /** The IDs of the delivered messages that have no reply yet. */
  private readonly queued = new Set<string>();
  /** By subject. */
  private readonly addresses = new Map<string, Address>();

  constructor(options: MailboxListenerOptions) {
    this.options = options;
  }

  /** True if a copy of the message is in a mailbox of this host, or is being processed. */
  hasQueued(id: string): boolean {
    return this.queued.has(id);
  }

  /** Subscribes to the mailboxes of a shard. */
  listen(shard: number): Subscription {
    const { bus, subjects, rules, mail, shardGroup: group } = this.options;
    if (mail) return mail.listen({ group, shard }, (message, mailbox) => this.receive(message, mailbox));
    const shardSubjects = [subjects.mailShard(shard)];
    if (rules()) shardSubjects.push(subjects.fromNodes.mailShard(shard));
    const subscriptions = shardSubjects.map((subject) =>
      bus.subscribe(subject, (message) => this.receive(message)),
    );
    return {
      unsubscribe() {
        for (const one of subscriptions) one.unsubscribe();
      },
      async drain() {
        await Promise.all(subscriptions.map((one) => one.drain()));
      },
    };
  }

  private receive(message: Message, mailbox = message.subject): void {
    const { clock, trace, rules, newId, deliver } = this.options;
    const messageId = message.headers[HEADER.id];
    if (messageId !== undefined) this.queued.add(messageId);
    const answer = (given: ActorReply) => {
      if (messageId !== undefined) this.queued.delete(messageId);
      respond(message, given, trace);
    };
    const refuse = (error: unknown) => answer({ ok: false, error: asTroupeError(error) });
    try {
      const { node, id } = this.addresses.get(mailbox) ?? this.parse(mailbox);
      const actorMessage = decodeActorMessage(message, answer, newId, clock.monotonic());
      if (node === undefined) {
        deliver(id, actorMessage);
        return;
      }
      const forward = () => deliver(id, fromNode(actorMessage, node));
      const epoch = parseNumberHeader(message.headers[HEADER.epoch]);
      const authorizing = rules()!.authorizeEvent(node, id, actorMessage.event, epoch);
      if (authorizing) authorizing.then(forward).catch(refuse);
      else forward();
    } catch (error) {
      refuse(error);
    }
  }

  private parse(subject: string): Address {
    const { node, plural, namespace, name } = parseMailboxSubject(subject);
    const address = { node, id: { plural, namespace, name } };
    if (this.addresses.size >= CACHED_ADDRESSES) this.addresses.clear();
    this.addresses.set(subject, address);
    return address;
  }
}

/** Replaces the sender that the headers claim. */
function fromNode(message: ActorMessage, node: string): ActorMessage {
  const from = `node/${node}`;
  const origin = originOf({ identity: message.origin.identity, from, options: message.options });
  return { ...message, origin, from, user: undefined };
}
