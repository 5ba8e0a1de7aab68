// Counts the objects that a ResourceQuota limits, and finds the reservations that the count makes obsolete.
import { idOfKey, keyOf } from '../../../messaging/identity.ts';
import { sameJson } from '../../../schemas/json.ts';
import { type ObserveScope, POSTPONE_MS, type SourceWatch } from '../../resources/index.ts';
import type { Change } from '../../runtime/index.ts';
import { entriesIn } from '../namespaced.ts';
import type { QuotaEvent } from './events.ts';
import type { QuotaContext, Reservation } from './ledger.ts';
import { kindsLimitedBy, limitedKinds, QUOTAS, storedUsage, usageIn } from './usage.ts';

/** Expiry of a reservation, in case its host crashed. It is much longer than a paused host keeps its leases. */
const RESERVATION_MS = 60_000;

/** A quota can limit any kind, including custom ones. Without a quota, other changes cost nothing. */
export const LIMITED_OBJECTS: SourceWatch = {
  source({ view }, notify) {
    const onChange = ({ key, now, before }: Change) => {
      const { plural, namespace } = idOfKey(key);
      const quotas = entriesIn(view, QUOTAS, namespace).filter((quota) => kindsLimitedBy(quota).has(plural));
      if (quotas.length === 0 || sameJson(now && usageIn(now), before && usageIn(before))) return;
      for (const quota of quotas) notify(quota.key);
    };
    let stopAll: (() => void) | undefined;
    const follow = () => {
      if (view.count(QUOTAS) > 0) stopAll ??= view.onChange(onChange);
      else {
        stopAll?.();
        stopAll = undefined;
      }
    };
    const stopQuotas = view.onChange(follow, [QUOTAS]);
    follow();
    return () => {
      stopQuotas();
      stopAll?.();
    };
  },
};

export function observeUsage({
  self,
  context,
  view,
  nowMs,
  requeueIn,
}: ObserveScope<QuotaContext>): QuotaEvent | undefined {
  const { object, count, reservations } = context;
  const seen = view.get(keyOf(self))!.record.actor.context as Partial<QuotaContext>;
  // The previous owner's view may have been ahead. This view has caught up when it shows the stored count.
  if (count && view.revision < count.revision && !sameJson(seen.count, count)) return undefined;

  const partial = [...limitedKinds(object.spec)].filter((plural) => !view.idle.isWhole(plural));
  if (partial.length > 0) {
    for (const plural of partial) view.idle.load(plural).catch(() => {});
    requeueIn(POSTPONE_MS);
    return undefined;
  }

  const open = reservations.filter(({ isReleased }) => !isReleased);
  const expired = open.filter(({ at }) => Math.abs(nowMs - at) >= RESERVATION_MS);
  if (expired.length > 0) return { type: 'quota.release', tokens: expired.map(({ token }) => token) };
  for (const { at } of open) requeueIn(at + RESERVATION_MS - nowMs);

  // A release is stored after its write, so a view that shows the release also shows the write.
  const released = new Set(
    seen.reservations?.filter(({ isReleased }) => isReleased).map(({ token }) => token),
  );
  const isSettled = ({ token, key, replaces, requestId }: Reservation) => {
    if (released.has(token)) return true;
    const entry = view.get(key);
    return entry && (replaces > 0 ? entry.revision > replaces : entry.record.actor.createdBy === requestId);
  };
  const settled = reservations.filter(isSettled).map(({ token }) => token);
  const { used, changesAt } = storedUsage(view, object, nowMs);
  if (Number.isFinite(changesAt)) requeueIn(changesAt - nowMs);
  const generation = object.metadata.generation!;
  if (settled.length === 0 && count?.generation === generation && sameJson(count.used, used))
    return undefined;
  return { type: 'quota.counted', count: { generation, revision: view.revision, used }, settled };
}
