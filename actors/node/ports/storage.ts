// The port to a node's persistent storage. It provisions, stages and publishes volumes, following the CSI steps. The
// adapters `real.ts` and `memory.ts` pass the same conformance spec. It does not deal with API objects:
// `agent/storage/attachments.ts` tracks which pod uses which volume and orders the steps.

import type {
  CheckRepository,
  RemoveSnapshot,
  SnapshotAnswer,
  TakeSnapshot,
} from '../../../schemas/protocols/snapshot.ts';
import type {
  Expand,
  ExpandAnswer,
  Provision,
  ProvisionAnswer,
  Unprovision,
  VolumeSource,
} from '../../../schemas/protocols/volume.ts';
import type { CsiDriverSpec } from '../../../schemas/volume/csi-driver.ts';
import type { CsiNodeDriver } from '../../../schemas/volume/csi-node.ts';
import { LOCAL_PATH } from '../../../schemas/volume/local-path.ts';
import type { References } from './references.ts';

export { LOCAL_PATH };

/** The provisioner of fixed-size image files, with or without a file system. */
export const LOOP = 'troupe.dev/loop';

/** The topology keys of the built-in provisioners, whose volumes are local to the node. */
export const BUILT_IN_TOPOLOGY_KEYS = {
  [LOCAL_PATH]: ['kubernetes.io/hostname'],
  [LOOP]: ['kubernetes.io/hostname'],
} as const;

/** The volume attribute that holds the tokens of a CSIDriver's `tokenRequests`. */
export const TOKENS_ATTRIBUTE = 'csi.storage.k8s.io/serviceAccount.tokens';

/** The fields of a PersistentVolume that a node needs. */
export interface NodeVolume {
  readonly name: string;
  readonly source: VolumeSource;
  /** `NAMESPACE/NAME` of the claim that it is bound to. */
  readonly claim?: string;
  /** Pods get the raw block device instead of a file system. */
  readonly isBlock: boolean;
  readonly mountOptions: readonly string[];
  readonly accessModes: readonly string[];
  /** The size to pass to NodeExpandVolume when the volume is mounted; absent if no expansion was deferred. */
  readonly nodeExpansionBytes?: number;
  /** An inline ephemeral volume of a pod, which has no PersistentVolume. */
  readonly isOfPod?: boolean;
  /** The spec of the volume's CSIDriver, if there is one. */
  readonly driverSettings?: CsiDriverSpec;
  /** The result of the driver's external attacher. */
  readonly publishContext?: Readonly<Record<string, string>>;
}

/** How one pod uses a volume. */
export interface VolumeUse {
  readonly isReadOnly: boolean;
  /** The pod's `fsGroup`, which gets write access to all files. */
  readonly group?: number;
  /** `fsGroupChangePolicy: OnRootMismatch`: change the group only if the volume's root does not have it yet. */
  readonly isGroupKept?: boolean;
  /** CSI volume attributes that depend on the pod. They can contain tokens, and are never stored. */
  readonly attributes?: Readonly<Record<string, string>>;
  /** Calls the CSI driver even if the volume is already published. */
  readonly isRepublished?: boolean;
}

/** The space and inodes of a volume. A value that is unknown is absent. */
export interface VolumeStats {
  readonly capacityBytes?: number;
  readonly availableBytes?: number;
  readonly usedBytes?: number;
  readonly inodes?: number;
  readonly inodesFree?: number;
  readonly inodesUsed?: number;
}

/**
 * Runs `work` while the pods that write to a volume are paused, and resolves to the milliseconds of the pause. After
 * `maxMs` the pods continue, `resumed` is aborted, and the call rejects.
 */
export type PausePods = (maxMs: number, work: (resumed: AbortSignal) => Promise<void>) => Promise<number>;

/**
 * All operations are idempotent. `path` is a path of the `Volumes` port, where containers find the directory or device.
 * Errors: VolumeProblem, with a message for users. Any other error is a failure of the computer.
 */
export interface Storage {
  /** The provisioners that are currently available, in a stable order. */
  readonly provisioners: readonly string[];
  /** The node's topology labels from its CSI drivers, which their volumes use for node affinity. */
  readonly topology: Readonly<Record<string, string>>;
  /**
   * The node labels that constrain each provisioner's volumes. Volumes of other provisioners are accessible everywhere.
   */
  readonly topologyKeys: Readonly<Record<string, readonly string[]>>;
  /** `max_volumes_per_node` of each CSI driver that reports one. */
  readonly volumeLimits?: Readonly<Record<string, number>>;
  /** The registered CSI drivers. Absent on a computer that cannot run any. */
  readonly csiDrivers?: readonly CsiNodeDriver[];
  /** Calls `changed` when one of the properties above changes. Returns a function that unsubscribes. */
  follow(changed: () => void): () => void;
  /** Sets the source of the Secrets that volumes reference for their drivers. Until then, no Secret is found. */
  readSecretsFrom(references: Pick<References, 'get'>): void;
  provision(request: Provision): Promise<ProvisionAnswer>;
  /** Deletes a volume and its data. */
  unprovision(request: Unprovision): Promise<void>;
  /**
   * Expands a volume while pods use it, unless the kernel cannot resize its file system online. `path` is a writable
   * mount of the volume in one of those pods.
   */
  expand(request: Expand, path?: string): Promise<ExpandAnswer>;
  /** Creates a snapshot or returns its status. Without `pausePods`, no pod is paused. */
  snapshot(request: TakeSnapshot, pausePods?: PausePods): Promise<SnapshotAnswer>;
  unsnapshot(request: RemoveSnapshot): Promise<void>;
  /** Resolves to the damage of a restic repository, or to undefined if it has none. */
  checkRepository?(request: CheckRepository): Promise<string | undefined>;
  /** True if the computer lacks this directory of a local-path volume. Default: false. */
  isMissing?(path: string): boolean;
  /** Returns this node's ID in the volume's driver, or undefined if the volume needs no attaching. */
  nameFor(volume: NodeVolume): string | undefined;
  /** True if the volume must be attached through a VolumeAttachment. Default: false. */
  needsAttacher?(volume: NodeVolume): boolean;
  /** Force-detaches the volume from lost nodes, which cannot release it themselves. */
  takeFrom(lostMachines: readonly string[], volume: NodeVolume): Promise<void>;
  /** Prepares the volume on the node, once for all its pods. */
  stage(volume: NodeVolume): Promise<void>;
  /** Makes a staged volume available to a pod. */
  publish(volume: NodeVolume, path: string, use: VolumeUse): Promise<void>;
  /** False if a container would get a directory on the node's disk at this path instead of a volume. */
  isPublished(path: string): Promise<boolean>;
  /** Returns the usage of the volume published at `path`, or undefined if it is unknown, as for a block device. */
  usedBytes(volume: NodeVolume, path: string): Promise<number | undefined>;
  /** Measures the volume published at `path` for metrics. Default: only `usedBytes` is reported. */
  stats?(volume: NodeVolume, path: string): Promise<VolumeStats | undefined>;
  unpublish(volume: NodeVolume, path: string): Promise<void>;
  /** Releases the volume from the node after the last pod. Never deletes its data. */
  unstage(volume: NodeVolume): Promise<void>;
  close(): void;
}

/** Adds what only Troupe's own adapters implement. It is not public. */
export interface InternalStorage extends Storage {
  /** Takes the place of `isMissing` in an adapter whose paths can hang. */
  isMissingAsync?(path: string): Promise<boolean>;
}
