// The pod workers of one node. Handles offer, run and stop requests, and connects each worker to its status reporter
// and reservation. A request is checkpointed before it is acknowledged, and one with a stale fence is refused. Protocol
// names: `repels` holds a pod's anti-affinity terms, and `gone` means that the pod has been removed from this node.

import { hasUnknownEnd } from '../../../../migrations/state-directory/agent-files.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { PodStatus } from '../../../../schemas/pod/pod-status.ts';
import type { Accepted, Offer, OfferAnswer, Run, Stop } from '../../../../schemas/protocols/node.ts';
import { podRequestsOf } from '../../../pod/requests.ts';
import { toColocatedPod } from '../../../pod/scheduling/colocation.ts';
import type { AgentClient } from '../api/agent-client.ts';
import { saveStartReferences } from '../references/adopted-pod.ts';
import type { Reservations } from '../resources/reservations.ts';
import type { NodeScope } from '../scope.ts';
import { type PodCheckpoint, writeCheckpoint } from './checkpoint.ts';
import { type ShutdownGroup, shutdownGroupOf } from './node-shutdown.ts';
import { PodReporter } from './reports.ts';
import { isStoredRun, type LostRuns, NO_SANDBOX, type RuntimePodState } from './runtime-state.ts';
import { shutdownStatusOf } from './status.ts';
import { SubscribedGates } from './subscribed-gates.ts';
import { PodWorker } from './worker.ts';

interface Entry {
  readonly worker: PodWorker;
  readonly reporter: PodReporter;
  /** Resolves when the request is checkpointed. */
  saved: Promise<void>;
  /** The cluster had fewer pods than this node, so this one may have been deleted by force. */
  mayBeForced?: boolean;
  /** Its machines are stopped, and it does not report. Adopting the pod again replaces the entry. */
  isPaused?: boolean;
  /** It is being removed without a report to its actor. */
  isDiscarded?: boolean;
}

/** The time that kubelet leaves the containers of a pod that was deleted by force. */
const FORCED_GRACE_SECONDS = 2;

interface FenceRecord {
  readonly fence: number;
  readonly isGone: boolean;
}

export class PodWorkers {
  /** Called after every change of a pod, and when it is forgotten. */
  onChange: (worker: PodWorker) => void = () => {};
  private readonly node: NodeScope;
  private readonly gates: SubscribedGates;
  private readonly client: AgentClient;
  /** The pods that have not ended, and that this node believes to be assigned to it. */
  private readonly active = new Set<PodWorker>();
  private readonly reservations: Reservations;
  private readonly entries = new Map<string, Entry>();
  private readonly fences = new Map<string, FenceRecord>();
  /** Workers by container or sandbox ID. */
  private readonly owners = new Map<string, PodWorker>();
  /** Set while this computer is refused the node name. */
  private isPaused = false;
  /** When each group of pods began to shut down, in epoch milliseconds. */
  private readonly shutdownTimes = new Map<ShutdownGroup, number>();
  /** The UIDs of removed pods that the next agent must not run again. */
  private readonly keptCheckpoints = new Set<string>();
  private onEmpty: (() => void) | undefined;

  constructor(node: NodeScope, client: AgentClient, reservations: Reservations) {
    this.node = node;
    this.gates = new SubscribedGates(node);
    this.client = client;
    this.reservations = reservations;
  }

  get size(): number {
    return this.entries.size;
  }

  get activeCount(): number {
    return this.active.size;
  }

  *workers(): Iterable<PodWorker> {
    for (const { worker } of this.entries.values()) yield worker;
  }

  worker(uid: string): PodWorker | undefined {
    return this.entries.get(uid)?.worker;
  }

  owner(runtimeId: string): PodWorker | undefined {
    return this.owners.get(runtimeId);
  }

  offer({ uid, namespace, requests, labels = {}, repels = [], extended, fence }: Offer): OfferAnswer {
    this.checkFence(uid, fence);
    if (extended) this.reservations.advertise(extended);
    const reasons = this.reservations.offer(uid, requests, { namespace, labels, repels });
    return reasons.length > 0
      ? { granted: false, reason: reasons[0], reasons: [...reasons] }
      : { granted: true };
  }

  async run(pod: Pod, fence: number, terms: Pick<Run, 'policyRevision' | 'origin'> = {}): Promise<Accepted> {
    const uid = pod.metadata.uid!;
    const before = this.checkFence(uid, fence);
    const known = this.entries.get(uid);
    if (known) await this.update(known, pod);
    if (known) return this.handleRepeatedRun(known, fence);
    if (before?.isGone && fence <= before.fence) return { accepted: false, gone: true };
    const reasons = this.reservations.commit(uid, podRequestsOf(pod), toColocatedPod(pod));
    if (reasons.length > 0) throw new TroupeError('REFUSED', reasons.join(', '));
    this.node.keptLogs.forget(uid);
    const entry = this.add({ pod, fence, ...terms, startedAt: this.node.clock.now() });
    entry.saved = entry.worker.updateCheckpoint({});
    try {
      await entry.saved;
    } catch (error) {
      this.forget(uid);
      throw error;
    }
    entry.worker.run();
    return { accepted: true, gone: false };
  }

  async stop({ uid, graceSeconds, fence, origin, isLastReplica }: Stop): Promise<Accepted> {
    this.checkFence(uid, fence);
    const entry = this.entries.get(uid);
    if (!entry || entry.worker.isGone) {
      this.reservations.release(uid);
      this.recordFence(uid, { fence, isGone: true });
      return { accepted: true, gone: true };
    }
    const { worker } = entry;
    await entry.saved;
    if (worker.isGone) return { accepted: true, gone: true };
    const checkpoint = worker.checkpoint;
    const stopBy = this.node.clock.now() + graceSeconds * 1_000;
    if (checkpoint.graceSeconds === undefined || stopBy < (checkpoint.stopBy ?? Number.POSITIVE_INFINITY)) {
      // The pod terminates even if the write fails, because deleting pods is how a full disk is freed.
      const change = { graceSeconds, stopBy, fence, isLastReplica, origin: checkpoint.origin ?? origin };
      await this.save(entry, change).finally(() => worker.stop(graceSeconds, stopBy));
    }
    return { accepted: true, gone: worker.isGone };
  }

  /** Resumes a pod from its checkpoint and its state in the runtime. One that `isUnassigned` is only terminated. */
  adopt(
    stored: PodCheckpoint,
    found: RuntimePodState | undefined,
    lost: LostRuns,
    isUnassigned = false,
  ): void {
    const graceSeconds = stored.graceSeconds ?? stored.pod.spec?.terminationGracePeriodSeconds ?? 30;
    const checkpoint = isUnassigned ? { ...stored, graceSeconds } : stored;
    const uid = checkpoint.pod.metadata.uid!;
    const known = this.entries.get(uid);
    if (known && (this.isPaused || !known.isPaused)) return;
    if (known) this.drop(known);
    this.recordFence(uid, { fence: checkpoint.fence, isGone: false });
    if (!checkpoint.ended)
      this.reservations.adopt(uid, podRequestsOf(checkpoint.pod), toColocatedPod(checkpoint.pod));
    const isRemnant = !found && (checkpoint.graceSeconds !== undefined || hasUnknownEnd(checkpoint));
    const entry = this.add(checkpoint, isRemnant);
    const { worker, reporter } = entry;
    worker.volumes.isAdopted = true;
    worker.isUnassigned = isUnassigned;
    if (isUnassigned) this.active.delete(worker);
    if (this.isPaused) {
      for (const id of found?.sandboxes ?? []) worker.addSandbox(id);
      this.pauseEntry(entry);
      return;
    }
    const runsOnce = checkpoint.pod.spec?.restartPolicy === 'Never';
    if (found) worker.adopt(found, lost);
    else if (isRemnant) worker.stop(0);
    else if (checkpoint.ended || (runsOnce && [...lost.values()].some(isStoredRun)))
      worker.adopt(NO_SANDBOX, lost);
    else worker.run(lost);
    if (found?.ready && !checkpoint.ended) void saveStartReferences(worker);
    reporter.changed(false);
  }

  /** Adopts a pod whose checkpoint was lost, and writes a new one. */
  async adoptWithoutCheckpoint(
    checkpoint: PodCheckpoint,
    found: RuntimePodState | undefined,
    lost: LostRuns,
  ): Promise<void> {
    await writeCheckpoint(this.node.files, checkpoint);
    this.adopt(checkpoint, found, lost);
  }

  /** Retries pending reports immediately, after a reconnect. */
  retryNow(): void {
    for (const { reporter } of this.entries.values()) reporter.retryNow();
  }

  /** Reports all pods immediately with new counters, because a report from an earlier epoch makes no pod ready. */
  reportAll(): void {
    for (const { reporter } of this.entries.values()) reporter.changed(true);
    this.retryNow();
  }

  /** Reconfirms all pods after a long outage, since any of them may have been moved. */
  confirm(): void {
    for (const { reporter } of this.entries.values()) reporter.confirmSoon();
  }

  /** Reconfirms the pods that have not ended, because the cluster has fewer on this node. */
  confirmAfterLostStop(): void {
    for (const entry of this.entries.values()) {
      if (entry.worker.checkpoint.ended) continue;
      entry.mayBeForced = true;
      entry.reporter.confirmSoon();
    }
  }

  get isSuspended(): boolean {
    return this.shutdownTimes.size > 0;
  }

  /** Suspends all workers for good, and reports the pods of `group` as not ready. */
  suspend(group: ShutdownGroup): void {
    if (!this.shutdownTimes.has(group)) this.shutdownTimes.set(group, this.node.clock.now());
    for (const { worker, reporter } of this.entries.values()) {
      worker.suspend();
      if (this.active.has(worker) && shutdownGroupOf(worker.pod) === group) reporter.changed(true);
    }
  }

  /** Stops managing all pods and leaves them running. */
  detach(): void {
    for (const { worker, reporter } of this.entries.values()) {
      worker.detach();
      reporter.stop();
    }
  }

  /** Starts, probes and reports nothing more. Running containers are left alone. */
  pause(): void {
    this.isPaused = true;
    for (const entry of this.entries.values()) if (!entry.isDiscarded) this.pauseEntry(entry);
  }

  /** Ends the pause. Each pod stays paused until it is adopted again. */
  resume(): void {
    this.isPaused = false;
  }

  /** The checkpoints of the pods that are paused. */
  get paused(): PodCheckpoint[] {
    return [...this.entries.values()]
      .filter(({ isPaused }) => isPaused)
      .map(({ worker }) => worker.checkpoint);
  }

  /** Terminates and removes a pod without reporting to its actor. A paused pod gets no grace period. */
  discard(uid: string): void {
    let entry = this.entries.get(uid);
    if (!entry || entry.isDiscarded) return;
    if (entry.isPaused) {
      const { checkpoint, sandboxes } = entry.worker;
      this.drop(entry);
      entry = this.add(checkpoint);
      entry.worker.volumes.isAdopted = true;
      for (const id of sandboxes) entry.worker.addSandbox(id);
    }
    const { worker, reporter } = entry;
    entry.isDiscarded = true;
    reporter.stop();
    worker.stop(worker.pod.spec?.terminationGracePeriodSeconds ?? 30);
    if (worker.isGone) void this.finish(uid);
  }

  /** Discards all pods, which stay bound to this node. Resolves when they are removed. */
  async removeAll(): Promise<void> {
    const empty = new Promise<void>((resolve) => {
      this.onEmpty = resolve;
    });
    for (const [uid, entry] of [...this.entries]) {
      if (!entry.isDiscarded && entry.worker.pod.spec?.restartPolicy === 'Never')
        this.keptCheckpoints.add(uid);
      this.discard(uid);
    }
    if (this.entries.size > 0) await empty;
    this.onEmpty = undefined;
  }

  private pauseEntry(entry: Entry): void {
    entry.isPaused = true;
    entry.worker.suspend();
    entry.reporter.stop();
  }

  /** Checkpoints and applies a newer spec. */
  private async update({ worker }: Entry, pod: Pod): Promise<void> {
    if ((pod.metadata.generation ?? 0) > (worker.pod.metadata.generation ?? 0)) await worker.update(pod);
  }

  private handleRepeatedRun(entry: Entry, fence: number): Accepted {
    const { worker, reporter } = entry;
    if (fence > worker.checkpoint.fence) void this.save(entry, { fence }).catch(() => {});
    // The actor repeats the request because it has not received a report.
    reporter.changed(true);
    return { accepted: true, gone: worker.isGone };
  }

  private save(entry: Entry, change: Partial<PodCheckpoint>): Promise<void> {
    const written = entry.worker.updateCheckpoint(change);
    // Later requests wait for this write, but must not inherit its failure.
    entry.saved = written.catch(() => {});
    return written;
  }

  /** `isRemnant` marks a pod whose removal was interrupted after its containers were removed. */
  private add(checkpoint: PodCheckpoint, isRemnant = false): Entry {
    const { node, client } = this;
    const uid = checkpoint.pod.metadata.uid!;
    const worker: PodWorker = new PodWorker(node, checkpoint, {
      changed: (settled) => {
        reporter.changed(settled);
        this.gates.update(worker);
        this.onChange(worker);
      },
      released: () => this.reservations.release(uid),
      ended: () => void this.active.delete(worker),
      gone: () => this.onGone(worker),
      reserve: (pod) => this.reservations.resize(uid, podRequestsOf(pod)),
      containerId: (id) => this.owners.set(id, worker),
      sandboxId: (id) => this.owners.set(id, worker),
    });
    const reporter = new PodReporter({
      clock: node.clock,
      trace: node.trace,
      limits: node.limits,
      client,
      node: node.node,
      pod: checkpoint.pod,
      status: () => (isRemnant ? undefined : this.statusOf(worker)),
      isGone: () => worker.isGone,
      isTerminating: () => worker.checkpoint.graceSeconds !== undefined,
      onUnknown: () => this.terminateUnassigned(entry),
      onFinished: () => void this.finish(uid),
    });
    const entry: Entry = { worker, reporter, saved: Promise.resolve() };
    this.entries.set(uid, entry);
    if (!checkpoint.ended) this.active.add(worker);
    return entry;
  }

  private statusOf(worker: PodWorker): PodStatus {
    const status = worker.status();
    const since = this.shutdownTimes.get(shutdownGroupOf(worker.pod));
    return since === undefined ? status : shutdownStatusOf(status, since);
  }

  /** Terminates a pod that was deleted or is now bound to another node. */
  private terminateUnassigned(entry: Entry): void {
    const { worker } = entry;
    // Acts only once, although every later report of the terminating pod gets the same reply.
    if (worker.isUnassigned) return;
    worker.isUnassigned = true;
    this.active.delete(worker);
    const { terminationGracePeriodSeconds: own = 30 } = worker.pod.spec ?? {};
    const graceSeconds = entry.mayBeForced ? Math.min(own, FORCED_GRACE_SECONDS) : own;
    // The checkpoint lets a restarted agent finish the termination. The pod terminates even if the write fails.
    void this.save(entry, { graceSeconds }).catch(() => {});
    worker.stop(graceSeconds);
  }

  private onGone(worker: PodWorker): void {
    const { uid } = worker;
    this.active.delete(worker);
    this.reservations.release(uid);
    if (this.entries.get(uid)?.isDiscarded) void this.finish(uid);
  }

  /**
   * Removes the checkpoint after the pod is gone and its actor has been notified. Without it, a restarted agent would
   * run the pod again on a repeated request.
   */
  private async finish(uid: string): Promise<void> {
    const { trace } = this.node;
    if (this.keptCheckpoints.delete(uid)) return this.forget(uid);
    await this.entries
      .get(uid)
      ?.worker.removeCheckpoint()
      .catch((error: unknown) => {
        // A restarted agent will find the stop request in the file and report the removal again.
        trace.log('warn', 'failed to remove the file of a deleted pod', { pod: uid, error: String(error) });
      });
    this.forget(uid);
  }

  private forget(uid: string): void {
    const entry = this.entries.get(uid);
    if (!entry) return;
    this.drop(entry);
    this.reservations.release(uid);
    this.recordFence(uid, {
      fence: Math.max(entry.worker.checkpoint.fence, this.fences.get(uid)?.fence ?? 0),
      isGone: true,
    });
    if (this.entries.size === 0) this.onEmpty?.();
  }

  private drop({ worker, reporter }: Entry): void {
    this.entries.delete(worker.uid);
    this.active.delete(worker);
    worker.detach();
    this.onChange(worker);
    reporter.stop();
    for (const [id, owner] of this.owners) if (owner === worker) this.owners.delete(id);
  }

  /** Rejects a stale fence. Returns the previous record. */
  private checkFence(uid: string, fence: number): FenceRecord | undefined {
    const known = this.fences.get(uid);
    if (known && fence < known.fence) {
      throw new TroupeError(
        'STALE_FENCE',
        `fence ${fence} is lower than ${known.fence}, which was seen for pod ${uid}`,
      );
    }
    if (!known?.isGone) this.recordFence(uid, { fence, isGone: false });
    return known;
  }

  /** Records a fence. Above the limit, the oldest record of a pod that is no longer on this node is dropped. */
  private recordFence(uid: string, record: FenceRecord): void {
    this.fences.delete(uid);
    this.fences.set(uid, record);
    if (this.fences.size <= this.node.limits.tombstones) return;
    for (const old of this.fences.keys()) {
      if (this.entries.has(old)) continue;
      this.fences.delete(old);
      return;
    }
  }
}
