// Removes this node's containers, sandboxes and volumes that have no pod file, because the pod was deleted while the
// agent was down or the file was lost. Nothing is removed until the API has listed the pods bound to this node. A bound
// pod whose file was lost is adopted from its API object. A bound pod with no local state at all (after a lost disk or
// a replaced computer) is reported as gone, so that its actor requests it again, or fails it if it never restarts.

import type { ActorId } from '../../../../messaging/identity.ts';
import { exponential, retry, retryUntilAborted } from '../../../../messaging/retry.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../../../schemas/pod/phase.ts';
import type { ReportAnswer } from '../../../../schemas/protocols/node.ts';
import type { AgentClient } from '../api/agent-client.ts';
import { isUid } from '../pod/checkpoint.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import type { NodeScope } from '../scope.ts';
import { POD_FOLDERS } from '../volumes/sources.ts';
import { inspectPod, lostRuns, type RuntimeInventory } from './adoption.ts';

interface PodList {
  readonly metadata?: { readonly continue?: string };
  readonly items?: readonly Pod[];
}

export class OrphanCollector {
  private readonly node: NodeScope;
  private readonly client: AgentClient;
  private readonly podWorkers: PodWorkers;
  private isRunning = false;
  private latestInventory: RuntimeInventory | undefined;
  /** Missing pods are only reported once after the agent starts or the computer acquires the node name. */
  private hasReportedMissing = false;

  private readonly isNode: () => boolean;

  /** `isNode` returns false while another computer holds the node name. Nothing is reported or adopted then. */
  constructor(node: NodeScope, client: AgentClient, podWorkers: PodWorkers, isNode: () => boolean) {
    this.node = node;
    this.client = client;
    this.podWorkers = podWorkers;
    this.isNode = isNode;
  }

  /** Reconciles and reports missing pods again. Called when this computer acquires the node name. */
  reconcileAfterJoin(inventory: RuntimeInventory): void {
    this.hasReportedMissing = false;
    this.reconcile(inventory);
  }

  /** Reconciles a runtime listing. If a pass is in progress, only the newest listing is processed after it. */
  reconcile(inventory: RuntimeInventory): void {
    this.latestInventory = inventory;
    if (this.isRunning) return;
    this.isRunning = true;
    this.processListings()
      .catch((error: unknown) => {
        if (!this.node.signal.aborted)
          this.node.trace.log('warn', 'failed to remove orphaned pods', { error: String(error) });
      })
      .finally(() => {
        this.isRunning = false;
      });
  }

  private async processListings(): Promise<void> {
    for (
      let inventory = this.takeLatestInventory();
      inventory && this.isNode();
      inventory = this.takeLatestInventory()
    ) {
      if (this.hasReportedMissing && this.orphanedUids(inventory).length === 0) continue;
      const bound = await this.fetchBoundPods();
      if (!bound) return;
      const orphans = this.orphanedUids(inventory);
      for (const pod of orphans.flatMap((uid) => bound.get(uid) ?? []))
        await this.adopt(pod, inventory).catch(this.logFailure('adopt', pod.metadata.uid));
      // A pod that could not be adopted is not missing: its containers may run.
      const others = [...bound].flatMap(([uid, pod]) => (orphans.includes(uid) ? [] : pod));
      if (!this.hasReportedMissing) await this.reportMissing(others);
      this.hasReportedMissing = true;
      for (const uid of orphans.filter((one) => !bound.has(one)))
        await this.remove(uid, inventory).catch(this.logFailure('remove', uid));
    }
  }

  /** One pod's failure does not hold up the others. The next listing tries again. */
  private logFailure(verb: string, uid: string | undefined): (error: unknown) => void {
    const { signal, trace } = this.node;
    return (error) => {
      if (!signal.aborted)
        trace.log('warn', `failed to ${verb} an orphaned pod`, { uid, error: String(error) });
    };
  }

  private async reportMissing(bound: Iterable<Pod>): Promise<void> {
    for (const pod of bound) {
      const { uid = '', name, namespace = 'default' } = pod.metadata;
      const hasEnded = isTerminalPhase(pod.status?.phase);
      if (hasEnded || this.podWorkers.worker(uid)) continue;
      this.node.trace.log('info', 'a pod bound to this node is missing', { uid });
      await this.reportGone({ plural: 'pods', namespace, name }, uid);
    }
  }

  /**
   * The actor may have a higher counter from the previous computer. The report is then resent with the next counter.
   */
  private async reportGone(id: ActorId, uid: string): Promise<void> {
    const { node, clock } = this.node;
    const report = {
      type: 'node.reported',
      node,
      uid,
      counter: clock.now(),
      status: {},
      gone: true,
    } as const;
    const { counter = 0 } = ((await this.client.sendEvent(id, report)) ?? {}) as Partial<ReportAnswer>;
    // A pod that has arrived meanwhile has raised the counter itself.
    if (counter > report.counter && !this.podWorkers.worker(uid))
      await this.client.sendEvent(id, { ...report, counter: counter + 1 });
  }

  private takeLatestInventory(): RuntimeInventory | undefined {
    const inventory = this.latestInventory;
    this.latestInventory = undefined;
    return inventory;
  }

  private orphanedUids(inventory: RuntimeInventory): string[] {
    const uids = new Set([
      ...inventory.sandboxes.keys(),
      ...inventory.containers.keys(),
      ...inventory.volumes,
    ]);
    return [...uids].filter((uid) => !this.podWorkers.worker(uid));
  }

  /** Retries until the API replies. */
  private fetchBoundPods(): Promise<ReadonlyMap<string, Pod> | undefined> {
    const { clock, limits, signal, node } = this.node;
    const delayMs = exponential(limits.retryInitialMs, limits.retryMaxMs);
    return retryUntilAborted({ clock, delayMs }, signal, () => listBoundPods(this.client, node));
  }

  private async adopt(pod: Pod, inventory: RuntimeInventory): Promise<void> {
    const uid = pod.metadata.uid;
    if (!isUid(uid) || this.podWorkers.worker(uid)) return;
    const fence = Number(pod.metadata.resourceVersion ?? 0);
    const found = await inspectPod(this.node, inventory, uid);
    const startedAt = found?.sandbox?.createdAt || this.node.clock.now();
    const checkpoint = { pod, fence, startedAt };
    await this.podWorkers.adoptWithoutCheckpoint(
      checkpoint,
      found,
      await lostRuns(this.node, checkpoint, found),
    );
  }

  private async remove(uid: string, inventory: RuntimeInventory): Promise<void> {
    const { runtime, trace, cgroups, cgroupRoot, volumes, storage } = this.node;
    if (this.podWorkers.worker(uid)) return;
    trace.log('info', 'removing a pod that is not bound to this node', { uid });
    for (const { id } of inventory.containers.get(uid) ?? [])
      await runtime.call((one) => one.removeContainer(id));
    for (const { id } of inventory.sandboxes.get(uid) ?? []) {
      await runtime.call((one) => one.stopPodSandbox(id));
      await runtime.call((one) => one.removePodSandbox(id));
    }
    if (!isUid(uid)) return;
    await cgroups.remove(`${cgroupRoot}/pod${uid}`);
    await storage.release(uid);
    for (const folder of POD_FOLDERS) await volumes.remove(`${folder}/${uid}`);
  }
}

/** Like {@link listBoundPods}, but undefined if no host answers, so that a node that is cut off starts its pods. */
export async function tryListBoundPods(
  client: AgentClient,
  { node, clock, limits, signal }: NodeScope,
): Promise<ReadonlyMap<string, Pod> | undefined> {
  if (!client.isConnected) return undefined;
  const retryIf = (error: unknown) =>
    hasCode(error, 'UNAVAILABLE', 'TOO_MANY_REQUESTS') && !error.details.noResponders;
  const policy = { clock, delayMs: limits.retryInitialMs, withinMs: limits.requestMs, retryIf };
  return retry(policy, signal, () => listBoundPods(client, node)).catch(() => undefined);
}

/** The pods that are bound to a node, by UID. Reads all pages or fails, since an unlisted pod is removed. */
export async function listBoundPods(client: AgentClient, node: string): Promise<ReadonlyMap<string, Pod>> {
  const id = { plural: 'pods', namespace: '', name: '' };
  const pods = new Map<string, Pod>();
  for (let continueToken: string | undefined; ; ) {
    const page = (await client.callApi('list', id, undefined, {
      fieldSelector: `spec.nodeName=${node}`,
      continue: continueToken,
    })) as PodList;
    if (!Array.isArray(page.items)) throw new Error('the response is not a list');
    for (const pod of page.items) pods.set(pod.metadata.uid ?? '', pod);
    continueToken = page.metadata?.continue;
    if (continueToken === undefined) return pods;
  }
}
