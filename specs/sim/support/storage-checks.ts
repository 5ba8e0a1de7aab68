// Invariants of volumes: a volume is bound to one claim, a ReadWriteOncePod volume is used by one pod, a claim gets one
// volume, and a retained volume is never deleted. They check the stored records and what the machines provision, delete
// and run.

import type { ActorRecord } from '../../../actors/runtime/index.ts';
import type { VolumeContext } from '../../../actors/volume/persistent-volume/machine.ts';
import { claimKey, podClaimsOf } from '../../../actors/volume/pod-claims.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import type { VolumeSpec } from '../../../schemas/volume/persistent-volume.ts';
import type { Committed } from './invariants.ts';
import type { CheckedNode } from './nodes.ts';

type Check = (holds: boolean, invariant: string, expected: unknown, actual: unknown) => void;

const CLAIMS = 'persistentvolumeclaims.';
const VOLUMES = 'persistentvolumes.';
/** The states in which a claim or volume has settled. */
const SETTLED_STATES = new Set(['pending', 'bound', 'lost', 'available', 'released']);

export class StorageChecks {
  private readonly newest: ReadonlyMap<string, Committed>;
  private readonly nodes: readonly CheckedNode[];
  private readonly check: Check;
  /** The machine that provisioned each volume. */
  private readonly provisionedOn = new Map<string, string>();
  /** The reclaim policy of each volume in its last record. */
  private readonly policies = new Map<string, string | undefined>();
  /** The ReadWriteOncePod volumes of each pod, by pod uid. */
  private readonly exclusiveVolumes = new Map<string, readonly string[]>();

  constructor(newest: ReadonlyMap<string, Committed>, nodes: readonly CheckedNode[], check: Check) {
    this.newest = newest;
    this.nodes = nodes;
    this.check = check;
  }

  /** Called when a record is stored. */
  onStored(key: string, record: ActorRecord, before: ActorRecord | undefined): void {
    if (key.startsWith(CLAIMS)) this.checkClaim(key, record.object);
    if (key.startsWith(VOLUMES)) this.checkVolume(key, record, before);
  }

  private checkClaim(key: string, object: VolumeClaim): void {
    if (!isBound(object)) return;
    const { volumeName } = object.spec!;
    for (const [other, { record }] of this.newest) {
      if (other === key || !other.startsWith(CLAIMS) || !isBound(record?.object)) continue;
      const isShared = (record!.object as VolumeClaim).spec?.volumeName === volumeName;
      this.check(!isShared, 'a volume is bound to one claim', `${volumeName} of ${other}`, key);
    }
  }

  /** The uid in the `claimRef` of this claim's volume. */
  private ownerOf({ spec }: VolumeClaim): string | undefined {
    const volume = this.newest.get(`${VOLUMES}_.${spec?.volumeName}`)?.record?.object;
    return (volume?.spec as VolumeSpec | undefined)?.claimRef?.uid;
  }

  private checkVolume(key: string, { object, actor }: ActorRecord, before: ActorRecord | undefined): void {
    const spec = (object.spec ?? {}) as VolumeSpec;
    const formerSpec = (before?.object.spec ?? {}) as VolumeSpec;
    const [former, now] = [formerSpec.claimRef?.uid, spec.claimRef?.uid];
    const isKept = !former || !now || former === now;
    this.check(isKept, 'a volume is bound to one claim', `${former} of ${key}`, now);
    this.policies.set(object.metadata.name, spec.persistentVolumeReclaimPolicy);
    const { attachments } = actor.context as unknown as VolumeContext;
    const pods = Object.keys(attachments);
    const isExclusive = !spec.accessModes?.includes('ReadWriteOncePod') || pods.length <= 1;
    this.check(isExclusive, 'a ReadWriteOncePod volume is used by one pod', key, pods.join());
  }

  /** Called when a machine accepts a request to provision the volume. */
  provisioned(machine: string, name: string): void {
    const provisioner = this.provisionedOn.get(name) ?? machine;
    this.check(
      provisioner === machine,
      'a volume is provisioned only once per claim',
      `${name} on ${provisioner}`,
      machine,
    );
    this.provisionedOn.set(name, provisioner);
  }

  /** Called when a machine has deleted the volume and its data. */
  unprovisioned(machine: string, name: string): void {
    const record = this.newest.get(`${VOLUMES}_.${name}`)?.record;
    const policy = this.policies.get(name);
    this.check(policy === 'Delete', 'a retained volume is never deleted', `${name} on ${machine}`, policy);
    const state = record?.actor.value ?? 'removing';
    this.check(state === 'removing', 'a volume that is in use is never removed', name, state);
    this.provisionedOn.delete(name);
  }

  /** Called when a container of this pod has started. */
  started(uid: string): void {
    if (!this.exclusiveVolumes.has(uid)) this.exclusiveVolumes.set(uid, this.exclusiveVolumesOf(uid));
    const ownVolumes = this.exclusiveVolumes.get(uid)!;
    if (ownVolumes.length > 0) void this.checkAllNodes(uid, ownVolumes);
  }

  private exclusiveVolumesOf(uid: string): string[] {
    const isPod = ({ record }: Committed) => record?.object.metadata.uid === uid;
    const pod = [...this.newest.values()].find(isPod)?.record?.object;
    return (pod ? podClaimsOf(pod as Pod) : []).flatMap(({ claim }) => {
      const { spec } = (this.newest.get(claimKey(pod!.metadata.namespace, claim))?.record?.object ??
        {}) as Partial<VolumeClaim>;
      return spec?.volumeName && spec.accessModes?.includes('ReadWriteOncePod') ? [spec.volumeName] : [];
    });
  }

  private async checkAllNodes(uid: string, ownVolumes: readonly string[]): Promise<void> {
    const everywhere = await Promise.all(this.nodes.map((node) => node.pods()));
    for (const pod of everywhere.flat()) {
      const otherVolumes = this.exclusiveVolumes.get(pod.uid) ?? [];
      const isShared =
        pod.isRunning && pod.uid !== uid && otherVolumes.some((volume) => ownVolumes.includes(volume));
      this.check(
        !isShared,
        'a ReadWriteOncePod volume is used by one pod',
        `${ownVolumes.join()} in ${uid}`,
        pod.uid,
      );
    }
  }

  /** The reason why a claim or volume has not settled, or undefined if it has. */
  unsettledReason(key: string, { object, actor }: ActorRecord): string | undefined {
    const state = String(actor.value);
    if (key.startsWith(VOLUMES)) return SETTLED_STATES.has(state) ? undefined : `${key} is ${state}`;
    if (key.startsWith(CLAIMS) && state === 'bound' && this.ownerOf(object) !== object.metadata.uid)
      return `${key} is bound to a volume that is not its own`;
    if (!key.startsWith(CLAIMS) || SETTLED_STATES.has(state)) return undefined;
    const isUsed = [...this.newest].some(([, { record }]) => record && usesClaim(record.object, object));
    return state === 'terminating' && isUsed ? undefined : `${key} is ${state}`;
  }

  /** Whether the pod is correctly waiting, because one of its claims is terminating or unbound. */
  isWaiting(pod: KubeObject): boolean {
    return podClaimsOf(pod as Pod).some(({ claim }) => {
      const { metadata, status } = (this.newest.get(claimKey(pod.metadata.namespace, claim))?.record
        ?.object ?? {}) as Partial<VolumeClaim>;
      return metadata?.deletionTimestamp !== undefined || status?.phase !== 'Bound';
    });
  }
}

function isBound(object: KubeObject | undefined): boolean {
  return (object as VolumeClaim | undefined)?.status?.phase === 'Bound';
}

function usesClaim(pod: KubeObject, { metadata }: KubeObject): boolean {
  const { nodeName } = (pod.spec ?? {}) as { nodeName?: string };
  const isScheduledPod =
    pod.kind === 'Pod' && pod.metadata.namespace === metadata.namespace && nodeName !== undefined;
  return isScheduledPod && podClaimsOf(pod as Pod).some(({ claim }) => claim === metadata.name);
}
