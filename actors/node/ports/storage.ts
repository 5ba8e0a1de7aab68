// The port to a machine's persistent storage: makes volumes, brings them onto the machine and gives them to pods, in
// the steps that CSI has for it. Real side: `real.ts`; twin: `memory.ts`; one conformance spec holds for both. It
// knows nothing of objects and pods; who has what, and in which order things happen, is for `attachments.ts` to know.

import type { RemoveSnapshot, SnapshotAnswer, TakeSnapshot } from '../../../schemas/protocols/snapshot.ts';
import type {
  Expand,
  ExpandAnswer,
  Provision,
  ProvisionAnswer,
  Unprovision,
  VolumeSource,
} from '../../../schemas/protocols/volume.ts';
import type { References } from './references.ts';

/** Makes directories of the machine's disk. */
export const LOCAL_PATH = 'troupe.dev/local-path';
/** Makes images with a file system, or none, that hold what was asked for and no more. */
export const LOOP = 'troupe.dev/loop';

/** Both make them on the machine's own disk. */
export const ON_THIS_NODE = {
  [LOCAL_PATH]: ['kubernetes.io/hostname'],
  [LOOP]: ['kubernetes.io/hostname'],
} as const;

/** What a machine has to know of a PersistentVolume. */
export interface MachineVolume {
  readonly name: string;
  readonly source: VolumeSource;
  /** Pods get the device itself, not the files on it. */
  readonly isBlock: boolean;
  readonly mountOptions: readonly string[];
  readonly accessModes: readonly string[];
  /** The size to pass to NodeExpandVolume when the volume is mounted; absent if no expansion was deferred. */
  readonly nodeExpansionBytes?: number;
  /** The pod's own, without a PersistentVolume that could be asked for it. */
  readonly isOfPod?: boolean;
}

/** How one pod uses a volume. */
export interface VolumeUse {
  readonly isReadOnly: boolean;
  /** The group that the pod's processes have in common: it may write to all there is. */
  readonly group?: number;
  /** Only when the volume's root does not have that group yet. */
  readonly isGroupKept?: boolean;
}

/**
 * Everything may be repeated: what is done already is done. `path` is one of the `Volumes` port, where containers find
 * the directory or device. Errors: VolumeProblem, in words for users; anything else is the machine's own trouble.
 */
export interface Storage {
  /** The provisioners that can be asked now, in order. */
  readonly provisioners: readonly string[];
  /** Where the machine is, in the words of its CSI drivers: labels, by which their volumes ask for nodes. */
  readonly topology: Readonly<Record<string, string>>;
  /** Which of the node's labels say where a provisioner's volumes can be used; one that is not here: everywhere. */
  readonly topologyKeys: Readonly<Record<string, readonly string[]>>;
  /** `max_volumes_per_node` of each CSI driver that reports one. */
  readonly volumeLimits?: Readonly<Record<string, number>>;
  /** Calls when one of these has changed, until the returned function is called. */
  follow(changed: () => void): () => void;
  /** Where the Secrets are read that volumes refer to for their drivers; before that there are none. */
  readSecretsFrom(references: Pick<References, 'get'>): void;
  provision(order: Provision): Promise<ProvisionAnswer>;
  /** Removes a volume with what it holds. */
  unprovision(order: Unprovision): Promise<void>;
  /**
   * Larger at once, under its pods, unless the kernel does not let its files grow in use. `path`: where one of them may
   * write to it.
   */
  expand(order: Expand, path?: string): Promise<ExpandAnswer>;
  /** Takes a snapshot, or says how one is. Only CSI drivers have them. */
  snapshot(order: TakeSnapshot): Promise<SnapshotAnswer>;
  unsnapshot(order: RemoveSnapshot): Promise<void>;
  /** What the volume's driver calls this machine; undefined when nobody has to attach it. */
  nameFor(volume: MachineVolume): string | undefined;
  /** Has the driver take the volume from machines that are lost and cannot give it back. */
  takeFrom(lostMachines: readonly string[], volume: MachineVolume): Promise<void>;
  /** Brings the volume onto the machine, once for all its pods. */
  stage(volume: MachineVolume): Promise<void>;
  /** Gives a volume that is staged to a pod. */
  publish(volume: MachineVolume, path: string, use: VolumeUse): Promise<void>;
  /** False if a container would get a directory on the node's disk at this path instead of a volume. */
  isPublished(path: string): Promise<boolean>;
  /** How much a volume holds that is published there; undefined when nobody can say, as of a device. */
  usedBytes(volume: MachineVolume, path: string): Promise<number | undefined>;
  unpublish(volume: MachineVolume, path: string): Promise<void>;
  /** Takes it off the machine; nobody has it any more. Never what it holds. */
  unstage(volume: MachineVolume): Promise<void>;
  close(): void;
}
