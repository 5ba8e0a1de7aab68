// A host's cache of volumes, claims, StorageClasses, the pods that use claims and the nodes that run provisioners. The
// view updates it incrementally. It can lag slightly, so a volume's reply to a request is authoritative.
import { hashOf, idOfKey } from '../../messaging/identity.ts';
import type { Node } from '../../schemas/node.ts';
import { hasOutOfServiceTaint, readinessIn } from '../../schemas/node-state.ts';
import type { NodeSelector } from '../../schemas/pod/affinity.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { matchesNodeSelector } from '../../schemas/pod/node-selector.ts';
import { isTerminalPhase } from '../../schemas/pod/phase.ts';
import type { NodeNameGrant } from '../../schemas/protocols/node-holder.ts';
import { PROVISIONERS } from '../../schemas/protocols/volume.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import { defaultStorageClassOf, type StorageClass } from '../../schemas/volume/storage-class.ts';
import { type ActorRecord, type Change, isChangeOf, type View } from '../runtime/index.ts';
import { dataSourceKey } from './claim/data-source-key.ts';
import type { PendingReason } from './claim/events.ts';
import type { ClaimContext } from './claim/setup-machine.ts';
import { CsiTable } from './csi-table.ts';
import { FreeVolumes } from './free-volumes.ts';
import { GroupIndex } from './group-index.ts';
import { type Attachments, lostNodes } from './persistent-volume/attachments.ts';
import type { AttacherStates } from './persistent-volume/events.ts';
import { claimKey, podClaimsOf } from './pod-claims.ts';
import { isServiceProvisioner } from './provisioners.ts';
import { SnapshotTable } from './snapshot/table.ts';
import { provisionerTopologies } from './topology.ts';

const STORAGE_PLURALS = [
  'storageclasses',
  'persistentvolumes',
  'persistentvolumeclaims',
  'nodes',
  'pods',
] as const;

export interface CachedClaim {
  readonly key: string;
  readonly object: VolumeClaim;
  readonly state: string;
  /** The stored reason why the claim is pending. */
  readonly pendingReason: PendingReason | undefined;
  /** Defined while a file system resize is pending. */
  readonly resizePods?: string;
  /** The volume that the claim is binding. */
  readonly bindingVolume: string | undefined;
  /** The node that is provisioning the claim's volume. */
  readonly provisioningNode: string | undefined;
  /** Nodes on which provisioning failed recently. */
  readonly failedOn: readonly string[];
}

export interface CachedVolume {
  readonly object: PersistentVolume;
  readonly state: string;
  readonly attachments: Attachments;
  readonly attacherStates?: AttacherStates;
}

/** A pod that uses a claim. */
export interface ClaimConsumer {
  readonly key: string;
  readonly uid: string;
  /** The pod's node, once it is bound. */
  readonly node: string | undefined;
  /** The revision at which the view first showed the pod on its node. Infinite for an unbound pod. */
  readonly boundAt: number;
  /** The pod has succeeded or failed. It no longer uses the volume, but still blocks the claim's deletion. */
  readonly isEnded: boolean;
}

export interface StorageNode {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly provisioners: ReadonlySet<string>;
  /**
   * By provisioner: the topology in which volumes provisioned on this node are accessible. No entry means all nodes.
   */
  readonly topologies: Readonly<Record<string, string>>;
  readonly isReady: boolean;
  /** Time at which the current boot of the current computer registered the Node, in epoch milliseconds. */
  readonly registeredAt?: number;
  /** The node has the out-of-service taint, so it no longer writes to any volume. */
  readonly isOutOfService: boolean;
}

const tables = new WeakMap<View, StorageTable>();

/** Returns the table for this view, creating it on first use. */
export function storageTableOf(view: View): StorageTable {
  const table = tables.get(view) ?? new StorageTable(view);
  tables.set(view, table);
  return table;
}

export class StorageTable {
  private readonly claims = new Map<string, CachedClaim>();
  private readonly volumes = new Map<string, CachedVolume>();
  private readonly classes = new Map<string, StorageClass>();
  private readonly nodes = new Map<string, StorageNode>();
  private readonly users = new Map<string, Map<string, ClaimConsumer>>();
  /** Claim keys by pod key. */
  private readonly claimsByPod = new Map<string, readonly string[]>();
  /** Volumes that are neither bound nor reserved for a claim. */
  private readonly free = new FreeVolumes();
  /** Names of volumes that are still attached to deleted or replaced Nodes. */
  private readonly lost = new Set<string>();
  /** Names of volumes, grouped by the key of the claim that they refer to. */
  private readonly volumesByClaim = new GroupIndex();
  /** Keys of pending claims, grouped by class. */
  private readonly pendingByClass = new GroupIndex();
  /** Keys of all claims, grouped by the volume that they name. */
  private readonly claimsByVolume = new GroupIndex();
  /** Keys of pending claims, grouped by the snapshot or claim that is their data source. */
  private readonly claimsBySource = new GroupIndex();
  readonly snapshots: SnapshotTable;
  readonly csi: CsiTable;

  constructor(view: View) {
    this.snapshots = new SnapshotTable(view);
    this.csi = new CsiTable(view);
    view.onEach(STORAGE_PLURALS, (change) => this.applyChange(change));
  }

  claim(key: string): CachedClaim | undefined {
    return this.claims.get(key);
  }

  volume(name: string): CachedVolume | undefined {
    return this.volumes.get(name);
  }

  storageClass(name: string | undefined): StorageClass | undefined {
    return this.classes.get(name ?? '');
  }

  node(name: string): StorageNode | undefined {
    return this.nodes.get(name);
  }

  allNodes(): Iterable<StorageNode> {
    return this.nodes.values();
  }

  defaultClass(): StorageClass | undefined {
    return defaultStorageClassOf(this.classes.values());
  }

  /** Returns the pods that use a claim, in the order in which they were bound to nodes. */
  usersOf(claim: string): ClaimConsumer[] {
    const byBindingOrder = (left: ClaimConsumer, right: ClaimConsumer) =>
      left.boundAt === right.boundAt ? (left.key < right.key ? -1 : 1) : left.boundAt - right.boundAt;
    return [...(this.users.get(claim)?.values() ?? [])].sort(byBindingOrder);
  }

  /** Keys of the claims that pods refer to. */
  usedClaims(): Iterable<string> {
    return this.users.keys();
  }

  claimsOfPod(pod: string): readonly string[] {
    return this.claimsByPod.get(pod) ?? [];
  }

  /** Returns the available volumes of the class with at least this capacity, best match first. */
  availableVolumes(storageClass: string, size: bigint): Iterable<PersistentVolume> {
    return this.free.atLeast(storageClass, size);
  }

  /** Returns the volumes whose `claimRef` names the claim, whether bound or pre-bound. */
  volumesOfClaim(claim: string): PersistentVolume[] {
    return [...this.volumesByClaim.of(claim)].map((name) => this.volumes.get(name)!.object);
  }

  pendingClaimsIn(storageClass: string): Iterable<string> {
    return this.pendingByClass.of(storageClass);
  }

  allPendingClaims(): Iterable<string> {
    return this.pendingByClass.all();
  }

  /** Returns the claims whose `volumeName` is this volume, whether bound, lost or pending. */
  claimsNamingVolume(name: string): Iterable<string> {
    return this.claimsByVolume.of(name);
  }

  /** Returns the pending claims whose data source is this snapshot or claim. */
  claimsWithSource(key: string): Iterable<string> {
    return this.claimsBySource.of(key);
  }

  isSource(key: string): boolean {
    return this.claimsBySource.of(key).size > 0;
  }

  /** True while a bound pod uses the claim, or a driver is cloning it or taking a snapshot of it. */
  isUsed(claim: string): boolean {
    const isCopied = [...this.claimsBySource.of(claim)].some(
      (key) => this.claims.get(key)?.provisioningNode !== undefined,
    );
    const hasPod = this.usersOf(claim).some(({ node }) => node !== undefined);
    return hasPod || isCopied || this.snapshots.isBeingSnapshotted(claim);
  }

  /** Yields the names of the volumes that are attached to this node. */
  *attachedTo(node: string): Iterable<string> {
    for (const [name, { attachments }] of this.volumes) {
      if (Object.values(attachments).some((one) => one.node === node)) yield name;
    }
  }

  lostVolumes(): Iterable<string> {
    return this.lost;
  }

  /**
   * Returns the target of requests for a provisioner: the provisioner itself if it is a NATS service, or else a ready
   * node that runs it and can access the volume. The same `seed` selects the same node.
   */
  selectProvisioner(
    provisioner: string,
    seed: string,
    selector?: NodeSelector,
    isAllowed: (node: StorageNode) => boolean = () => true,
  ): string | undefined {
    if (isServiceProvisioner(provisioner)) return provisioner;
    const eligible = [...this.nodes.values()].filter(
      (node) =>
        node.isReady &&
        node.provisioners.has(provisioner) &&
        (!selector || matchesNodeSelector(selector, node)) &&
        isAllowed(node),
    );
    const rank = ({ name }: StorageNode) => hashOf(`${seed}/${name}`);
    return eligible.sort((left, right) => rank(left) - rank(right))[0]?.name;
  }

  private applyChange(change: Change): void {
    const { key, now, revision } = change;
    const { plural, name } = idOfKey(key);
    if (plural === 'persistentvolumeclaims') this.updateClaim(key, now?.record);
    else if (plural === 'persistentvolumes') this.updateVolume(name, now?.record);
    else if (isChangeOf(change, 'pods')) this.updatePod(key, change.now?.record.object, revision);
    else if (isChangeOf(change, 'nodes')) this.updateNode(name, change.now?.record);
    else if (isChangeOf(change, 'storageclasses') && change.now)
      this.classes.set(name, change.now.record.object);
    else this.classes.delete(name);
  }

  private updateNode(name: string, record: ActorRecord<Node> | undefined): void {
    if (record) this.nodes.set(name, toStorageNode(record));
    else this.nodes.delete(name);
  }

  private updateClaim(key: string, record: ActorRecord<VolumeClaim> | undefined): void {
    if (!record) this.claims.delete(key);
    else {
      const { value, context } = record.actor;
      const {
        pendingReason,
        selectedVolume,
        provisionPlan,
        failedOn = [],
      } = context as Partial<ClaimContext>;
      const object = record.object;
      this.claims.set(key, {
        key,
        object,
        state: String(value),
        pendingReason,
        resizePods: context.resizePendingSince === undefined ? undefined : String(context.resizePods ?? ''),
        bindingVolume: selectedVolume,
        provisioningNode: provisionPlan?.node,
        failedOn,
      });
    }
    const { storageClassName, volumeName } = record?.object.spec ?? {};
    const isWaiting = record?.actor.value === 'pending';
    this.pendingByClass.put(key, isWaiting ? (storageClassName ?? NO_CLASS) : undefined);
    this.claimsByVolume.put(key, volumeName);
    const isPending = record?.object.status?.phase === 'Pending';
    this.claimsBySource.put(key, isPending ? dataSourceKey(record.object) : undefined);
  }

  private updateVolume(name: string, record: ActorRecord<PersistentVolume> | undefined): void {
    if (!record) this.volumes.delete(name);
    else {
      const { value, context } = record.actor;
      const attachments = (context.attachments ?? {}) as Attachments;
      this.volumes.set(name, {
        object: record.object,
        state: String(value),
        attachments,
        attacherStates: context.attacherStates as AttacherStates | undefined,
      });
    }
    if (lostNodes(this.volumes.get(name)?.attachments ?? {}).length > 0) this.lost.add(name);
    else this.lost.delete(name);
    const { claimRef } = record?.object.spec ?? {};
    // A quarantined volume does not reply to bind requests.
    const isFree = record?.actor.value === 'available' && !record.actor.quarantine && !claimRef?.name;
    this.free.put(name, isFree ? record.object : undefined);
    this.volumesByClaim.put(name, claimRef?.name ? claimKey(claimRef.namespace, claimRef.name) : undefined);
  }

  private updatePod(key: string, pod: Pod | undefined, revision: number): void {
    let before: ClaimConsumer | undefined;
    for (const claim of this.claimsByPod.get(key) ?? []) {
      const users = this.users.get(claim);
      before = users?.get(key);
      users?.delete(key);
      if (users?.size === 0) this.users.delete(claim);
    }
    this.claimsByPod.delete(key);
    const claims = pod ? podClaimsOf(pod).map(({ claim }) => claimKey(pod.metadata.namespace, claim)) : [];
    if (!pod || claims.length === 0) return;
    const { uid = '' } = pod.metadata;
    const node = pod.spec!.nodeName || undefined;
    const isSame = before?.uid === uid && before.node === node;
    const boundAt = node === undefined ? Number.POSITIVE_INFINITY : isSame ? before!.boundAt : revision;
    const user = { key, uid, node, boundAt, isEnded: isTerminalPhase(pod.status?.phase) };
    this.claimsByPod.set(key, claims);
    for (const claim of claims) this.users.set(claim, (this.users.get(claim) ?? new Map()).set(key, user));
  }
}

/** The group of claims without a `storageClassName`. It is not a valid class name. */
export const NO_CLASS = ' ';

export function toStorageNode({ object: node, actor }: ActorRecord<Node>): StorageNode {
  const { grantedAt: registeredAt }: NodeNameGrant = actor.context;
  const { name, labels = {}, annotations = {} } = node.metadata;
  const { conditions = [] } = node.status ?? {};
  return {
    name,
    labels,
    ...(registeredAt !== undefined && { registeredAt }),
    topologies: provisionerTopologies(node),
    provisioners: new Set((annotations[PROVISIONERS] ?? '').split(',').filter(Boolean)),
    isReady: readinessIn(conditions) === 'True',
    isOutOfService: hasOutOfServiceTaint(node),
  };
}
