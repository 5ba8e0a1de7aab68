// A quota's usage is a count of the stored objects plus reservations for the writes that the count may not include.
// Reservations are commits of the quota's own record, so two hosts cannot both take the last unit. Each is dropped in
// the same commit that stores a count with the write's outcome, so usage is never too low.
import { compareQuantities } from '../../../schemas/quantity.ts';
import type { ResourceQuota } from '../../../schemas/resource-quota.ts';
import { type Amounts, largest, sum } from '../amounts.ts';
import type { Charge, Count, QuotaReserve, ReserveAnswer, Verdict } from './events.ts';

/** Limits the size of the record. Further writes wait at admission. */
export const MAX_RESERVATIONS = 100;

export interface Reservation extends Omit<Charge, 'generation'> {
  readonly at: number;
  readonly isReleased?: boolean;
}

export interface QuotaContext {
  readonly object: ResourceQuota;
  readonly count?: Count;
  readonly reservations: readonly Reservation[];
}

type Write = Pick<Reservation, 'key' | 'replaces' | 'amounts'>;

/** Only one of the writes that replace the same revision can succeed, so a retry is not charged twice. */
export function totalQuotaUsage(count: Count, writes: readonly Write[]): Amounts {
  const competing = new Map<string, Amounts>();
  for (const { key, replaces, amounts } of writes) {
    const target = `${key}@${replaces}`;
    const other = competing.get(target);
    competing.set(target, other ? largest([other, amounts]) : amounts);
  }
  return sum([count.used, ...competing.values()]);
}

/** Adds each charge that fits, in order. Returns the same list if there is none. */
export function withReservations(
  request: QuotaReserve,
  context: QuotaContext,
  at: number,
): readonly Reservation[] {
  let { reservations } = context;
  const charges = [request, ...(request.more ?? [])];
  // If all fit together, so does each.
  const allFit = !exceededBy(charges, context);
  for (const charge of charges) {
    const { token, key, replaces, requestId, amounts } = charge;
    const now = { ...context, reservations };
    if (isReserved(charge, now) || !canDecide(charge, now)) continue;
    if (allFit || !exceededBy([charge], now))
      reservations = [...reservations, { token, key, replaces, requestId, amounts, at }];
  }
  return reservations;
}

/** Only a stored reservation counts as granted, so the answer also holds for a repeated request. */
export function answerTo(request: QuotaReserve, after: QuotaContext): ReserveAnswer {
  const verdictOn = (charge: Charge): Verdict => {
    if (isReserved(charge, after)) return { granted: true };
    return { granted: false, exceeded: canDecide(charge, after) ? exceededBy([charge], after) : undefined };
  };
  return { ...verdictOn(request), more: request.more?.map(verdictOn) };
}

function isReserved({ token }: Charge, { reservations }: QuotaContext): boolean {
  return reservations.some((one) => one.token === token);
}

function canDecide({ generation }: Charge, { object, count, reservations }: QuotaContext): boolean {
  const isCurrent = generation === object.metadata.generation && generation === count?.generation;
  return isCurrent && reservations.length < MAX_RESERVATIONS;
}

function exceededBy(charges: readonly Charge[], context: QuotaContext): string | undefined {
  const { object, count, reservations } = context;
  if (!count) return undefined;
  const requested = sum(charges.map(({ amounts }) => amounts));
  const total = totalQuotaUsage(count, [...reservations, ...charges]);
  if (exceededNames(object, requested, total).length === 0) return undefined;
  return quotaExceededMessage(object, totalQuotaUsage(count, reservations), requested, total);
}

function exceededNames({ spec }: ResourceQuota, requested: Amounts, total: Amounts): string[] {
  const hard = spec?.hard ?? {};
  return Object.keys(requested).filter(
    (name) => hard[name] && compareQuantities(total[name]!, hard[name]) > 0,
  );
}

/** Returns why `requested` exceeds the quota, or undefined if it fits. */
export function quotaExceededMessage(
  quota: ResourceQuota,
  used: Amounts,
  requested: Amounts,
  total = sum([used, requested]),
): string | undefined {
  const names = exceededNames(quota, requested, total).sort();
  if (names.length === 0) return undefined;
  const list = (amounts: Amounts) => names.map((name) => `${name}=${amounts[name]}`).join(',');
  const figures = `requested: ${list(requested)}, used: ${list(used)}, limited: ${list(quota.spec!.hard!)}`;
  return `exceeded quota: ${quota.metadata.name}, ${figures}`;
}
