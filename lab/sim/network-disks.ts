// A simulated CSI driver for the disks of a cloud provider. A disk belongs to a zone, and takes time to attach and
// detach. A claim for several nodes gets a file share, which every node can mount at once.

import type { NodeVolume, Storage, VolumeUse } from '../../actors/node/ports/storage.ts';
import { IGNORE_ATTACHMENTS } from '../../actors/pod/scheduling/volumes.ts';
import { isServiceProvisioner } from '../../actors/volume/provisioners.ts';
import { checkPath } from '../../drivers/files/paths.ts';
import type { Clock } from '../../messaging/ports.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type {
  Expand,
  ExpandAnswer,
  Provision,
  ProvisionAnswer,
  Unprovision,
} from '../../schemas/protocols/volume.ts';
import { ZONE_LABEL } from '../engine/zones.ts';

export const NETWORK_DISK = 'disk.lab.troupe.dev';
/** These depend on the provider, not on Kubernetes. */
const ATTACH_MS = 10_000;
const DETACH_MS = 10_000;

export function networkDiskClass(name: string): KubeObject {
  return { ...NETWORK_DISK_CLASS, metadata: { name } };
}

const NETWORK_DISK_CLASS = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  provisioner: NETWORK_DISK,
  volumeBindingMode: 'WaitForFirstConsumer',
  allowVolumeExpansion: true,
};

/** The driver's own name, and the provisioners of these objects' StorageClasses that Troupe does not have. */
export function networkProvisioners(objects: readonly KubeObject[]): string[] {
  const isForeign = (name: unknown): name is string =>
    typeof name === 'string' &&
    name !== 'kubernetes.io/no-provisioner' &&
    !name.startsWith('troupe.dev/') &&
    !isServiceProvisioner(name);
  const named = objects.map((one) => one?.kind === 'StorageClass' && 'provisioner' in one && one.provisioner);
  return [...new Set([NETWORK_DISK, ...named.filter(isForeign)])];
}

export interface NetworkDisksOptions {
  /** Serves all other volumes, and holds the mounts. */
  readonly local: Storage;
  readonly clock: Clock;
  readonly provisioners: readonly string[];
  /** Also mounts NFS volumes and those of every other CSI driver. */
  readonly mountsAll: boolean;
  readonly zone: string | undefined;
}

const isShared = ({ accessModes }: Pick<NodeVolume, 'accessModes'>): boolean =>
  accessModes.some((mode) => mode.endsWith('Many'));

export class NetworkDisks implements Storage {
  readonly provisioners: readonly string[];
  readonly topology = {};
  readonly topologyKeys: Storage['topologyKeys'];
  readonly #options: NetworkDisksOptions;
  readonly #local: Storage;
  readonly #attached = new Set<string>();

  constructor(options: NetworkDisksOptions) {
    const { local, provisioners, zone } = options;
    this.#options = options;
    this.#local = local;
    this.provisioners = [...local.provisioners, ...provisioners];
    const zonal = zone === undefined ? [] : provisioners.map((name) => [name, [ZONE_LABEL]]);
    this.topologyKeys = { ...local.topologyKeys, ...Object.fromEntries(zonal) };
  }

  readonly follow: Storage['follow'] = (changed) => this.#local.follow(changed);
  readonly readSecretsFrom: Storage['readSecretsFrom'] = (source) => this.#local.readSecretsFrom(source);
  readonly snapshot: Storage['snapshot'] = (request) => this.#local.snapshot(request);
  readonly unsnapshot: Storage['unsnapshot'] = (request) => this.#local.unsnapshot(request);
  readonly checkRepository: Storage['checkRepository'] = async (request) =>
    this.#local.checkRepository?.(request);
  readonly nameFor: Storage['nameFor'] = (volume) => this.#local.nameFor(volume);
  readonly takeFrom: Storage['takeFrom'] = (machines, volume) => this.#local.takeFrom(machines, volume);
  readonly isPublished: Storage['isPublished'] = (path) => this.#local.isPublished(path);
  readonly usedBytes: Storage['usedBytes'] = (volume, path) => this.#local.usedBytes(volume, path);
  readonly unpublish: Storage['unpublish'] = (volume, path) => this.#local.unpublish(volume, path);
  readonly close: Storage['close'] = () => this.#local.close();

  async provision(request: Provision): Promise<ProvisionAnswer> {
    if (!this.#serves(request.provisioner)) return this.#local.provision(request);
    const { zone } = this.#options;
    const csi = {
      driver: NETWORK_DISK,
      volumeHandle: request.name,
      volumeAttributes: { [IGNORE_ATTACHMENTS]: 'true' },
    };
    const topology = zone === undefined || isShared(request) ? [] : [{ [ZONE_LABEL]: zone }];
    return { done: true, capacityBytes: request.sizeBytes, source: { csi }, isOnNode: false, topology };
  }

  async unprovision(request: Unprovision): Promise<void> {
    if (!this.#serves(request.provisioner)) await this.#local.unprovision(request);
  }

  async expand(request: Expand, path?: string): Promise<ExpandAnswer> {
    if (!this.#serves(request.provisioner)) return this.#local.expand(request, path);
    return { done: true, capacityBytes: request.sizeBytes };
  }

  async stage(volume: NodeVolume): Promise<void> {
    const isDisk = this.#isRemote(volume) && volume.source.csi && !volume.isOfPod && !isShared(volume);
    if (isDisk && !this.#attached.has(volume.name)) {
      await this.#options.clock.sleep(ATTACH_MS);
      this.#attached.add(volume.name);
    }
    await this.#local.stage(this.#asLocal(volume));
  }

  publish(volume: NodeVolume, path: string, use: VolumeUse): Promise<void> {
    return this.#local.publish(this.#asLocal(volume), path, use);
  }

  async unstage(volume: NodeVolume): Promise<void> {
    await this.#local.unstage(this.#asLocal(volume));
    if (this.#attached.delete(volume.name)) await this.#options.clock.sleep(DETACH_MS);
  }

  #serves(provisioner: unknown): boolean {
    return this.#options.provisioners.includes(provisioner as string);
  }

  #isRemote({ source }: NodeVolume): boolean {
    return this.#options.mountsAll ? !!(source.csi ?? source.nfs) : this.#serves(source.csi?.driver);
  }

  /** Simulated containers store no data, so each node can mount a directory of its own. */
  #asLocal(volume: NodeVolume): NodeVolume {
    if (!this.#isRemote(volume)) return volume;
    return { ...volume, source: { hostPath: { path: `/network-disks/${checkPath(volume.name)}` } } };
  }
}
