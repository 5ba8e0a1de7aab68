// Garbage collection of terminated pods. When the cluster has more than `terminatedPodThreshold`, the excess pods
// delete themselves: evicted pods first, then the oldest. Every host derives the same order from its view.

import type { AnyEventObject } from 'xstate';
import type { Timer } from '../../messaging/ports.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../schemas/pod/phase.ts';
import { type Notify, readModel, type SourceHost } from '../resources/index.ts';
import type { ViewEntry } from '../runtime/index.ts';

/** The period of kube-controller-manager's pod garbage collector. */
const COLLECT_MS = 20_000;

interface Terminated {
  readonly key: string;
  readonly uid: string | undefined;
  readonly isEvicted: boolean;
  readonly createdAt: string;
}

class TerminatedPods {
  private readonly host: SourceHost;
  private readonly notify: Notify;
  /** Terminated pods, excluding those that are already being deleted. */
  private readonly pods = new Map<string, Terminated>();
  private readonly excess = new Set<string>();
  private readonly unsubscribe: () => void;
  private timer: Timer | undefined;

  constructor(host: SourceHost, notify: Notify) {
    this.host = host;
    this.notify = notify;
    this.unsubscribe = host.view.onEach(['pods'], ({ key, now }) => this.update(key, now));
  }

  stop(): void {
    this.unsubscribe();
    this.timer?.cancel();
  }

  /** Returns the delete event for this pod if it exceeds the threshold. */
  deletionOf(key: string): AnyEventObject | undefined {
    if (!this.excess.has(key) || this.excessCount === 0) return undefined;
    const preconditions = { uid: this.pods.get(key)!.uid };
    return { type: 'object.delete', body: { preconditions, gracePeriodSeconds: 0 } };
  }

  private get excessCount(): number {
    const threshold = this.host.limits.terminatedPodThreshold;
    return threshold > 0 ? Math.max(0, this.pods.size - threshold) : 0;
  }

  private update(key: string, entry: ViewEntry<Pod> | undefined): void {
    const pod = entry && terminatedOf(entry);
    if (!pod && !this.pods.has(key)) return;
    if (pod?.uid !== this.pods.get(key)?.uid) this.excess.delete(key);
    if (pod) this.pods.set(key, pod);
    else this.pods.delete(key);
    this.schedule();
  }

  private schedule(): void {
    if (this.timer || this.excessCount === 0) return;
    this.timer = this.host.world.clock.after(COLLECT_MS, () => this.collect());
  }

  private collect(): void {
    this.timer = undefined;
    this.excess.clear();
    for (const { key } of [...this.pods.values()].sort(byDeletionOrder).slice(0, this.excessCount)) {
      this.excess.add(key);
      this.notify(key);
    }
    this.schedule();
  }
}

export const terminatedPods = readModel((host, notify) => new TerminatedPods(host, notify));

function terminatedOf({ key, record: { object } }: ViewEntry<Pod>): Terminated | undefined {
  const { phase, reason } = object.status ?? {};
  const { uid, creationTimestamp, deletionTimestamp } = object.metadata;
  if (!isTerminalPhase(phase) || deletionTimestamp) return undefined;
  return { key, uid, isEvicted: reason === 'Evicted', createdAt: creationTimestamp ?? '' };
}

function byDeletionOrder(left: Terminated, right: Terminated): number {
  if (left.isEvicted !== right.isEvicted) return left.isEvicted ? -1 : 1;
  if (left.createdAt !== right.createdAt) return left.createdAt < right.createdAt ? -1 : 1;
  return left.key < right.key ? -1 : 1;
}
