// A quota's usage is a count of the stored objects plus reservations for the writes that the count may not include.
// Each reservation is a commit of the quota's own record, so two hosts cannot both take the last unit. It is dropped in
// the same commit that stores a count with the write's outcome, so usage is never too low.
import { compareQuantities } from '../../../schemas/quantity.ts';
import type { ResourceQuota } from '../../../schemas/resource-quota.ts';
import { type Amounts, largest, sum } from '../amounts.ts';
import type { Count, QuotaReserve, ReserveAnswer } from './events.ts';

/** Limits the size of the record. Further writes wait at admission. */
const MAX_RESERVATIONS = 100;

export interface Reservation extends Omit<QuotaReserve, 'type' | 'generation'> {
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
    competing.set(target, largest([competing.get(target), amounts]));
  }
  return sum([count.used, ...competing.values()]);
}

export function decideReservation(
  request: QuotaReserve,
  { object, count, reservations }: QuotaContext,
): ReserveAnswer {
  if (reservations.some(({ token }) => token === request.token)) return { granted: true };
  const isCurrent =
    request.generation === object.metadata.generation && request.generation === count?.generation;
  if (!isCurrent || reservations.length >= MAX_RESERVATIONS) return { granted: false };
  const exceeded = quotaExceededMessage(
    object,
    totalQuotaUsage(count, reservations),
    request.amounts,
    totalQuotaUsage(count, [...reservations, request]),
  );
  return { granted: exceeded === undefined, exceeded };
}

/** Returns why `requested` exceeds the quota, or undefined if it fits. */
export function quotaExceededMessage(
  { metadata, spec }: ResourceQuota,
  used: Amounts,
  requested: Amounts,
  total = sum([used, requested]),
): string | undefined {
  const hard = spec?.hard ?? {};
  const names = Object.keys(requested)
    .filter((name) => hard[name] && compareQuantities(total[name]!, hard[name]) > 0)
    .sort();
  if (names.length === 0) return undefined;
  const list = (amounts: Amounts) => names.map((name) => `${name}=${amounts[name]}`).join(',');
  return `exceeded quota: ${metadata.name}, requested: ${list(requested)}, used: ${list(used)}, limited: ${list(hard)}`;
}
