// Wakes the pods that no node takes when something has changed that may help them. Every host works out the same from
// its own view: what has changed since it looked, whom that may help, and whether the pod would now fit somewhere. It
// looks in the order of rank, then age, over all pods of the cluster; room that one of them would take is not there for
// those behind it, whoever holds them; and it wakes those that it holds itself. So a change costs no write but for pods
// that have a chance. Nothing rests on it being heard: a pod that is not woken is rechecked with a back-off,
// and a host that takes over a shard looks at all that wait there.

import { idOfKey } from '../../../../messaging/identity.ts';
import type { Timer } from '../../../../messaging/ports.ts';
import type { Notify, SourceHost } from '../../../kernel/dispatch/watch.ts';
import type { ViewEntry } from '../../../kernel/store/view-entry.ts';
import { backOffMs } from '../../binding.ts';
import { type NodeTable, nodeTableOf } from '../../node-table.ts';
import { Look } from './look.ts';
import { Stirs } from './stirs.ts';
import { type Waiting, WaitingPods } from './waiting-pods.ts';

export interface WakerLimits {
  /** Pods that were woken and are not placed or refused yet; the others wait for their turn. */
  readonly atOnce: number;
  /** Pods looked at in one go. */
  readonly looks: number;
  /** Changes are gathered for so long. */
  readonly gatherMs: number;
  /** Shards that were taken over are noticed so often, while somebody waits. */
  readonly checkMs: number;
  /** One of which nothing is seen after so long does not count as woken any more. */
  readonly patienceMs: number;
}

export const WAKER: WakerLimits = {
  atOnce: 16,
  looks: 200,
  gatherMs: 20,
  checkMs: 1_000,
  patienceMs: 30_000,
};

export class Waker {
  private readonly host: SourceHost;
  private readonly notify: Notify;
  private readonly limits: WakerLimits;
  private readonly table: NodeTable;
  private readonly waiting = new WaitingPods();
  private readonly stirs = new Stirs();
  /** Monotonic times at which pods were woken of which the view does not show yet what has become of it. */
  private readonly woken = new Map<string, number>();
  private readonly closers: (() => void)[];
  private look: Look | undefined;
  private gathering: Timer | undefined;
  private checking: Timer | undefined;
  private isStopped = false;

  constructor(host: SourceHost, notify: Notify, limits: WakerLimits = WAKER) {
    this.notify = notify;
    this.host = host;
    this.limits = limits;
    this.table = nodeTableOf(host.view);
    // The table has taken in a change before anything is looked at.
    const offTable = this.table.onStir((stir) => {
      if (this.waiting.size === 0) return;
      this.stirs.add(stir);
      this.gather();
    });
    const offView = host.view.onEach(['pods'], ({ key, now }) => this.take(key, now));
    this.closers = [offTable, offView];
  }

  stop(): void {
    this.isStopped = true;
    for (const close of this.closers) close();
    this.gathering?.cancel();
    this.checking?.cancel();
  }

  private take(key: string, now: ViewEntry | undefined): void {
    const pod = this.waiting.take(key, now);
    if (!pod?.isPlacing && this.woken.delete(key)) this.gather();
    if (!pod || pod.isPlacing) return;
    if (pod.isParked) pod.recheckAt = this.host.world.clock.monotonic() + backOffMs(pod);
    pod.isMine = this.host.owns(idOfKey(key));
    if (pod.where !== undefined) this.gather();
    this.checkLater();
  }

  private gather(): void {
    if (this.isStopped || this.gathering || this.look) return;
    this.gathering = this.host.world.clock.after(this.limits.gatherMs, () => {
      this.gathering = undefined;
      this.begin();
    });
  }

  private begin(): void {
    this.waiting.stir(this.stirs);
    this.stirs.clear();
    if (this.woken.size >= this.limits.atOnce) return;
    const queue = this.waiting.queue();
    if (queue.length === 0) return;
    this.look = new Look(queue, this.table);
    this.goOn();
  }

  /** A few at a time, so that messages are not kept waiting. */
  private goOn(): void {
    const { atOnce, looks } = this.limits;
    for (let done = 0; this.woken.size < atOnce; done += 1) {
      if (done >= looks) {
        this.gathering = this.host.world.clock.after(0, () => this.goOn());
        return;
      }
      const looked = this.look!.next(this.woken);
      if (looked === 'all') break;
      if (looked !== 'none') this.wake(looked);
    }
    this.look = undefined;
    this.gathering = undefined;
    if (!this.stirs.isEmpty) this.gather();
  }

  private wake(pod: Waiting): void {
    // Its record may have changed since the look began.
    if (this.waiting.get(pod.key) !== pod) return;
    const id = idOfKey(pod.key);
    if (!this.host.owns(id)) return;
    pod.where = undefined;
    this.woken.set(pod.key, this.host.world.clock.monotonic());
    this.notify(pod.key);
  }

  /** True when it is the turn of the pod, as stored at `revision`, to be scheduled again. */
  isWoken(key: string, revision: number): boolean {
    const pod = this.woken.has(key) ? this.waiting.get(key) : undefined;
    return pod?.revision === revision && !pod.isPlacing;
  }

  isRecheckDue(key: string, revision: number): boolean {
    const pod = this.waiting.get(key);
    return pod?.revision === revision && pod.recheckAt <= this.host.world.clock.monotonic();
  }

  postponeRecheck(key: string): void {
    const pod = this.waiting.get(key)!;
    pod.attempts += 1;
    pod.recheckAt = this.host.world.clock.monotonic() + backOffMs(pod);
  }

  private checkLater(): void {
    if (this.isStopped || this.checking) return;
    this.checking = this.host.world.clock.after(this.limits.checkMs, () => {
      this.checking = undefined;
      this.check();
      if (this.waiting.size > 0) this.checkLater();
    });
  }

  /** Pods that have come to this host were looked at by another, which may have ended before it woke them. */
  private check(): void {
    const now = this.host.world.clock.monotonic();
    for (const [key, since] of this.woken) {
      if (now - since >= this.limits.patienceMs) this.woken.delete(key);
    }
    for (const pod of this.waiting.all()) {
      const isMine = this.host.owns(idOfKey(pod.key));
      if (isMine && !pod.isMine) pod.where = 'everywhere';
      pod.isMine = isMine;
      if (isMine && pod.recheckAt <= now) this.notify(pod.key);
    }
    this.gather();
  }
}
