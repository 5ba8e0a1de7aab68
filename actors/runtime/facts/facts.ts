// Publishes facts after a commit, as CloudEvents JSON on the fact subjects. A fact is a notification and can be lost,
// so a client that needs certainty reads the record.

import { encode } from '../../../messaging/envelope.ts';
import type { Fact } from '../../../messaging/fact.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import type { Bus, Clock } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { preciseTimestamp } from '../../../schemas/time.ts';
import type { ActorRecord, CommittedFact } from '../store/record.ts';

/** Identifies a fact within its commit. A machine can emit several events of one type, so each has a number. */
export function factName({ fact, emitted }: CommittedFact): string {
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
  private readonly bus: Bus;
  private readonly clock: Clock;
  private readonly subjects: Subjects;
  private readonly source: string;

  constructor(options: { bus: Bus; clock: Clock; subjects: Subjects; source: string }) {
    this.bus = options.bus;
    this.clock = options.clock;
    this.subjects = options.subjects;
    this.source = options.source;
  }

  /** Publishes `fact` for the object as committed at `revision`. */
  announce(id: ActorId, fact: string, record: ActorRecord, revision: number, more: object = {}): void {
    const key = keyOf(id);
    const { object, actor } = record;
    const announced = cloudEvent({
      id: `${key}/${revision}/${factName({ ...more, fact })}`,
      source: this.source,
      kind: object.kind.toLowerCase(),
      fact,
      subject: key,
      at: this.clock.now(),
      data: { uid: object.metadata.uid ?? '', revision, state: actor.value, ...more },
    });
    this.bus.publish(this.subjects.fact(id, fact), encode(announced));
  }
}
