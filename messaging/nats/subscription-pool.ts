// Keeps the subscriptions of an app within the limit of its connection, by serving several subjects from one wildcard.
//
// Some subscriptions grow with the load: one for each followed text, paged list and watch. They get their own while
// the connection has room, because a wildcard also receives the messages of other processes. A server does not announce
// its limit, so the pool measures the room whenever they have used up their allowance.
import type { Msg } from '@nats-io/transport-node';
import { SubjectTree } from '../memory/subject-tree.ts';
import type { Subscription } from '../ports.ts';
import type { Link } from './link.ts';
import { secretToken } from './secret-token.ts';
import { SHARED_INBOX, type Sharing, sharingOf } from './shared-subjects.ts';

const FIRST_ALLOWANCE = 8;
const MAX_STEP = 1_024;
/** The room that is left for wildcards and for the inboxes of consumers. */
const RESERVE = 48;

export type Callback = (error: Error | null, message: Msg) => void;

export interface Interest {
  readonly subject: string;
  readonly queue?: string;
  readonly callback: Callback;
}

interface Wildcard {
  readonly tree: SubjectTree<Interest>;
  /** Those that have not begun to leave. */
  readonly members: Set<Interest>;
  readonly subscription: Subscription;
}

export function subscribeAlone(link: Link, { subject, queue, callback }: Interest): Subscription {
  const subscription = link.subscribe(subject, { queue, callback });
  return {
    unsubscribe() {
      // After a drain, the NATS client would send a second UNSUB.
      if (!subscription.isClosed()) subscription.unsubscribe();
    },
    // Draining fails if the connection is lost, which also ends the subscription.
    drain: () => subscription.drain().catch(() => {}),
  };
}

export class SubscriptionPool {
  readonly #link: Link;
  readonly #decline: (message: Msg) => void;
  readonly #inbox: string;
  /** By subject and queue group. */
  readonly #wildcards = new Map<string, Wildcard>();
  /** Those that count against the allowance. */
  readonly #counted = new Set<Interest>();
  /** Each function gives an interest a subscription of its own, in place of a wildcard. */
  readonly #overflowing = new Set<() => void>();
  #allowance = FIRST_ALLOWANCE;
  #hasFoundLimit = false;
  #measuring: Promise<void> | undefined;

  constructor(link: Link, decline: (message: Msg) => void) {
    this.#link = link;
    this.#decline = decline;
    this.#inbox = link.newInbox().replace(/[^.]+$/, `${SHARED_INBOX}$&`);
  }

  subscribe(interest: Interest): Subscription {
    const sharing = sharingOf(interest.subject);
    if (!sharing) return subscribeAlone(this.#link, interest);
    if (sharing.use !== 'overflow') return this.#share(interest, sharing);
    return this.#isFull ? this.#overflow(interest, sharing) : this.#count(interest);
  }

  /** A reply subject for one stream. Await {@link measure} first. */
  newInbox(): string {
    return this.#isFull && this.#hasFoundLimit ? `${this.#inbox}.${secretToken()}` : this.#link.newInbox();
  }

  subscribeToInbox(interest: Interest): Subscription {
    return interest.subject.startsWith(this.#inbox)
      ? this.#share(interest, { wildcard: `${this.#inbox}.*`, use: 'exclusive' })
      : this.#count(interest);
  }

  /** Returns a promise only if it is not known yet whether a further subscription has room. Never rejects. */
  measure(): Promise<void> | undefined {
    if (!this.#isFull || this.#hasFoundLimit || this.#link.status !== 'connected') return undefined;
    this.#measuring ??= this.#raiseAllowance().then(() => {
      this.#measuring = undefined;
      for (const move of this.#overflowing) if (!this.#isFull && this.#link.status === 'connected') move();
      if (this.#overflowing.size > 0) void this.measure();
    });
    return this.#measuring;
  }

  get #isFull(): boolean {
    return this.#counted.size >= this.#allowance;
  }

  /** The trial subscriptions begin and end in one turn, so they never take the place of a real one. */
  async #raiseAllowance(): Promise<void> {
    const { connection, subscriptionErrors, clock } = this.#link;
    const step = Math.min(this.#allowance, MAX_STEP);
    const subject = this.#link.newInbox();
    try {
      const refused = await subscriptionErrors.countRefusals(() => {
        const trial = Array.from({ length: step + RESERVE }, () => connection.subscribe(subject));
        for (const one of trial) one.unsubscribe();
        return connection.flush();
      });
      this.#allowance += Math.max(0, step - refused);
      this.#hasFoundLimit = refused > 0;
    } catch {
      // The connection is lost, which its status shows in a later turn.
      await clock.sleep(0);
    }
  }

  #count(interest: Interest): Subscription {
    const subscription = subscribeAlone(this.#link, interest);
    this.#counted.add(interest);
    return endedThrough(() => {
      this.#counted.delete(interest);
      return subscription;
    });
  }

  #overflow(interest: Interest, sharing: Sharing): Subscription {
    // In a queue group, the wildcard would take the messages of other processes from them.
    let current = this.#share({ ...interest, queue: undefined }, sharing);
    const move = () => {
      const shared = current;
      this.#overflowing.delete(move);
      current = this.#count(interest);
      void shared.drain();
    };
    this.#overflowing.add(move);
    void this.measure();
    return endedThrough(() => {
      this.#overflowing.delete(move);
      return current;
    });
  }

  #share(interest: Interest, sharing: Sharing): Subscription {
    const key = `${sharing.wildcard} ${interest.queue ?? ''}`;
    const wildcard = this.#wildcards.get(key) ?? this.#open(key, sharing, interest.queue);
    const { tree, members, subscription } = wildcard;
    const remove = tree.add(interest.subject, interest);
    members.add(interest);
    const leavesLast = () => {
      members.delete(interest);
      if (members.size === 0 && this.#wildcards.get(key) === wildcard) this.#wildcards.delete(key);
      return members.size === 0;
    };
    return {
      unsubscribe() {
        remove();
        if (leavesLast()) subscription.unsubscribe();
      },
      drain: async () => {
        await (leavesLast() ? subscription.drain() : this.#flushLater().catch(() => {}));
        remove();
      },
    };
  }

  /** If all members drain in one turn, the flush follows the end of their wildcard, so no message is declined. */
  async #flushLater(): Promise<void> {
    await Promise.resolve();
    await this.#link.connection.flush();
  }

  #open(key: string, { wildcard: subject, use }: Sharing, queue: string | undefined): Wildcard {
    const tree = new SubjectTree<Interest>();
    const members = new Set<Interest>();
    const callback: Callback = (error, message) => {
      if (error) this.#wildcards.delete(key);
      const receivers = error ? [...members] : tree.matchOnce(message.subject);
      for (const one of receivers) one.callback(error, message);
      if (!error && receivers.length === 0 && use === 'exclusive') this.#decline(message);
    };
    const wildcard = {
      tree,
      members,
      subscription: subscribeAlone(this.#link, { subject, queue, callback }),
    };
    this.#wildcards.set(key, wildcard);
    return wildcard;
  }
}

function endedThrough(take: () => Subscription): Subscription {
  return { unsubscribe: () => take().unsubscribe(), drain: () => take().drain() };
}
