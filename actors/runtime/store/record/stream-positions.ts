// How far the actors have applied the stream of a subscription. Each position is a plain record in the object bucket,
// so it goes back together with the actors.
import type { ActorId } from '../../../../messaging/identity.ts';
import { plainRecord } from './plain-records.ts';
import type { RecordOf } from './record.ts';

export const POSITIONS = 'streampositions';
export const POSITION_KIND = 'StreamPosition';

/** Every message at or below both `sequence` and `timeMicros` has its outcome. */
export type StreamPosition = {
  readonly sequence: number;
  readonly timeMicros: number;
  /** The epoch of the store in which it was written. */
  readonly epoch: number;
  /** When the reader's consumer was created, if the port reports that. */
  readonly consumerCreatedAt?: number;
  /** The subjects of the earlier subscriptions that this one continues. */
  readonly continued?: readonly string[];
};

declare module './record.ts' {
  interface ObjectTypes {
    streampositions: OwnObject<StreamPosition>;
  }
}

export function positionId(plural: string, subscription: string): ActorId<typeof POSITIONS> {
  return { plural: POSITIONS, namespace: '', name: `${plural}/${subscription}` };
}

/** The plural of the kind that subscribes. */
export function ownerOfPosition({ name }: ActorId): string {
  return name.split('/')[0]!;
}

export function positionRecord({ name }: ActorId, spec: StreamPosition): RecordOf<typeof POSITIONS> {
  return plainRecord({ apiVersion: 'troupe.dev/v1', kind: POSITION_KIND, metadata: { name }, spec });
}
