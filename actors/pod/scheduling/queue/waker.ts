// Requeues unschedulable pods after a change that may let them fit. Every host computes the same result from its own
// view: what changed since the last pass, which pods that may help, and whether each would now fit. A pass covers all
// pods of the cluster by priority, then age. Resources that one pod would take are unavailable to the pods behind it,
// whichever host owns them. Each host requeues only its own pods, so a change causes writes only for pods that are
// likely to fit.
//
// A missed requeue is harmless: such a pod is rechecked with backoff, and a host that takes over a shard evaluates all
// of its unschedulable pods.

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
  /** Limit on requeued pods whose attempt is still in flight. Further pods wait. */
  readonly atOnce: number;
  /** Pods evaluated before yielding to the event loop. */
  readonly looks: number;
  /** Time for which changes are batched. */
  readonly gatherMs: number;
  /** Interval at which newly acquired shards are detected while pods are queued. */
  readonly checkMs: number;
  /** A requeued pod stops counting as in flight if the view shows no result within this time. */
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
  /** Monotonic requeue times of the pods whose result the view does not show yet. */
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
    // The table applies a change before it emits the trigger.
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

  /** Evaluates pods in batches, so that message handling is not delayed. */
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
    // The pod's record may have changed since the pass started.
    if (this.waiting.get(pod.key) !== pod) return;
    const id = idOfKey(pod.key);
    if (!this.host.owns(id)) return;
    pod.where = undefined;
    this.woken.set(pod.key, this.host.world.clock.monotonic());
    this.notify(pod.key);
  }

  /** True when the pod, as stored at `revision`, is due to be scheduled again. */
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

  /**
   * Evaluates newly owned pods again, since their previous host may have stopped before requeuing them. Also expires
   * in-flight requeues and triggers due rechecks.
   */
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
