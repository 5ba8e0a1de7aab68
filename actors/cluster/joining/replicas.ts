// Finds a pod's place among the pods of its ServiceAccount, which take turns to reconnect. They renew at about the same
// time, so a long list of them is reused for a moment: otherwise n renewals would list n pods each.
import type { Clock } from '../../../messaging/ports.ts';
import { groupBy } from '../../../schemas/group-by.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { type IssuedToPod, reconnectingIn } from '../../access/service-account/pod-identity.ts';
import type { View } from '../../runtime/index.ts';
import type { TurnRequest } from './reconnect-turns.ts';

/** A list is reused for 1 ms for each this many pods. */
const PODS_PER_REUSE_MS = 10;

interface Replica {
  readonly rank: number;
  readonly issued: readonly IssuedToPod[];
  /** Its own part of the list's `turns`. */
  readonly turns: readonly [start: number, count: number];
}

interface List {
  readonly byUid: ReadonlyMap<string, Replica>;
  readonly turns: readonly number[];
  /** On the monotonic clock. */
  readonly staleAt: number;
}

export class Replicas {
  private readonly view: View;
  private readonly clock: Clock;
  private readonly lists = new WeakMap<KubeObject, List>();

  constructor(view: View, clock: Clock) {
    this.view = view;
    this.clock = clock;
  }

  /** `issued` has the pod's own credentials. */
  placeOf(
    uid: string,
    account: KubeObject,
  ): Pick<TurnRequest, 'rank' | 'count' | 'taken'> & Pick<Replica, 'issued'> {
    const known = this.lists.get(account);
    const isUsable = known?.byUid.has(uid) && this.clock.monotonic() < known.staleAt;
    const list = isUsable ? known! : this.list(uid, account);
    this.lists.set(account, list);
    const { rank, issued, turns } = list.byUid.get(uid)!;
    return { rank, count: list.byUid.size, taken: list.turns.toSpliced(...turns), issued };
  }

  /** It includes `own`, even if that pod has no credential yet. */
  private list(own: string, account: KubeObject): List {
    const groups = groupBy(reconnectingIn(this.view, account), ({ pod }) => pod.uid);
    const byUid = new Map<string, Replica>();
    const turns: number[] = [];
    for (const uid of [...new Set([own, ...groups.keys()])].sort()) {
      const issued = groups.get(uid) ?? [];
      const taken = issued.flatMap(({ reconnects }) => reconnects!.at ?? []);
      byUid.set(uid, { rank: byUid.size, issued, turns: [turns.length, taken.length] });
      turns.push(...taken);
    }
    return { byUid, turns, staleAt: this.clock.monotonic() + Math.floor(byUid.size / PODS_PER_REUSE_MS) };
  }
}
