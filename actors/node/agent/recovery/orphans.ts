// Removes this node's containers, sandboxes and volumes that have no pod file, because the pod was deleted while the
// agent was down or the file was lost. Nothing is removed until the API has listed the pods bound to this node. A bound
// pod whose file was lost is adopted from its API object. A bound pod with no local state at all (after a lost disk or
// a replaced machine) is reported as gone, so that its actor requests it again.

import type { ActorId } from '../../../../messaging/identity.ts';
import { backOff } from '../../../../schemas/back-off.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../../../schemas/pod/phase.ts';
import type { ReportAnswer } from '../../../../schemas/protocols/node.ts';
import type { Wire } from '../api/wire.ts';
import { isUid } from '../pod/kept.ts';
import type { Roster } from '../pod/roster.ts';
import type { NodeScope } from '../scope.ts';
import { POD_FOLDERS } from '../volumes/sources.ts';
import { foundPod, type Remembered } from './adoption.ts';

interface PodList {
  readonly metadata?: { readonly continue?: string };
  readonly items?: readonly Pod[];
}

export class Orphans {
  private readonly node: NodeScope;
  private readonly wire: Wire;
  private readonly roster: Roster;
  private isUnderWay = false;
  private newest: Remembered | undefined;
  /** Missing pods are only reported once after the agent starts or the machine acquires the node name. */
  private hasMissed = false;

  private readonly isNode: () => boolean;

  /** `isNode` returns false while another machine holds the node name. Nothing is reported or adopted then. */
  constructor(node: NodeScope, wire: Wire, roster: Roster, isNode: () => boolean) {
    this.node = node;
    this.wire = wire;
    this.roster = roster;
    this.isNode = isNode;
  }

  /** Reconciles and reports missing pods again. Called when this machine acquires the node name. */
  lookAnew(all: Remembered): void {
    this.hasMissed = false;
    this.look(all);
  }

  /** Reconciles a runtime listing. If a pass is in progress, only the newest listing is processed after it. */
  look(all: Remembered): void {
    this.newest = all;
    if (this.isUnderWay) return;
    this.isUnderWay = true;
    this.clear()
      .catch((error: unknown) => {
        if (!this.node.signal.aborted)
          this.node.trace.log('warn', 'failed to remove orphaned pods', { error: String(error) });
      })
      .finally(() => {
        this.isUnderWay = false;
      });
  }

  private async clear(): Promise<void> {
    for (let all = this.take(); all && this.isNode(); all = this.take()) {
      if (this.hasMissed && this.unexplained(all).length === 0) continue;
      const mine = await this.pods();
      if (!mine) return;
      for (const uid of this.unexplained(all)) {
        const pod = mine.get(uid);
        if (pod) await this.takeOver(pod, all);
        else await this.remove(uid, all);
      }
      if (!this.hasMissed) await this.miss(mine.values());
      this.hasMissed = true;
    }
  }

  private async miss(mine: Iterable<Pod>): Promise<void> {
    for (const pod of mine) {
      const { uid = '', name, namespace = 'default' } = pod.metadata;
      const hasEnded = isTerminalPhase(pod.status?.phase);
      if (hasEnded || this.roster.worker(uid)) continue;
      this.node.trace.log('info', 'a pod bound to this node is missing', { uid });
      await this.tellGone({ plural: 'pods', namespace, name }, uid);
    }
  }

  /** The actor may have a higher counter from the previous machine. The report is then resent with the next counter. */
  private async tellGone(id: ActorId, uid: string): Promise<void> {
    const { node, clock } = this.node;
    const report = {
      type: 'node.reported',
      node,
      uid,
      counter: clock.now(),
      status: {},
      gone: true,
    } as const;
    const { counter = 0 } = ((await this.wire.tell(id, report)) ?? {}) as Partial<ReportAnswer>;
    if (counter > report.counter) await this.wire.tell(id, { ...report, counter: counter + 1 });
  }

  private take(): Remembered | undefined {
    const all = this.newest;
    this.newest = undefined;
    return all;
  }

  private unexplained(all: Remembered): string[] {
    const uids = new Set([...all.sandboxes.keys(), ...all.containers.keys(), ...all.volumes]);
    return [...uids].filter((uid) => !this.roster.worker(uid));
  }

  /** The pods that are bound to this node, by UID. Retries until the API replies. */
  private async pods(): Promise<ReadonlyMap<string, Pod> | undefined> {
    const { clock, limits, signal, node } = this.node;
    for (let attempt = 0; !signal.aborted; attempt += 1) {
      try {
        return await this.listed(`spec.nodeName=${node}`);
      } catch {
        await clock.sleep(backOff(attempt, limits.repeatFirstMs, limits.repeatMostMs), signal);
      }
    }
    return undefined;
  }

  /** Reads all pages or fails, because a pod on an unread page would be treated as an orphan. */
  private async listed(fieldSelector: string): Promise<ReadonlyMap<string, Pod>> {
    const id = { plural: 'pods', namespace: '', name: '' };
    const pods = new Map<string, Pod>();
    for (let mark: string | undefined; ; ) {
      const page = (await this.wire.ask('list', id, undefined, { fieldSelector, continue: mark })) as PodList;
      if (!Array.isArray(page.items)) throw new Error('the response is not a list');
      for (const pod of page.items) pods.set(pod.metadata.uid ?? '', pod);
      mark = page.metadata?.continue;
      if (mark === undefined) return pods;
    }
  }

  private async takeOver(pod: Pod, all: Remembered): Promise<void> {
    const uid = pod.metadata.uid;
    if (!isUid(uid) || this.roster.worker(uid)) return;
    const fence = Number(pod.metadata.resourceVersion ?? 0);
    const found = await foundPod(this.node, all, uid);
    const startedAt = found?.sandbox.createdAt || this.node.clock.now();
    await this.roster.takeOver({ pod, fence, startedAt }, found);
  }

  private async remove(uid: string, all: Remembered): Promise<void> {
    const { runtime, trace, cgroups, cgroupRoot, volumes, storage } = this.node;
    if (this.roster.worker(uid)) return;
    trace.log('info', 'removing a pod that is not bound to this node', { uid });
    for (const { id } of all.containers.get(uid) ?? []) await runtime.call((one) => one.removeContainer(id));
    for (const { id } of all.sandboxes.get(uid) ?? []) {
      await runtime.call((one) => one.stopPodSandbox(id));
      await runtime.call((one) => one.removePodSandbox(id));
    }
    if (!isUid(uid)) return;
    await cgroups.remove(`${cgroupRoot}/pod${uid}`);
    await storage.release(uid);
    for (const folder of POD_FOLDERS) await volumes.remove(`${folder}/${uid}`);
  }
}
