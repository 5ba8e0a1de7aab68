// The messages that a ResourceQuota actor receives.
import * as t from 'io-ts';
import type { Amounts } from '../amounts.ts';

/** The additional usage of a write that is about to be committed. */
const Charge = t.type(
  {
    token: t.string,
    /** The generation of the quota for which `amounts` was computed. */
    generation: t.number,
    key: t.string,
    /** The revision that the write replaces; 0 for a new object. */
    replaces: t.number,
    requestId: t.string,
    amounts: t.record(t.string, t.string),
  },
  'Charge',
);
export type Charge = t.TypeOf<typeof Charge>;

/** Reserves a charge, and then each of `more`, in one commit. */
export const QuotaReserve = t.intersection(
  [t.type({ type: t.literal('quota.reserve'), ...Charge.props }), t.partial({ more: t.array(Charge) })],
  'QuotaReserve',
);
export type QuotaReserve = t.TypeOf<typeof QuotaReserve>;

/** A refusal without `exceeded` is temporary: the quota has changed, or has too many open reservations. */
const Verdict = t.intersection(
  [t.type({ granted: t.boolean }), t.partial({ exceeded: t.string })],
  'Verdict',
);
export type Verdict = t.TypeOf<typeof Verdict>;

/** A charge without a verdict is sent again. */
export const ReserveAnswer = t.intersection(
  [Verdict, t.partial({ more: t.array(Verdict) })],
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
