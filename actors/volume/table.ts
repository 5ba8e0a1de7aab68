// A host's cache of volumes, claims, StorageClasses, the pods that use claims and the nodes that run provisioners. The
// view updates it incrementally. It can lag slightly, so a volume's reply to a request is authoritative.
import { hashOf, idOfKey } from '../../messaging/identity.ts';
import type { Node } from '../../schemas/node.ts';
import { readinessIn, taintsIn } from '../../schemas/node-state.ts';
import type { NodeSelector } from '../../schemas/pod/affinity.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { isSelectedBy } from '../../schemas/pod/node-selector.ts';
import { isTerminalPhase } from '../../schemas/pod/phase.ts';
import type { Held } from '../../schemas/protocols/node-holder.ts';
import { PROVISIONERS } from '../../schemas/protocols/volume.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import { defaultOf, type StorageClass } from '../../schemas/volume/storage-class.ts';
import type { ActorRecord } from '../kernel/store/record.ts';
import type { View } from '../kernel/store/view.ts';
import { type Change, isChangeOf } from '../kernel/store/view-entry.ts';
import { sourceKey } from './claim/data-source.ts';
import type { Waits } from './claim/events.ts';
import type { ClaimContext } from './claim/machine.ts';
import { FreeVolumes } from './free.ts';
import { Groups } from './groups.ts';
import { isService } from './makers.ts';
import { type Attachments, lostNodes } from './persistent-volume/attachments.ts';
import { placesOf } from './places.ts';
import { SnapshotTable } from './snapshot/table.ts';
import { claimKey, claimsOf } from './uses.ts';

const STORAGE_PLURALS = [
  'storageclasses',
  'persistentvolumes',
  'persistentvolumeclaims',
  'nodes',
  'pods',
] as const;

export interface KnownClaim {
  readonly key: string;
  readonly object: VolumeClaim;
  readonly state: string;
  /** The stored reason why the claim is pending. */
  readonly waits: Waits | undefined;
  /** The volume that the claim is binding. */
  readonly asks: string | undefined;
  /** The node that is provisioning the claim's volume. */
  readonly maker: string | undefined;
  /** Nodes on which provisioning failed recently. */
  readonly failedOn: readonly string[];
}

export interface KnownVolume {
  readonly object: PersistentVolume;
  readonly state: string;
  readonly attachments: Attachments;
}

/** A pod that uses a claim. */
export interface User {
  readonly key: string;
  readonly uid: string;
  /** The pod's node, once it is bound. */
  readonly node: string | undefined;
  /** The revision at which the view first showed the pod on its node. Infinite for an unbound pod. */
  readonly boundAt: number;
  /** The pod has succeeded or failed. It no longer uses the volume, but still blocks the claim's deletion. */
  readonly isEnded: boolean;
}

export interface KnownNode {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly provisioners: ReadonlySet<string>;
  /**
   * By provisioner: the topology in which volumes provisioned on this node are accessible. No entry means all nodes.
   */
  readonly places: Readonly<Record<string, string>>;
  readonly isReady: boolean;
  /** Time at which the current boot of the current machine registered the Node, in epoch milliseconds. */
  readonly heldAt?: number;
  /** The node has the out-of-service taint, so it no longer writes to any volume. */
  readonly isOut: boolean;
}

const OUT_OF_SERVICE = 'node.kubernetes.io/out-of-service';
const tables = new WeakMap<View, StorageTable>();

/** Returns the table for this view, creating it on first use. */
export function storageTableOf(view: View): StorageTable {
  const table = tables.get(view) ?? new StorageTable(view);
  tables.set(view, table);
  return table;
}

export class StorageTable {
  private readonly claims = new Map<string, KnownClaim>();
  private readonly volumes = new Map<string, KnownVolume>();
  private readonly classes = new Map<string, StorageClass>();
  private readonly nodes = new Map<string, KnownNode>();
  private readonly users = new Map<string, Map<string, User>>();
  /** Claim keys by pod key. */
  private readonly uses = new Map<string, readonly string[]>();
  /** Volumes that are neither bound nor reserved for a claim. */
  private readonly free = new FreeVolumes();
  /** Names of volumes that are still attached to deleted or replaced Nodes. */
  private readonly lost = new Set<string>();
  /** Names of volumes, grouped by the key of the claim that they refer to. */
  private readonly held = new Groups();
  /** Keys of pending claims, grouped by class. */
  private readonly waiting = new Groups();
  /** Keys of all claims, grouped by the volume that they name. */
  private readonly naming = new Groups();
  /** Keys of pending claims, grouped by the snapshot or claim that is their data source. */
  private readonly sourced = new Groups();
  readonly snapshots: SnapshotTable;

  constructor(view: View) {
    this.snapshots = new SnapshotTable(view);
    view.onEach(STORAGE_PLURALS, (change) => this.take(change));
  }

  claim(key: string): KnownClaim | undefined {
    return this.claims.get(key);
  }

  volume(name: string): KnownVolume | undefined {
    return this.volumes.get(name);
  }

  storageClass(name: string | undefined): StorageClass | undefined {
    return this.classes.get(name ?? '');
  }

  node(name: string): KnownNode | undefined {
    return this.nodes.get(name);
  }

  defaultClass(): StorageClass | undefined {
    return defaultOf(this.classes.values());
  }

  /** Returns the pods that use a claim, in the order in which they were bound to nodes. */
  usersOf(claim: string): User[] {
    const byTurn = (left: User, right: User) =>
      left.boundAt === right.boundAt ? (left.key < right.key ? -1 : 1) : left.boundAt - right.boundAt;
    return [...(this.users.get(claim)?.values() ?? [])].sort(byTurn);
  }

  /** Keys of the claims that pods refer to. */
  usedClaims(): Iterable<string> {
    return this.users.keys();
  }

  claimsOfPod(pod: string): readonly string[] {
    return this.uses.get(pod) ?? [];
  }

  /** Returns the available volumes of the class with at least this capacity, best match first. */
  freeOf(storageClass: string, size: bigint): Iterable<PersistentVolume> {
    return this.free.of(storageClass, size);
  }

  /** Returns the volumes whose `claimRef` names the claim, whether bound or pre-bound. */
  heldFor(claim: string): PersistentVolume[] {
    return [...this.held.of(claim)].map((name) => this.volumes.get(name)!.object);
  }

  waitingIn(storageClass: string): Iterable<string> {
    return this.waiting.of(storageClass);
  }

  allWaiting(): Iterable<string> {
    return this.waiting.all();
  }

  /** Returns the claims whose `volumeName` is this volume, whether bound, lost or pending. */
  namingVolume(name: string): Iterable<string> {
    return this.naming.of(name);
  }

  /** Returns the pending claims whose data source is this snapshot or claim. */
  sourcedBy(key: string): Iterable<string> {
    return this.sourced.of(key);
  }

  isSource(key: string): boolean {
    return this.sourced.of(key).size > 0;
  }

  /** True while a bound pod uses the claim, or a driver is cloning it or taking a snapshot of it. */
  isUsed(claim: string): boolean {
    const isCopied = [...this.sourced.of(claim)].some((key) => this.claims.get(key)?.maker !== undefined);
    const hasPod = this.usersOf(claim).some(({ node }) => node !== undefined);
    return hasPod || isCopied || this.snapshots.isBeingTaken(claim);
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
  makerFor(
    provisioner: string,
    lot: string,
    selector?: NodeSelector,
    isAllowed: (node: KnownNode) => boolean = () => true,
  ): string | undefined {
    if (isService(provisioner)) return provisioner;
    const able = [...this.nodes.values()].filter(
      (node) =>
        node.isReady &&
        node.provisioners.has(provisioner) &&
        (!selector || isSelectedBy(selector, node)) &&
        isAllowed(node),
    );
    const turn = ({ name }: KnownNode) => hashOf(`${lot}/${name}`);
    return able.sort((left, right) => turn(left) - turn(right))[0]?.name;
  }

  private take(change: Change): void {
    const { key, now, revision } = change;
    const { plural, name } = idOfKey(key);
    const record = now?.record;
    if (plural === 'persistentvolumeclaims') this.takeClaim(key, record);
    else if (plural === 'persistentvolumes') this.takeVolume(name, record);
    else if (isChangeOf(change, 'pods')) this.takePod(key, change.now?.record.object, revision);
    else if (plural === 'nodes') {
      if (record) this.nodes.set(name, nodeOf(record));
      else this.nodes.delete(name);
    } else if (record) this.classes.set(name, record.object as StorageClass);
    else this.classes.delete(name);
  }

  private takeClaim(key: string, record: ActorRecord<VolumeClaim> | undefined): void {
    if (!record) this.claims.delete(key);
    else {
      const { value, context } = record.actor;
      const { waits, asks, order, failedOn = [] } = context as Partial<ClaimContext>;
      const object = record.object;
      this.claims.set(key, { key, object, state: String(value), waits, asks, maker: order?.node, failedOn });
    }
    const { storageClassName, volumeName } = record?.object.spec ?? {};
    const isWaiting = record?.actor.value === 'pending';
    this.waiting.put(key, isWaiting ? (storageClassName ?? NO_CLASS) : undefined);
    this.naming.put(key, volumeName);
    const isSourced = record?.object.status?.phase === 'Pending';
    this.sourced.put(key, isSourced ? sourceKey(record.object) : undefined);
  }

  private takeVolume(name: string, record: ActorRecord<PersistentVolume> | undefined): void {
    if (!record) this.volumes.delete(name);
    else {
      const { value, context } = record.actor;
      const attachments = (context.attachments ?? {}) as Attachments;
      this.volumes.set(name, {
        object: record.object,
        state: String(value),
        attachments,
      });
    }
    if (lostNodes(this.volumes.get(name)?.attachments ?? {}).length > 0) this.lost.add(name);
    else this.lost.delete(name);
    const { claimRef } = record?.object.spec ?? {};
    // A quarantined volume does not reply to bind requests.
    const isFree = record?.actor.value === 'available' && !record.actor.quarantine && !claimRef?.name;
    this.free.put(name, isFree ? record.object : undefined);
    this.held.put(name, claimRef?.name ? claimKey(claimRef.namespace, claimRef.name) : undefined);
  }

  private takePod(key: string, pod: Pod | undefined, revision: number): void {
    let before: User | undefined;
    for (const claim of this.uses.get(key) ?? []) {
      const users = this.users.get(claim);
      before = users?.get(key);
      users?.delete(key);
      if (users?.size === 0) this.users.delete(claim);
    }
    this.uses.delete(key);
    const claims = pod ? claimsOf(pod).map(({ claim }) => claimKey(pod.metadata.namespace, claim)) : [];
    if (!pod || claims.length === 0) return;
    const { uid = '' } = pod.metadata;
    const node = pod.spec!.nodeName || undefined;
    const isSame = before?.uid === uid && before.node === node;
    const boundAt = node === undefined ? Number.POSITIVE_INFINITY : isSame ? before!.boundAt : revision;
    const user = { key, uid, node, boundAt, isEnded: isTerminalPhase(pod.status?.phase) };
    this.uses.set(key, claims);
    for (const claim of claims) this.users.set(claim, (this.users.get(claim) ?? new Map()).set(key, user));
  }
}

/** The group of claims without a `storageClassName`. It is not a valid class name. */
export const NO_CLASS = ' ';

export function nodeOf({ object: node, actor }: ActorRecord<Node>): KnownNode {
  const { heldAt } = actor.context as Held;
  const { name, labels = {}, annotations = {} } = node.metadata;
  const { conditions = [] } = node.status ?? {};
  return {
    name,
    labels,
    ...(heldAt !== undefined && { heldAt }),
    places: placesOf(node),
    provisioners: new Set((annotations[PROVISIONERS] ?? '').split(',').filter(Boolean)),
    isReady: readinessIn(conditions) === 'True',
    isOut: taintsIn(node).some(({ key }) => key === OUT_OF_SERVICE),
  };
}
