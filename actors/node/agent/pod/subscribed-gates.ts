// Opens the readiness gate of each pod that has subscribed in NATS. The gate stays open until a container restarts, so
// neither a renewal of the credential nor an outage of NATS makes a pod unready.
import type { Timer } from '../../../../messaging/ports.ts';
import { isExempt } from '../../../../schemas/access/nats-grant.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { isSidecar } from '../../../../schemas/pod/resource-amounts.ts';
import { hasSubscribedGate, isSubscribed, NOT_SUBSCRIBED } from '../../../../schemas/pod/subscribed-gate.ts';
import { HAS_NATS_IDENTITY } from '../../../../schemas/protocols/nats-identity.ts';
import type { NodeScope } from '../scope.ts';
import type { PodCheckpoint } from './checkpoint.ts';
import type { ConditionValue } from './conditions.ts';

interface GatedPod {
  readonly node: NodeScope;
  readonly uid: string;
  readonly pod: Pod;
  readonly checkpoint: PodCheckpoint;
  readonly volumes: { readonly natsIdentity: { readonly isIsolated: boolean | undefined } };
  runningContainerId(name: string): string | undefined;
  updateCheckpoint(change: Partial<PodCheckpoint>): Promise<void>;
  changed(): void;
}

const RETRY_MS = 1_000;
/** The proxy drops its notices while the agent is behind with reading, or is not running. */
const REPEAT_MS = 5_000;

/** Identifies the current runs of the pod's containers. Undefined unless all of them are running. */
function runsOf(worker: GatedPod): string | undefined {
  const { containers, initContainers = [] } = worker.pod.spec!;
  const ids = [...initContainers.filter(isSidecar), ...containers].map(({ name }) =>
    worker.runningContainerId(name),
  );
  return ids.includes(undefined) ? undefined : ids.join();
}

/** Undefined for a pod without the gate. */
export function subscribedGateOf(worker: GatedPod): ConditionValue | undefined {
  const { pod, node, checkpoint } = worker;
  if (!hasSubscribedGate(pod)) return undefined;
  const runs = runsOf(worker);
  if (runs !== undefined && runs === checkpoint.subscribedRuns) return { status: 'True' };
  const { annotations = {} } = pod.metadata;
  const account = `ServiceAccount "${pod.spec!.serviceAccountName || 'default'}"`;
  const closed = (reason: string, message: string) => ({ status: 'False', reason, message }) as const;
  if (annotations[HAS_NATS_IDENTITY] === undefined)
    return closed(
      'NoNatsIdentity',
      `${account} declared no NATS identity when the pod started: annotate it, and replace the pod`,
    );
  // A pod connects as it did when it started, whatever its account declares now.
  const { isIsolated } = worker.volumes.natsIdentity;
  if (!isIsolated && isExempt(annotations))
    return closed(
      'NotIsolated',
      `${account} is exempt from isolation, so the node sees no subscription: use a readiness probe`,
    );
  if (isIsolated === false)
    return closed(
      'NotIsolated',
      'it started without the NATS proxy, so the node sees no subscription: replace the pod',
    );
  // No program runs on a simulated node.
  if (runs !== undefined && !node.natsIdentities) return { status: 'True', reason: 'Simulated' };
  return closed(NOT_SUBSCRIBED, 'it has neither subscribed to a subject nor pulled from a consumer');
}

export class SubscribedGates {
  private readonly node: NodeScope;
  /** The running pods whose gates are closed, with their runs. */
  private readonly closed = new Map<GatedPod, string>();
  private isReading = false;
  private isOutdated = false;
  private next: Timer | undefined;

  constructor(node: NodeScope) {
    this.node = node;
    const unsubscribe = node.natsIdentities?.relay.onSubscribed?.((uid) => {
      if ([...this.closed.keys()].some((worker) => worker.uid === uid)) void this.check();
    });
    node.signal.addEventListener('abort', () => {
      unsubscribe?.();
      this.next?.cancel();
    });
  }

  /** Call after each change of a pod. */
  update(worker: GatedPod): void {
    if (!this.node.natsIdentities || !hasSubscribedGate(worker.pod)) return;
    const runs = runsOf(worker);
    if (runs === undefined || subscribedGateOf(worker)?.reason !== NOT_SUBSCRIBED) this.closed.delete(worker);
    else if (runs !== this.closed.get(worker)) {
      this.closed.set(worker, runs);
      void this.check();
    }
  }

  /** Changes during a reading cause one more. Never rejects. */
  private async check(): Promise<void> {
    const { clock, signal, trace } = this.node;
    this.isOutdated = true;
    if (this.isReading) return;
    this.isReading = true;
    this.next?.cancel();
    let delayMs = REPEAT_MS;
    try {
      while (this.isOutdated && this.closed.size > 0 && !signal.aborted) {
        this.isOutdated = false;
        await this.openSubscribed();
      }
    } catch (error) {
      trace.log('warn', "failed to read pods' NATS subscriptions", { error: String(error) });
      delayMs = RETRY_MS;
    }
    this.isReading = false;
    if (this.closed.size > 0 && !signal.aborted) this.next = clock.after(delayMs, () => void this.check());
  }

  private async openSubscribed(): Promise<void> {
    const waiting = [...this.closed];
    const all = await this.node.natsIdentities!.relay.traffic?.();
    for (const [worker, runs] of waiting) {
      const traffic = all?.get(worker.uid);
      if (runsOf(worker) === undefined) this.closed.delete(worker);
      if (runsOf(worker) !== runs || !traffic || !isSubscribed(traffic)) continue;
      await worker.updateCheckpoint({ subscribedRuns: runs });
      worker.changed();
    }
  }
}
