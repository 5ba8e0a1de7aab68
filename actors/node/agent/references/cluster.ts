// Implements `References` over the NATS API. Objects are read with `get`. A watched object is rechecked when one of its
// facts arrives and, because facts can be lost, about every 30 seconds and after each reconnect. All watchers of an
// object share one subscription and one timer. Nothing is stored on disk.
import { keyOf } from '../../../../messaging/identity.ts';
import type { Bus, Clock, Random, Subscription, Timer } from '../../../../messaging/ports.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import type { Reference, References } from '../../ports/references.ts';
import type { Wire } from '../api/wire.ts';
import type { AgentLimits } from '../limits.ts';

/** The version of a deleted or missing object. */
const NONE = '';

interface Followed {
  readonly reference: Reference;
  readonly followers: Set<() => void>;
  readonly subscription: Subscription;
  timer: Timer | undefined;
  /** The version last returned. Undefined if no read has happened since the watchers were notified. */
  version: string | undefined;
  /** An immutable object is fetched once, and again only after a fact such as its deletion. */
  immutable: KubeObject | undefined;
  /** Counts received facts, to detect a read that may be older than the latest one. */
  facts: number;
}

const tell = ({ followers }: Followed) => {
  for (const changed of [...followers]) changed();
};

export interface ClusterReferencesOptions {
  readonly wire: Wire;
  readonly bus: Bus;
  readonly clock: Clock;
  readonly random: Random;
  readonly limits: Pick<AgentLimits, 'referenceMs' | 'reconnectSpreadMs'>;
}

export class ClusterReferences implements References {
  private readonly options: ClusterReferencesOptions;
  private readonly followed = new Map<string, Followed>();

  constructor(options: ClusterReferencesOptions) {
    this.options = options;
  }

  async get(reference: Reference): Promise<KubeObject | undefined> {
    const followed = this.followed.get(keyOf(reference));
    if (followed?.immutable) return followed.immutable;
    const facts = followed?.facts;
    const object = await this.ask(reference);
    if (followed && this.followed.get(keyOf(reference)) === followed) this.saw(followed, object, facts!);
    return object;
  }

  follow(reference: Reference, changed: () => void): () => void {
    const followed = this.followed.get(keyOf(reference)) ?? this.begin(reference);
    // Wraps the callback, so that registering it twice gives two independent watches.
    const follower = () => changed();
    followed.followers.add(follower);
    return () => {
      if (followed.followers.delete(follower) && followed.followers.size === 0) this.end(followed);
    };
  }

  /** Refreshes all watched objects after a reconnect, with random delays. */
  hurry(): void {
    const { random, limits } = this.options;
    for (const followed of this.followed.values()) this.arm(followed, random.below(limits.reconnectSpreadMs));
  }

  stop(): void {
    for (const followed of [...this.followed.values()]) this.end(followed);
  }

  private async ask({ plural, namespace, name }: Reference): Promise<KubeObject | undefined> {
    try {
      return (await this.options.wire.ask('get', { plural, namespace, name })) as KubeObject;
    } catch (error) {
      if (hasCode(error, 'NOT_FOUND')) return undefined;
      throw error;
    }
  }

  private begin(reference: Reference): Followed {
    const { wire, bus } = this.options;
    const followed: Followed = {
      reference,
      followers: new Set(),
      subscription: bus.subscribe(wire.subjects.facts(keyOf(reference)), () => this.heard(followed)),
      timer: undefined,
      version: undefined,
      immutable: undefined,
      facts: 0,
    };
    this.followed.set(keyOf(reference), followed);
    this.armUsual(followed);
    return followed;
  }

  private end(followed: Followed): void {
    followed.subscription.unsubscribe();
    followed.timer?.cancel();
    followed.timer = undefined;
    followed.followers.clear();
    if (this.followed.get(keyOf(followed.reference)) === followed) {
      this.followed.delete(keyOf(followed.reference));
    }
  }

  private heard(followed: Followed): void {
    followed.facts += 1;
    followed.version = undefined;
    followed.immutable = undefined;
    if (!followed.timer) this.armUsual(followed);
    tell(followed);
  }

  /** Records a fetched object, and notifies the watchers if its version has changed. */
  private saw(followed: Followed, object: KubeObject | undefined, facts: number): void {
    const version = object?.metadata.resourceVersion ?? NONE;
    const before = followed.version;
    followed.version = version;
    if (object?.immutable === true && followed.facts === facts) followed.immutable = object;
    if (before !== undefined && before !== version) tell(followed);
  }

  private async look(followed: Followed): Promise<void> {
    followed.timer = undefined;
    if (followed.immutable) return;
    const { facts } = followed;
    try {
      const object = await this.ask(followed.reference);
      if (followed.followers.size > 0) this.saw(followed, object, facts);
    } catch {
      // The cluster is unreachable. The last known version stays valid.
    }
    if (followed.followers.size > 0 && !followed.timer) this.armUsual(followed);
  }

  /** Adds 50% jitter, so that nodes do not refresh at the same time. */
  private armUsual(followed: Followed): void {
    const { random, limits } = this.options;
    this.arm(followed, limits.referenceMs / 2 + random.below(limits.referenceMs));
  }

  private arm(followed: Followed, delayMs: number): void {
    followed.timer?.cancel();
    followed.timer = this.options.clock.after(delayMs, () => void this.look(followed));
  }
}
