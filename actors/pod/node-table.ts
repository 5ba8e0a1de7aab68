// The scheduler's cache of nodes and their pods on one host. The view updates it incrementally. It can lag slightly, so
// the node's reply to an offer is authoritative.
//
// The trigger `room` means that resources were freed.

import { idOfKey, keyOf } from '../../messaging/identity.ts';
import { sameJson } from '../../schemas/json.ts';
import type { Node } from '../../schemas/node.ts';
import { type Pod, podSpecOf } from '../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../schemas/pod/phase.ts';
import { type ActorRecord, type Change, isChangeOf, type View } from '../runtime/index.ts';
import { type ClaimConsumer, type StorageTable, storageTableOf } from '../volume/table.ts';
import type { PodContext } from './context.ts';
import { isNominated, Nominations, toNominatedPod } from './nominations.ts';
import { placedRequestsOf } from './requests.ts';
import { compileAffinityRules } from './scheduling/affinity-rules.ts';
import { toCandidate } from './scheduling/candidate.ts';
import { replicaOwnerOf } from './scheduling/default-spread.ts';
import { podInfoOf } from './scheduling/parse-pod.ts';
import { PlacedPods } from './scheduling/placed-pods.ts';
import type { PodInfo } from './scheduling/pod-info.ts';
import type { Labels, PodSet } from './scheduling/pod-set.ts';
import type { RequeueTrigger } from './scheduling/queue/requeue-triggers.ts';
import type {
  AffinityPodGroup,
  Candidate,
  NominatedPod,
  PlacedPod,
  SchedulerSnapshot,
} from './scheduling/scheduler-snapshot.ts';
import { ServiceSelectors } from './scheduling/service-selectors.ts';

const tables = new WeakMap<View, NodeTable>();

/** Returns the table for this view, creating it on first use. */
export function nodeTableOf(view: View): NodeTable {
  let table = tables.get(view);
  if (!table) {
    table = new NodeTable(view);
    tables.set(view, table);
  }
  return table;
}

const WATCHED_KINDS = ['nodes', 'pods', 'namespaces', 'services'];
const STORAGE_KINDS = [
  'persistentvolumes',
  'persistentvolumeclaims',
  'storageclasses',
  'volumesnapshots',
  'csidrivers',
  'csinodes',
  'csistoragecapacities',
];
const NO_LABELS: Labels = {};

export class NodeTable implements SchedulerSnapshot {
  private readonly view: View;
  private readonly candidates = new Map<string, Candidate>();
  private readonly images = new Map<string, number>();
  private readonly nominations = new Nominations();
  /** By key: the record revision of each assumed pod, which is counted although the view does not show it as bound. */
  private readonly assumed = new Map<string, number>();
  private readonly listeners = new Set<(trigger: RequeueTrigger) => void>();
  readonly storage: StorageTable;
  readonly services = new ServiceSelectors();
  readonly placed = new PlacedPods((namespace) => this.namespaceLabels(namespace));

  constructor(view: View) {
    this.view = view;
    this.storage = storageTableOf(view);
    view.onEach([...WATCHED_KINDS, ...STORAGE_KINDS], (change) => this.applyChange(change));
  }

  /** Calls the listener after each change that may make a pod schedulable. Returns a function that unsubscribes. */
  onRequeueTrigger(listener: (trigger: RequeueTrigger) => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  get nodes(): Iterable<Candidate> {
    return this.candidates.values();
  }

  get nodeCount(): number {
    return this.candidates.size;
  }

  node(name: string): Candidate | undefined {
    return this.candidates.get(keyOf({ plural: 'nodes', namespace: '', name }));
  }

  /** The pods that are on a node. */
  podsOn(node: string): Iterable<PlacedPod> {
    return this.placed.podsOn(node);
  }

  count(set: PodSet): ReadonlyMap<string, number> {
    return this.placed.countByNode(set);
  }

  replicas(owner: string): ReadonlyMap<string, number> {
    return this.placed.replicas(owner);
  }

  affinityGroups(): Iterable<AffinityPodGroup> {
    return this.placed.affinityGroups();
  }

  namespaceLabels(namespace: string): Labels {
    const entry = this.view.get(keyOf({ plural: 'namespaces', namespace: '', name: namespace }));
    return {
      'kubernetes.io/metadata.name': namespace,
      ...(entry?.record.object.metadata.labels ?? NO_LABELS),
    };
  }

  usersOf(claim: string): readonly ClaimConsumer[] {
    return this.storage.usersOf(claim);
  }

  nodesWithImage(name: string): number {
    return this.images.get(name) ?? 0;
  }

  /**
   * Assumes a pod on a node before the view shows its binding, so that the next pod sees the resources as used. The
   * assumption lasts until the view shows a record of the pod that is newer than `fence`. If the view already does, the
   * pod is not counted, since nothing would remove it again. Returns a function that undoes the assumption if the node
   * refuses.
   */
  assume(
    pod: { namespace: string; name: string },
    podInfo: PodInfo,
    node: string,
    fence: number,
  ): () => void {
    const key = keyOf({ plural: 'pods', ...pod });
    if (this.isSuperseded(key, podInfo, fence)) return () => {};
    const { uid, generation, namespace, labels, isTerminating, priority, requests, replicaOwner } = podInfo;
    const affinityRules = this.placed.internRules(podInfo.affinityRules);
    const boundAt = Number.POSITIVE_INFINITY;
    const fields = {
      key,
      uid,
      generation,
      namespace,
      labels,
      isTerminating,
      priority,
      requests,
      affinityRules,
      node,
      replicaOwner,
    };
    const expected: PlacedPod = { startTime: '', boundAt, bindingState: 'bound', ...fields };
    this.assumed.set(key, fence);
    this.placed.set(key, expected);
    return () => {
      if (this.placed.get(key) !== expected) return;
      this.assumed.delete(key);
      this.placed.set(key, undefined);
      this.emitTrigger({ hint: 'offerRefused', node });
    };
  }

  /** Counts a nomination before the view shows it, so that the next preemptor of this host plans around it. */
  assumeNomination(
    pod: { namespace: string; name: string },
    podInfo: PodInfo & { readonly nominated: string },
    victims: PodContext['victims'],
    fence: number,
  ): void {
    const key = keyOf({ plural: 'pods', ...pod });
    if (this.isSuperseded(key, podInfo, fence)) return;
    this.nominations.assume(toNominatedPod(key, podInfo, victims, Number.POSITIVE_INFINITY), fence);
  }

  /** Omits a pod that already counts as placed on the node, because its offer is in flight. */
  nominated(node: string): readonly NominatedPod[] {
    const all = this.nominations.onNode(node);
    return all.length === 0 ? all : all.filter(({ key }) => this.placed.get(key)?.node !== node);
  }

  *allNominated(): Iterable<NominatedPod> {
    for (const pod of this.nominations.all()) if (this.placed.get(pod.key)?.node !== pod.node) yield pod;
  }

  /** True if the view already shows a newer state of the pod than its record at revision `fence`. */
  private isSuperseded(key: string, { uid }: PodInfo, fence: number): boolean {
    const entry = this.view.get(key);
    const isNewest = entry?.record.object.metadata.uid === uid && entry.revision <= fence;
    return !isNewest && this.view.revision >= fence;
  }

  private applyChange(change: Change): void {
    const { key, now, revision } = change;
    if (isChangeOf(change, 'pods')) this.updatePod(key, change.now?.record, revision);
    else if (isChangeOf(change, 'nodes')) this.updateNode(key, change.now?.record.object);
    else if (key.startsWith('services.')) this.services.set(key, now?.record.object);
    else if (STORAGE_KINDS.some((plural) => key.startsWith(`${plural}.`)))
      this.emitTrigger({ hint: 'volumes' });
    else {
      this.placed.clearCounts();
      this.emitTrigger({ hint: 'namespaces' });
    }
  }

  private emitTrigger(trigger: RequeueTrigger): void {
    for (const listener of this.listeners) listener(trigger);
  }

  private updateNomination(key: string, record: ActorRecord<Pod> | undefined, revision: number): void {
    const { victims } = (record?.actor.context ?? {}) as Partial<PodContext>;
    const pod = record && isNominated(record.object) ? podInfoOf(record.object) : undefined;
    const nodes = this.nominations.applyChange(
      key,
      pod && toNominatedPod(key, pod, victims, revision),
      revision,
    );
    for (const node of nodes) this.emitTrigger({ hint: 'room', node });
    if (nodes.length > 0) this.emitTrigger({ hint: 'pods' });
  }

  private updateNode(key: string, node: Node | undefined): void {
    const before = this.candidates.get(key);
    for (const name of before?.images.keys() ?? []) this.countImage(name, -1);
    if (!node) {
      this.candidates.delete(key);
      // Nominations for this node are now void, and there may be one topology domain fewer.
      this.emitTrigger({ hint: 'node', node: idOfKey(key).name });
      return;
    }
    const candidate = Object.assign(toCandidate(node), { used: this.placed.used(node.metadata.name) });
    this.candidates.set(key, candidate);
    for (const name of candidate.images.keys()) this.countImage(name, 1);
    if (!before || !isSameForScheduling(before, candidate))
      this.emitTrigger({ hint: 'node', node: candidate.name });
  }

  private countImage(name: string, delta: number): void {
    const count = (this.images.get(name) ?? 0) + delta;
    if (count > 0) this.images.set(name, count);
    else this.images.delete(name);
  }

  private updatePod(key: string, record: ActorRecord<Pod> | undefined, revision: number): void {
    this.updateNomination(key, record, revision);
    const before = this.placed.get(key);
    const after = record && this.readPlacement(key, record, revision, before);
    // This record predates the offer, so the pod stays assumed.
    if (!after && before && revision <= (this.assumed.get(key) ?? 0)) return;
    this.assumed.delete(key);
    if (!before && !after) return;
    this.placed.set(key, after);
    if (before && freesRoom(before, after)) this.emitTrigger({ hint: 'room', node: before.node });
    // A pod of higher priority may have taken the resources freed for a nominated pod.
    if (after && after.boundAt === revision && this.nominations.onNode(after.node).length > 0)
      this.emitTrigger({ hint: 'room', node: after.node });
    if (!before || !after || !isSameForPodRules(before, after)) this.emitTrigger({ hint: 'pods' });
  }

  private readPlacement(
    key: string,
    { object, actor }: ActorRecord<Pod>,
    revision: number,
    before: PlacedPod | undefined,
  ): PlacedPod | undefined {
    const node = nodeOfActivePod(object);
    if (!node) return undefined;
    const isSame = before?.uid === object.metadata.uid && before?.node === node;
    const boundAt = isSame ? Math.min(before.boundAt, revision) : revision;
    const { value } = actor;
    const bindingState = value === 'bound' || value === 'yielding' ? value : 'verified';
    // Requests change only with a resize, which increases the generation.
    const isFirstSize = isSame && before.generation === 1 && object.metadata.generation === 1;
    const requests = isFirstSize ? before.requests : placedRequestsOf(object);
    return Object.assign(toPlacedPod(key, object, node, this.placed), {
      requests,
      boundAt,
      bindingState,
    } as const);
  }
}

function freesRoom({ node, requests }: PlacedPod, after: PlacedPod | undefined): boolean {
  if (after?.node !== node) return true;
  return after.requests.cpuMillis < requests.cpuMillis || after.requests.memoryBytes < requests.memoryBytes;
}

/** True when the node has not changed in any way that affects which pods fit. */
function isSameForScheduling(before: Candidate, after: Candidate): boolean {
  const { used: _was, images: _had, ...former } = before;
  const { used: _is, images: _has, ...latter } = after;
  return sameJson(former, latter);
}

/** True when the pod has not changed in any way that affects other pods' affinity or spread rules. */
function isSameForPodRules(before: PlacedPod, after: PlacedPod): boolean {
  const { uid, node, isTerminating, bindingState, labels } = before;
  return (
    uid === after.uid &&
    node === after.node &&
    isTerminating === after.isTerminating &&
    bindingState === after.bindingState &&
    sameJson(labels, after.labels)
  );
}

/** A finished or unbound pod uses no resources. */
function nodeOfActivePod({ spec, status }: Pod): string | undefined {
  const nodeName = spec?.nodeName;
  return nodeName && !isTerminalPhase(status?.phase) ? nodeName : undefined;
}

function toPlacedPod(
  key: string,
  pod: Pod,
  node: string,
  placed: PlacedPods,
): Omit<PlacedPod, 'requests' | 'boundAt' | 'bindingState'> {
  const { uid = '', generation, namespace = '', labels = NO_LABELS, deletionTimestamp } = pod.metadata;
  const spec = podSpecOf(pod);
  const { startTime = '' } = pod.status ?? {};
  const affinityRules =
    spec.affinity && placed.internRules(compileAffinityRules(spec, { namespace, labels }));
  return {
    key,
    uid,
    generation,
    namespace,
    labels,
    node,
    startTime,
    replicaOwner: replicaOwnerOf(pod.metadata),
    affinityRules,
    isTerminating: deletionTimestamp !== undefined,
    priority: spec.priority ?? 0,
  };
}
