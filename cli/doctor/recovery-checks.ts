// Checks what a backup of the cluster does not hold: the snapshots of volumes, images, and lost messages.
import { DAMAGE, damageMessage } from '../../actors/volume/repository/health.ts';
import { type Check, warning } from '../../daemon/checks/check.ts';
import { shellWord } from '../../daemon/printed-command.ts';
import { savedObjects } from '../../daemon/store/saved-objects.ts';
import { nameList } from '../../daemon/store/saved-stream.ts';
import type { Snapshot } from '../../daemon/store/snapshot.ts';
import { findCondition } from '../../schemas/conditions.ts';
import { groupBy } from '../../schemas/group-by.ts';
import { DATA_LOST } from '../../schemas/jetstream/conditions.ts';
import type { JetStreamObject } from '../../schemas/jetstream/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import { READ_ONLY, TWO_WRITERS } from '../../schemas/volume/restic.ts';
import type { VolumeSnapshot } from '../../schemas/volume/snapshot.ts';
import { pathOf } from '../volumes/objects.ts';

const SNAPSHOTS = 'volume snapshots';
const PULL_FAILURES = ['ErrImagePull', 'ImagePullBackOff', 'ErrImageNeverPull'];
export const JETSTREAM_PLURALS = ['natsstreams', 'natsbuckets', 'natsconsumers'];

type Records = Pick<Snapshot, 'records'>;

/** `location` has the flags with which a client reaches the cluster. */
export function recoveryChecks(stored: Records, location: string): Check[] {
  const claims = unsavedClaims(stored);
  const fix = 'give each a VolumeSnapshot, or a schedule with the annotation troupe.dev/snapshot-schedule';
  return [
    ...(claims ? [warning('claim backups', claims, fix)] : []),
    ...snapshotWarnings(stored, location),
    ...imageWarnings(stored, location),
    ...lostDataWarnings(stored, location),
  ];
}

/** An object in memory has the condition too, but stays Ready. */
function lostDataWarnings(stored: Records, location: string): Check[] {
  return JETSTREAM_PLURALS.flatMap((plural) => savedObjects<JetStreamObject>(stored, plural)).flatMap(
    (one) => {
      const conditions = one.status?.conditions as
        | { type: string; status: string; message: string }[]
        | undefined;
      const loss = findCondition(conditions, DATA_LOST, 'True');
      if (!loss || findCondition(conditions, 'Ready', 'True')) return [];
      const { name, namespace = '' } = one.metadata;
      const object = `${one.kind.toLowerCase()} ${shellWord(name)} -n ${shellWord(namespace)}${location}`;
      return warning(
        'lost data',
        `${one.kind} ${pathOf(one)} is ${DATA_LOST}: ${loss.message}`,
        'restore a backup that has the stream, or accept the loss with any change of the spec: ' +
          `troupe patch ${object} --type merge -p '{"spec":{"description":"reloaded"}}'`,
      );
    },
  );
}

const createdAt = ({ metadata }: KubeObject): number => Date.parse(metadata.creationTimestamp ?? '');

/** A sentence that names the bound claims without a usable snapshot, if any. An ephemeral volume needs none. */
export function unsavedClaims(stored: Records): string | undefined {
  const ready = savedObjects<VolumeSnapshot>(stored, 'volumesnapshots').filter(
    (one) => one.status?.readyToUse,
  );
  const snapshots = groupBy(ready, claimOf);
  const names = savedObjects<VolumeClaim>(stored, 'persistentvolumeclaims')
    .filter(({ status }) => status?.phase === 'Bound')
    .filter(({ metadata }) => !metadata.ownerReferences?.some(({ kind }) => kind === 'Pod'))
    // An older snapshot is that of a former claim with this name.
    .filter((claim) => !snapshots.get(pathOf(claim))?.some((one) => createdAt(one) >= createdAt(claim)))
    .map(pathOf);
  if (names.length === 0) return undefined;
  return `the data of these claims is in no backup, because they have no volume snapshot: ${nameList(names.sort())}`;
}

export function snapshotWarnings(stored: Records, location: string): Check[] {
  return [
    ...savedObjects(stored, 'volumesnapshotclasses').flatMap((one) => classWarnings(one, location)),
    ...failedSnapshots(stored).map((snapshot) => {
      const name = shellWord(snapshot.metadata.name);
      const namespace = shellWord(snapshot.metadata.namespace ?? '');
      return warning(
        SNAPSHOTS,
        `the last snapshot of claim ${claimOf(snapshot)} failed: ${snapshot.status?.error?.message}`,
        `correct that, and take another; see "troupe describe volumesnapshot ${name} -n ${namespace}${location}"`,
      );
    }),
  ];
}

function classWarnings({ metadata }: KubeObject, location: string): Check[] {
  const { [READ_ONLY]: readOnly, [TWO_WRITERS]: twin, [DAMAGE]: damage } = metadata.annotations ?? {};
  const name = shellWord(metadata.name);
  const subject = `the repository of VolumeSnapshotClass ${name}`;
  const checks: Check[] = [];
  if (readOnly !== undefined) {
    const command = `"troupe annotate volumesnapshotclass ${name} troupe.dev/read-only-${location}"`;
    const fix = `unless the original of this cluster still runs, run ${command}`;
    checks.push(warning(SNAPSHOTS, `new snapshots fail, because ${subject} is read-only`, fix));
  }
  if (twin !== undefined) {
    const command = `"troupe annotate volumesnapshotclass ${name} troupe.dev/two-writers-${location}"`;
    const found = `${subject} is marked as having two writers, so no snapshot in it is deleted`;
    checks.push(warning(SNAPSHOTS, found, `unless a clone of this cluster uses it, run ${command}`));
  }
  if (damage !== undefined) checks.push(warning(SNAPSHOTS, `${subject} is damaged`, damageMessage(damage)));
  return checks;
}

const claimOf = ({ metadata, spec }: VolumeSnapshot): string =>
  `${metadata.namespace}/${spec?.source.persistentVolumeClaimName ?? ''}`;

/** For each claim that exists, its newest snapshot with an outcome, if that is an error. */
function failedSnapshots(stored: Records): VolumeSnapshot[] {
  const claims = new Set(savedObjects(stored, 'persistentvolumeclaims').map(pathOf));
  const finished = savedObjects<VolumeSnapshot>(stored, 'volumesnapshots')
    .filter((one) => claims.has(claimOf(one)) && (one.status?.readyToUse || one.status?.error))
    .sort((left, right) => createdAt(left) - createdAt(right));
  return [...groupBy(finished, claimOf).values()]
    .map((all) => all.at(-1)!)
    .filter(({ status }) => status?.error);
}

function imageWarnings(stored: Records, location: string): Check[] {
  const waiting = savedObjects<Pod>(stored, 'pods').flatMap((pod) =>
    [...(pod.status?.initContainerStatuses ?? []), ...(pod.status?.containerStatuses ?? [])]
      .filter(({ state }) => PULL_FAILURES.includes(state?.waiting?.reason ?? ''))
      .map(({ image }) => ({ image, pod: pathOf(pod) })),
  );
  return [...groupBy(waiting, ({ image }) => image)].map(([image, containers]) => {
    const [first, ...others] = new Set(containers.map(({ pod }) => pod));
    return warning(
      'images',
      `${image} is missing for pod ${first}${others.length > 0 ? ` and ${others.length} more` : ''}`,
      `if it was imported, run "troupe image import FILE${location}" again; otherwise check its name and registry`,
    );
  });
}
