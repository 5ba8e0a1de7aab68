// Watches for a PersistentVolumeClaim, and the offers that keep the claims of one host from racing for a volume.

import type { AnyEventObject } from 'xstate';
import { idOfKey, keyOf } from '../../../messaging/identity.ts';
import { nodeKind } from '../../../schemas/node.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { type Pod, podKind } from '../../../schemas/pod/kind.ts';
import { claimKind, type VolumeClaim } from '../../../schemas/volume/claim.ts';
import { isFallbackClass } from '../../../schemas/volume/default-class.ts';
import { type PersistentVolume, volumeKind } from '../../../schemas/volume/persistent-volume.ts';
import { snapshotKind, type VolumeSnapshot } from '../../../schemas/volume/snapshot.ts';
import { storageClassKind } from '../../../schemas/volume/storage-class.ts';
import { type Notify, type ObserveScope, readModel, type SourceHost } from '../../resources/index.ts';
import type { View, ViewEntry } from '../../runtime/index.ts';
import { claimKey, podClaimsOf } from '../pod-claims.ts';
import { nodeSummary, podSummary, reconcileBy, tableWatch } from '../reconcile.ts';
import { NO_CLASS, type StorageTable, storageTableOf } from '../table.ts';
import { dataSourceKey } from './data-source-key.ts';
import { nextClaimEvent } from './next-event.ts';
import { activeSchedule, observeSchedule } from './snapshot-schedule.ts';
import { VolumeOffers } from './volume-matching.ts';

/** Offers each free volume to one claim of this host at a time. */
export class VolumeMatcher {
  readonly stop: () => void;
  private readonly offers = new VolumeOffers();
  private readonly undeliveredOffers = new Map<string, AnyEventObject>();
  /** The keys of the Lost claims. Each keeps other claims from a volume of its former one's name. */
  private readonly lost = new Set<string>();
  private readonly table: StorageTable;
  private readonly notify: Notify;

  constructor({ view }: SourceHost, notify: Notify) {
    this.table = storageTableOf(view);
    this.notify = notify;
    this.stop = view.onEach([claimKind.plural], ({ key }) => {
      this.undeliveredOffers.delete(key);
      const { state, object } = this.table.claim(key) ?? {};
      // Bypasses the reconcile filter, so that the offer is made when the claim is dequeued and few offers are open at
      // once.
      if (state === 'pending') notify(key);
      if (state === 'lost') this.lost.add(key);
      else if (this.lost.delete(key)) this.notifyWaiting();
      if (state === 'binding' || state === 'lost') return;
      const offered = this.offers.withdraw(key);
      if (offered !== undefined && offered !== object?.spec?.volumeName) this.notifyWaiting();
    });
  }

  /**
   * Returns the offer that was made when the reconcile message was sent, if it is still open, or else the next event.
   */
  offerOrNext(key: string): AnyEventObject | undefined {
    const offer = this.undeliveredOffers.get(key);
    this.undeliveredOffers.delete(key);
    return offer ?? this.next(key);
  }

  next(key: string): AnyEventObject | undefined {
    const claim = this.table.claim(key);
    // A claim that has not acted on its offer yet chooses again.
    const offered =
      claim?.state === 'pending' || claim?.state === 'lost' ? this.offers.withdraw(key) : undefined;
    const next: AnyEventObject | undefined = claim && nextClaimEvent(claim, this.table, this.offers);
    const volume = next?.type === 'claim.match' ? next.volume : undefined;
    this.undeliveredOffers.delete(key);
    if (volume !== undefined) {
      this.offers.add(volume, key);
      this.undeliveredOffers.set(key, next!);
    }
    if (offered !== undefined && offered !== volume) this.notifyWaiting();
    return next;
  }

  /** An offer was not taken, so the claims that were passed over choose again. */
  private notifyWaiting(): void {
    for (const key of this.table.allPendingClaims()) this.notify(key);
  }
}

const matching = readModel((host, notify) => new VolumeMatcher(host, notify));

const ids = (...groups: Iterable<string>[]) => groups.flatMap((keys) => [...keys].map(idOfKey));

function claimsFor({ metadata, spec }: PersistentVolume, table: StorageTable) {
  const { claimRef, storageClassName = '' } = spec ?? {};
  const naming = table.claimsNamingVolume(metadata.name);
  if (claimRef?.name) return ids(naming, [claimKey(claimRef.namespace, claimRef.name)]);
  return ids(
    naming,
    table.pendingClaimsIn(storageClassName),
    storageClassName === '' ? table.pendingClaimsIn(NO_CLASS) : [],
  );
}

/**
 * A manifest may list a volume after its claim and pod, so a new claim waits this long before `claim.classed` assigns
 * the fallback class.
 */
const FALLBACK_DELAY_MS = 3_000;

const { observe } = reconcileBy((key, _table, view) => matching.of(view).offerOrNext(key));

const hasSchedule = (key: string, view: View) =>
  activeSchedule(storageTableOf(view).claim(key)) !== undefined;

export const claimReconciliation = {
  observe(scope: ObserveScope): AnyEventObject | undefined {
    const key = keyOf(scope.self);
    if (hasSchedule(key, scope.view) && !matching.of(scope.view).next(key)) return observeSchedule(scope);
    const event = observe!(scope);
    const assigned = event?.type === 'claim.classed' && storageTableOf(scope.view).storageClass(event.name);
    if (!assigned || !isFallbackClass(assigned)) return event;
    const ageMs = scope.nowMs - Date.parse(scope.context.object.metadata.creationTimestamp);
    if (Math.abs(ageMs) >= FALLBACK_DELAY_MS) return event;
    scope.requeueIn(FALLBACK_DELAY_MS - ageMs);
    return undefined;
  },
  needsReconcile: ({ key }: ViewEntry, view: View) =>
    matching.of(view).next(key) !== undefined || hasSchedule(key, view),
  watches: [
    matching,
    tableWatch(volumeKind, claimsFor),
    tableWatch(claimKind, (claim: VolumeClaim, table, key) => {
      const source = dataSourceKey(claim);
      return ids(table.claimsWithSource(key), source?.startsWith(`${claimKind.plural}.`) ? [source] : []);
    }),
    tableWatch(snapshotKind, ({ spec }: VolumeSnapshot, table, key) => {
      const source = spec!.source.persistentVolumeClaimName;
      return [...ids(table.claimsWithSource(key)), ...(source ? [source] : [])];
    }),
    tableWatch(storageClassKind, ({ metadata }: KubeObject, table) =>
      ids(table.pendingClaimsIn(metadata.name), table.pendingClaimsIn(NO_CLASS)),
    ),
    tableWatch(podKind, (pod: Pod) => podClaimsOf(pod).map(({ claim }) => claim), podSummary),
    tableWatch(nodeKind, (_node, table) => ids(table.allPendingClaims()), nodeSummary),
  ],
};
