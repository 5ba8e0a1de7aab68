// How far the NatsConsumers of a namespace had come at one moment of a volume. A position is a stream sequence up to
// which a consumer has acknowledged every message. Pure.
import { isPlainObject } from '../json.ts';
import type { NatsConsumer } from './kinds.ts';

/** The annotation that sets a NatsConsumer back to a position. Its host removes it afterwards. */
export const REWIND_TO = 'troupe.dev/rewind-to';
/** The value of {@link REWIND_TO} for the position at which the consumer began, which its host then looks up. */
export const START = 'start';
/** The annotation of a replaced volume that has its last {@link Moment} as JSON. */
export const LAST_MOMENT = 'troupe.dev/last-moment';

/** By {@link positionKey}. It lacks a consumer that did not exist, and has null for one that could not be read. */
export type Positions = Readonly<Record<string, number | null>>;

export interface Moment {
  /** Epoch milliseconds. */
  readonly at: number;
  /** Absent if only the time is known. */
  readonly positions?: Positions;
}

export function consumerOf({ metadata, spec }: NatsConsumer): { stream: string; consumer: string } {
  return { stream: spec!.stream_name, consumer: spec!.durable_name ?? metadata.name };
}

export function positionKey(object: NatsConsumer): string {
  const { stream, consumer } = consumerOf(object);
  return `${stream}/${consumer}`;
}

/** The position at which the consumer began. Undefined if that depends on a time. */
export function firstPosition({ spec }: NatsConsumer): number | undefined {
  const { deliver_policy = 'all', opt_start_seq = 1 } = spec!;
  if (deliver_policy === 'all') return 0;
  return deliver_policy === 'by_start_sequence' ? Math.max(0, opt_start_seq - 1) : undefined;
}

/** Undefined for any other value. */
export function asPositions(value: unknown): Positions | undefined {
  const isPosition = (one: unknown) => one === null || (Number.isSafeInteger(one) && Number(one) >= 0);
  return isPlainObject(value) && Object.values(value).every(isPosition) ? (value as Positions) : undefined;
}

/** Undefined for text that is not a moment. */
export function parseMoment(text = ''): Moment | undefined {
  try {
    const { at, positions } = JSON.parse(text);
    return Number.isFinite(at) ? { at, positions: asPositions(positions) } : undefined;
  } catch {
    return undefined;
  }
}
