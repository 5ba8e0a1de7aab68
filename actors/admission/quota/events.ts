// The messages that a ResourceQuota actor receives.
import * as t from 'io-ts';
import type { Amounts } from '../amounts.ts';

/** Reserves the additional usage of a write that is about to be committed. */
export const QuotaReserve = t.type(
  {
    type: t.literal('quota.reserve'),
    token: t.string,
    /** The generation of the quota for which `amounts` was computed. */
    generation: t.number,
    key: t.string,
    /** The revision that the write replaces; 0 for a new object. */
    replaces: t.number,
    requestId: t.string,
    amounts: t.record(t.string, t.string),
  },
  'QuotaReserve',
);
export type QuotaReserve = t.TypeOf<typeof QuotaReserve>;

/** A refusal without `exceeded` is temporary: the quota has changed, or has too many open reservations. */
export const ReserveAnswer = t.intersection(
  [t.type({ granted: t.boolean }), t.partial({ exceeded: t.string })],
  'ReserveAnswer',
);
export type ReserveAnswer = t.TypeOf<typeof ReserveAnswer>;

/** Releases the reservations of writes that were committed or have failed. */
export const QuotaRelease = t.type(
  { type: t.literal('quota.release'), tokens: t.array(t.string) },
  'QuotaRelease',
);

export const QuotaEvent = t.union([QuotaReserve, QuotaRelease]);

/** The usage of the stored objects at a revision of the bucket. */
export interface Count {
  readonly generation: number;
  readonly revision: number;
  readonly used: Amounts;
}

export type QuotaEvent =
  | t.TypeOf<typeof QuotaEvent>
  /** `settled` has the tokens of the reservations whose outcome the count includes. */
  | { readonly type: 'quota.counted'; readonly count: Count; readonly settled: readonly string[] };
