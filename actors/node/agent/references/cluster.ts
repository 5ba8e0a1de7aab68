// References over the agent's wire: an object is read by the API's `get`; what is followed is looked at anew when one
// of its facts arrives, and, since facts may be lost, every half minute or so and after each reconnection. However many
// follow one object, it has one subscription and one timer, which end with the last of them. Nothing is kept on disk.
import { keyOf } from '../../../../messaging/identity.ts';
import type { Bus, Clock, Random, Subscription, Timer } from '../../../../messaging/ports.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import type { Reference, References } from '../../ports/references.ts';
import type { Wire } from '../api/wire.ts';
import type { AgentLimits } from '../limits.ts';

/** What a deleted or missing object has in the place of a version. */
const NONE = '';

interface Followed {
  readonly reference: Reference;
  readonly followers: Set<() => void>;
  readonly subscription: Subscription;
  timer: Timer | undefined;
  /** The version that was given out last; undefined while nobody has asked since everybody was told to. */
  version: string | undefined;
  /** An object that never changes is asked for once; a fact of its end makes it asked for again. */
  immutable: KubeObject | undefined;
  /** Facts heard: what was asked before one arrived may be older than it. */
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
    // A function of its own, so that one that is handed in twice ends once.
    const follower = () => changed();
    followed.followers.add(follower);
    return () => {
      if (followed.followers.delete(follower) && followed.followers.size === 0) this.end(followed);
    };
  }

  /** The way to the cluster is open again: what is followed is looked at, spread over a little while. */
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

  /** An answer has come: everybody hears of it when it is not the version that was given out before. */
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
      // The cluster is away; what is known stays true until it is back.
    }
    if (followed.followers.size > 0 && !followed.timer) this.armUsual(followed);
  }

  /** Half of the usual time up to one and a half, so that nodes do not ask in step. */
  private armUsual(followed: Followed): void {
    const { random, limits } = this.options;
    this.arm(followed, limits.referenceMs / 2 + random.below(limits.referenceMs));
  }

  private arm(followed: Followed, delayMs: number): void {
    followed.timer?.cancel();
    followed.timer = this.options.clock.after(delayMs, () => void this.look(followed));
  }
}
