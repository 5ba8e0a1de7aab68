// A test cluster for volume specs: a host, nodes that provision volumes, and shorthands for API requests.
import type { KubeObject } from '../../schemas/object.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import type { FakeAgent } from './fake-agent.ts';
import { PROVISIONER } from './fake-storage.ts';
import { HeartbeatWorld } from './heartbeat-world.ts';
import { podNamed } from './kernel-world.ts';
import { STORAGE_KINDS } from './kind-sets.ts';

export class StorageWorld extends HeartbeatWorld {
  protected override builtInKinds = STORAGE_KINDS;

  /** Adds a node that advertises these provisioners. */
  async storageNode(name: string, provisioners = PROVISIONER): Promise<FakeAgent> {
    const agent = await this.agent(name);
    this.agents.set(name, agent);
    const annotations = { 'troupe.dev/provisioners': provisioners };
    const labels = { 'kubernetes.io/hostname': name };
    await this.clock.until(this.api.patch('nodes', name, { metadata: { annotations, labels } }));
    return agent;
  }

  /** Creates the object and waits for reconciliation to finish. */
  async create(object: KubeObject): Promise<KubeObject> {
    const created = await this.clock.until(this.api.create(object));
    await this.clock.advance(100);
    return created;
  }

  async patch(plural: string, name: string, patch: object): Promise<KubeObject> {
    const changed = await this.clock.until(this.api.patch(plural, name, patch));
    await this.clock.advance(100);
    return changed;
  }

  async remove(plural: string, name: string): Promise<void> {
    await this.clock.until(this.api.delete(plural, name));
    await this.clock.advance(100);
  }

  /** Returns undefined if the object does not exist. */
  async read(plural: string, name: string): Promise<any> {
    const { items } = await this.clock.until(
      this.api.list(plural, { fieldSelector: `metadata.name=${name}` }),
    );
    return items[0];
  }

  claim(name: string): Promise<VolumeClaim> {
    return this.read('persistentvolumeclaims', name);
  }

  volume(name: string): Promise<PersistentVolume> {
    return this.read('persistentvolumes', name);
  }

  /** Returns the claim's phase and volume, such as `Bound pv-1` or `Pending `. */
  async stateOf(claim: string): Promise<string> {
    const { spec, status } = await this.claim(claim);
    return `${status?.phase} ${spec?.volumeName ?? ''}`;
  }

  /** Returns the object's Events as `reason: message`. */
  async eventsOf(name: string): Promise<string[]> {
    await this.clock.advance(100);
    const { items } = await this.clock.until(
      this.api.list('events', { fieldSelector: `involvedObject.name=${name}` }),
    );
    return items.map(({ reason, message }) => `${reason}: ${message}`);
  }
}

export function volume(name: string, size: string, spec: object = {}): KubeObject {
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name, labels: { name } },
    spec: {
      capacity: { storage: size },
      accessModes: ['ReadWriteOnce'],
      hostPath: { path: `/data/${name}` },
      ...spec,
    },
  };
}

export function claim(name: string, size: string, spec: object = {}): KubeObject {
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: size } }, ...spec },
  };
}

export function storageClass(name: string, more: object = {}, isDefault = false): KubeObject {
  const annotations = { 'storageclass.kubernetes.io/is-default-class': String(isDefault) };
  return {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata: { name, annotations },
    provisioner: PROVISIONER,
    ...more,
  };
}

export function snapshotClass(name: string, more: object = {}, isDefault = false): KubeObject {
  const annotations = { 'snapshot.storage.kubernetes.io/is-default-class': String(isDefault) };
  return {
    apiVersion: 'snapshot.storage.k8s.io/v1',
    kind: 'VolumeSnapshotClass',
    metadata: { name, annotations },
    deletionPolicy: 'Delete',
    ...more,
  };
}

/** A VolumeSnapshot of this claim. `spec` can override the source. */
export function snapshot(name: string, claimName: string, spec: object = {}): KubeObject {
  return {
    apiVersion: 'snapshot.storage.k8s.io/v1',
    kind: 'VolumeSnapshot',
    metadata: { name },
    spec: { source: { persistentVolumeClaimName: claimName }, ...spec },
  };
}

/** A pre-provisioned VolumeSnapshotContent for the VolumeSnapshot with this name. */
export function snapshotContent(name: string, snapshotName: string, spec: object = {}): KubeObject {
  return {
    apiVersion: 'snapshot.storage.k8s.io/v1',
    kind: 'VolumeSnapshotContent',
    metadata: { name },
    spec: {
      deletionPolicy: 'Delete',
      driver: 'csi.example.com',
      source: { snapshotHandle: 'brought' },
      volumeSnapshotRef: { name: snapshotName, namespace: 'default' },
      ...spec,
    },
  };
}

export function podUsing(name: string, claims: readonly string[], spec: object = {}): KubeObject {
  const volumes = claims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } }));
  return podNamed(name, { volumes, ...spec });
}
