// Invariants of volumes: a volume is bound to one claim, a ReadWriteOncePod volume is used by one pod, a claim gets one
// volume, and a retained volume is never deleted. They check the stored records and what the machines provision, delete
// and run.
import type { ActorRecord } from '../../../actors/kernel/store/record.ts';
import type { VolumeContext } from '../../../actors/volume/persistent-volume/machine.ts';
import { claimKey, claimsOf } from '../../../actors/volume/uses.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import type { VolumeSpec } from '../../../schemas/volume/persistent-volume.ts';
import type { Committed } from './invariants.ts';
import type { CheckedNode } from './nodes.ts';

type Check = (holds: boolean, invariant: string, expected: unknown, actual: unknown) => void;

const CLAIMS = 'persistentvolumeclaims.';
const VOLUMES = 'persistentvolumes.';
/** The states in which a claim or volume has settled. */
const AT_REST = new Set(['pending', 'bound', 'lost', 'available', 'released']);

export class StorageChecks {
  private readonly newest: ReadonlyMap<string, Committed>;
  private readonly nodes: readonly CheckedNode[];
  private readonly check: Check;
  /** The machine that provisioned each volume. */
  private readonly made = new Map<string, string>();
  /** The reclaim policy of each volume in its last record. */
  private readonly policies = new Map<string, string | undefined>();
  /** The ReadWriteOncePod volumes of each pod, by pod uid. */
  private readonly alone = new Map<string, readonly string[]>();

  constructor(newest: ReadonlyMap<string, Committed>, nodes: readonly CheckedNode[], check: Check) {
    this.newest = newest;
    this.nodes = nodes;
    this.check = check;
  }

  /** Called when a record is stored. */
  learn(key: string, record: ActorRecord, before: ActorRecord | undefined): void {
    if (key.startsWith(CLAIMS)) this.learnClaim(key, record.object);
    if (key.startsWith(VOLUMES)) this.learnVolume(key, record, before);
  }

  private learnClaim(key: string, object: VolumeClaim): void {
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

  private learnVolume(key: string, { object, actor }: ActorRecord, before: ActorRecord | undefined): void {
    const spec = (object.spec ?? {}) as VolumeSpec;
    const was = (before?.object.spec ?? {}) as VolumeSpec;
    const [former, now] = [was.claimRef?.uid, spec.claimRef?.uid];
    const isKept = !former || !now || former === now;
    this.check(isKept, 'a volume is bound to one claim', `${former} of ${key}`, now);
    this.policies.set(object.metadata.name, spec.persistentVolumeReclaimPolicy);
    const { attachments } = actor.context as unknown as VolumeContext;
    const pods = Object.keys(attachments);
    const isAlone = !spec.accessModes?.includes('ReadWriteOncePod') || pods.length <= 1;
    this.check(isAlone, 'a volume of one pod is in one pod', key, pods.join());
  }

  /** Called when a machine accepts a request to provision the volume. */
  provisioned(machine: string, name: string): void {
    const maker = this.made.get(name) ?? machine;
    this.check(maker === machine, 'nothing is made twice for one claim', `${name} on ${maker}`, machine);
    this.made.set(name, maker);
  }

  /** Called when a machine has deleted the volume and its data. */
  unprovisioned(machine: string, name: string): void {
    const record = this.newest.get(`${VOLUMES}_.${name}`)?.record;
    const policy = this.policies.get(name);
    this.check(policy === 'Delete', 'what is to be kept is never removed', `${name} on ${machine}`, policy);
    const state = record?.actor.value ?? 'removing';
    this.check(state === 'removing', 'a volume that is in use is never removed', name, state);
    this.made.delete(name);
  }

  /** Called when a container of this pod has started. */
  started(uid: string): void {
    if (!this.alone.has(uid)) this.alone.set(uid, this.aloneIn(uid));
    const mine = this.alone.get(uid)!;
    if (mine.length > 0) void this.lookEverywhere(uid, mine);
  }

  private aloneIn(uid: string): string[] {
    const isMeant = ({ record }: Committed) => record?.object.metadata.uid === uid;
    const pod = [...this.newest.values()].find(isMeant)?.record?.object;
    return (pod ? claimsOf(pod) : []).flatMap(({ claim }) => {
      const { spec } = (this.newest.get(claimKey(pod!.metadata.namespace, claim))?.record?.object ??
        {}) as Partial<VolumeClaim>;
      return spec?.volumeName && spec.accessModes?.includes('ReadWriteOncePod') ? [spec.volumeName] : [];
    });
  }

  private async lookEverywhere(uid: string, mine: readonly string[]): Promise<void> {
    const everywhere = await Promise.all(this.nodes.map((node) => node.pods()));
    for (const pod of everywhere.flat()) {
      const theirs = this.alone.get(pod.uid) ?? [];
      const isShared = pod.isRunning && pod.uid !== uid && theirs.some((volume) => mine.includes(volume));
      this.check(!isShared, 'a volume of one pod is in one pod', `${mine.join()} in ${uid}`, pod.uid);
    }
  }

  /** The reason why a claim or volume has not settled, or undefined if it has. */
  unsettled(key: string, { object, actor }: ActorRecord): string | undefined {
    const state = String(actor.value);
    if (key.startsWith(VOLUMES)) return AT_REST.has(state) ? undefined : `${key} is ${state}`;
    if (key.startsWith(CLAIMS) && state === 'bound' && this.ownerOf(object) !== object.metadata.uid)
      return `${key} is bound to a volume that is not its own`;
    if (!key.startsWith(CLAIMS) || AT_REST.has(state)) return undefined;
    const isUsed = [...this.newest].some(([, { record }]) => record && usesClaim(record.object, object));
    return state === 'terminating' && isUsed ? undefined : `${key} is ${state}`;
  }

  /** Whether the pod is correctly waiting, because one of its claims is terminating or unbound. */
  isWaiting(pod: KubeObject): boolean {
    return claimsOf(pod).some(({ claim }) => {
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
  const isThere =
    pod.kind === 'Pod' && pod.metadata.namespace === metadata.namespace && nodeName !== undefined;
  return isThere && claimsOf(pod).some(({ claim }) => claim === metadata.name);
}
