// Describes what a whole restore does to the objects and volumes of a store.

import { isUnchangedDefault } from '../../actors/access/default-roles.ts';
import { shellWord } from '../../daemon/printed-command.ts';
import { recordOf } from '../../daemon/store/publications.ts';
import type { AffectedConsumer } from '../../daemon/store/restored-consumers.ts';
import { isProvisioned, type VolumeChanges } from '../../daemon/store/restored-volumes.ts';
import type { Snapshot } from '../../daemon/store/snapshot.ts';
import { isConditionTrue } from '../../schemas/conditions.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { groupBy } from '../../schemas/group-by.ts';
import { START } from '../../schemas/jetstream/positions.ts';
import { sameJson } from '../../schemas/json.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { controllerOf } from '../../schemas/owner.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../schemas/pod/phase.ts';
import { isDnsPlaceholder } from '../../schemas/service/dns-service.ts';
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import type { Job } from '../../schemas/workload/job.ts';

const NAMES_SHOWN = 5;
/** Volumes have lines of their own, and the other records change without a user. */
const UNLISTED = /^(persistentvolumes|clusters|compactions|leases|endpoints|endpointslices)\./;

const nameOf = ({ namespace, name }: { namespace?: string; name?: string }): string =>
  namespace ? `${namespace}/${name}` : `${name}`;

function objectsOf({ records }: Snapshot): Map<string, KubeObject> {
  const objects = new Map<string, KubeObject>();
  for (const stored of records) {
    const object = UNLISTED.test(stored.key) ? undefined : (recordOf(stored)?.object as KubeObject);
    if (object?.kind && object.metadata.uid) objects.set(stored.key, object);
  }
  return objects;
}

export function objectLosses(current: Snapshot, backup: Snapshot): string[] {
  const saved = objectsOf(backup);
  const deleted: KubeObject[] = [];
  const changed: KubeObject[] = [];
  const live = objectsOf(current);
  for (const [key, object] of live) {
    // A host creates these again.
    if (object.kind === 'Service' && isDnsPlaceholder(object)) continue;
    if (isUnchangedDefault(object) && isUnchangedDefault(saved.get(key) ?? object)) continue;
    if (!saved.has(key)) deleted.push(object);
    else if (!sameJson(object, saved.get(key))) changed.push(object);
  }
  const repeated = (noun: string, isUnfinished: (object: KubeObject | undefined) => boolean) => {
    const ended = [...saved].flatMap(([key, one]) =>
      isUnfinished(one) && !isUnfinished(live.get(key)) ? one : [],
    );
    const line = `These ${noun} have finished or been deleted since the backup, and can run again: ${namesOf(ended)}`;
    return ended.length > 0 ? [line] : [];
  };
  return [
    ...byKind('These objects are not in the backup, and will be deleted:', deleted),
    ...byKind('These objects will lose their later changes:', changed),
    ...repeated('Jobs', isUnfinishedJob),
    ...repeated('pods', isUnfinishedPod),
  ];
}

function isUnfinishedJob(object: KubeObject | undefined): boolean {
  if (object?.kind !== 'Job' || object.apiVersion !== 'batch/v1') return false;
  return !['Complete', 'Failed'].some((type) => isConditionTrue((object as Job).status?.conditions, type));
}

/** A pod without a controller that runs to completion. */
function isUnfinishedPod(object: KubeObject | undefined): boolean {
  if (object?.kind !== 'Pod' || object.apiVersion !== 'v1' || controllerOf(object)) return false;
  const { spec, status } = object as Pod;
  return (spec?.restartPolicy ?? 'Always') !== 'Always' && !isTerminalPhase(status?.phase);
}

function namesOf(objects: readonly KubeObject[]): string {
  const names = objects.map(({ metadata }) => nameOf(metadata)).sort();
  const more = names.length > NAMES_SHOWN ? ` and ${names.length - NAMES_SHOWN} more` : '';
  return `${names.slice(0, NAMES_SHOWN).join(', ')}${more}`;
}

function byKind(heading: string, objects: readonly KubeObject[]): string[] {
  const lines = [...groupBy(objects, ({ kind }) => kind)].map(
    ([kind, group]) => `  ${kind}: ${namesOf(group)}`,
  );
  return lines.length > 0 ? [heading, ...lines.sort()] : [];
}

const OUTCOMES = {
  released: 'is kept as Released',
  bound: 'stays with its claim',
  removed: 'loses its PersistentVolume, but the restore deletes none of its data',
};

export function volumeLosses({ claims, newer }: VolumeChanges): string[] {
  return [
    ...claims.map(({ claim, from, to, isDeleted }) => {
      const origin = from ? ` from volume ${from.metadata.name}` : '';
      const target = to ? `volume ${to}${isDeleted ? ', which has been deleted since' : ''}` : 'Pending';
      return `Claim ${nameOf(claim.metadata)} goes back${origin} to ${target}.`;
    }),
    ...newer.map(({ volume: { metadata, spec }, outcome }) => {
      const owner = spec?.claimRef?.name ? ` of claim ${nameOf(spec.claimRef)}` : '';
      return `Volume ${metadata.name}${owner} is newer than the backup, and ${OUTCOMES[outcome]}.`;
    }),
  ];
}

export function consumerChanges(affected: readonly AffectedConsumer[]): string[] {
  return affected.map(({ consumer, claim, position }) => {
    const name = nameOf(consumer.metadata);
    const volume = `the earlier volume of claim ${nameOf(claim.metadata)}`;
    if (position === undefined)
      return `Consumer ${name} cannot go back with claim ${nameOf(claim.metadata)}, and may skip messages.`;
    return `Consumer ${name} goes back with ${volume} to ${position === START ? 'its start' : `sequence ${position}`}.`;
  });
}

/**
 * For members, where no consumer can go back: a pod runs on the later volume until its agent has returned, and would
 * take the messages again. Errors: `SETUP`.
 */
export function refuseRewinds(
  affected: readonly AffectedConsumer[],
  { claims }: VolumeChanges,
  location: string,
): void {
  const earlier = claims.filter(({ claim, to }) => to && affected.some((one) => one.claim === claim));
  if (earlier.length === 0) return;
  const names = new Set(affected.map(({ consumer }) => nameOf(consumer.metadata)));
  const commands = earlier.map(({ claim, to }) => `  ${restoreCommand(claim.metadata, to)}${location}`);
  const problem = `nothing was restored, because these consumers would skip messages: ${[...names].join(', ')}`;
  const advice = 'Give their claims the volumes of the backup, which also sets them back, and restore again:';
  throw new TroupeError('SETUP', [`${problem}.`, advice, ...commands].join('\n'));
}

/** `location` has the flags with which a client reaches the cluster. */
export function volumeAdvice({ claims, newer }: VolumeChanges, location: string): string[] {
  const isNewer = ({ metadata }: PersistentVolume) =>
    newer.some(({ volume }) => volume.metadata.name === metadata.name);
  const commands = [
    ...claims.flatMap(({ from }) => (from && isProvisioned(from) && !isNewer(from) ? from : [])),
    ...newer.flatMap(({ volume, outcome }) => (outcome === 'released' ? volume : [])),
  ].map((volume) => `  ${restoreCommand(volume.spec?.claimRef, volume.metadata.name)}${location}`);
  const lines =
    commands.length > 0 ? ['To give a claim its later volume, once the cluster runs:', ...commands] : [];
  if (claims.some(({ isDeleted }) => isDeleted))
    lines.push(
      'To restore the deleted volumes from their snapshots, once the cluster runs:',
      `  troupe volume restore${location}`,
    );
  return lines;
}

/** For the newer volumes that a user has created. `save` writes a manifest, and resolves to its path. */
export async function ownVolumeAdvice(
  { claims, newer }: VolumeChanges,
  location: string,
  save: (number: number, manifest: PersistentVolume) => Promise<string>,
): Promise<string[]> {
  const commands: string[] = [];
  for (const { volume } of newer) {
    if (isProvisioned(volume) || volume.metadata.deletionTimestamp) continue;
    const file = await save(commands.length + 1, reservedManifest(volume));
    const isReplaced = claims.some(({ from, to }) => to && from?.metadata.name === volume.metadata.name);
    const next = isReplaced
      ? ` && ${restoreCommand(volume.spec?.claimRef, volume.metadata.name)}${location}`
      : '';
    commands.push(`  troupe apply -f ${shellWord(file)}${location}${next}`);
  }
  return commands.length > 0
    ? ['To create your own PersistentVolumes again, once the cluster runs:', ...commands]
    : [];
}

/** A bound volume is reserved for its claim's name. A released one keeps the UID, so that no claim binds it. */
function reservedManifest({ apiVersion, kind, metadata, spec, status }: PersistentVolume): PersistentVolume {
  const { name, labels, annotations } = metadata;
  const claimRef = status?.phase === 'Bound' ? { ...spec?.claimRef, uid: undefined } : spec?.claimRef;
  return {
    apiVersion,
    kind,
    metadata: { name, labels, annotations },
    spec: { ...spec, claimRef, persistentVolumeReclaimPolicy: 'Retain' },
  };
}

function restoreCommand(id: { name?: string; namespace?: string } | undefined, volumeName?: string): string {
  const [claim, namespace, volume] = [id?.name, id?.namespace, volumeName].map((name = '') =>
    shellWord(name),
  );
  return `troupe volume restore ${claim} -n ${namespace} --volume ${volume}`;
}
