// Publishes facts after a commit, as CloudEvents JSON on the fact subjects, and dead letters. Both are notifications
// and can be lost, so a client that needs certainty reads the record.

import { encode } from '../../../messaging/envelope.ts';
import type { Fact } from '../../../messaging/fact.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import type { World } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { preciseTimestamp } from '../../../schemas/time.ts';
import type { CommittedFact, LoadedRecord } from '../store/record/record.ts';

/** The effect that publishes a fact. Its parameters are a {@link CommittedFact}. */
export const ANNOUNCE = 'announce';

/**
 * Identifies a fact within its commit. A machine can emit several events of one type, so each has a number. The end of
 * a handler's call can share its commit with the start of the next.
 */
export function factName({ fact, emitted, endsCall }: CommittedFact): string {
  if (endsCall) return `${fact}/returned`;
  return typeof emitted === 'number' ? `${fact}/${emitted}` : fact;
}

/** Builds the CloudEvent of a fact. `at` is in milliseconds since the epoch. */
export function cloudEvent(fact: {
  readonly id: string;
  readonly source: string;
  readonly kind: string;
  readonly fact: string;
  readonly subject: string;
  readonly at: number;
  readonly data: Fact['data'];
}): Fact {
  return {
    specversion: '1.0',
    id: fact.id,
    source: fact.source,
    type: `dev.troupe.${fact.kind}.${fact.fact}`,
    subject: fact.subject,
    time: preciseTimestamp(fact.at),
    datacontenttype: 'application/json',
    data: fact.data,
  };
}

export class FactPublisher {
  private readonly world: World;
  private readonly subjects: Subjects;
  private readonly source: string;

  constructor(world: World, subjects: Subjects, source: string) {
    this.world = world;
    this.subjects = subjects;
    this.source = source;
  }

  /** Publishes a fact about a committed record of the kind with this name. */
  announce(id: ActorId, kind: string, given: CommittedFact, { record, revision }: LoadedRecord): void {
    const key = keyOf(id);
    const { fact, ...more } = given;
    this.tryPublish(key, () => {
      const announced = cloudEvent({
        id: `${key}/${revision}/${factName(given)}`,
        source: this.source,
        kind: kind.toLowerCase(),
        fact,
        subject: key,
        at: this.world.clock.now(),
        data: { uid: record.object.metadata.uid ?? '', revision, state: record.actor.value, ...more },
      });
      this.world.bus.publish(this.subjects.fact(id, fact), encode(announced));
    });
  }

  deadLetter(to: ActorId, letter: object): void {
    this.tryPublish(keyOf(to), () => this.world.bus.publish(this.subjects.dead(to), encode(letter)));
  }

  /** A failure is only logged. */
  private tryPublish(key: string, publish: () => void): void {
    try {
      publish();
    } catch (error) {
      this.world.trace.log('warn', 'failed to send a notification', { key, message: String(error) });
    }
  }
}
