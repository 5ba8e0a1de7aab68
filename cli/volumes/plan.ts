// Decides what each claim is restored from, and refuses a restore that could not finish. It changes no claim.
import { volumeMismatch } from '../../actors/volume/fit.ts';
import { inParallel } from '../../messaging/parallel.ts';
import { LAST_MOMENT, type Moment, parseMoment } from '../../schemas/jetstream/positions.ts';
import type { Node } from '../../schemas/node.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import { FORMER_CLAIM, homeOf, LOCAL_PATH } from '../../schemas/volume/local-path.ts';
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import { decodeManifest } from '../../schemas/volume/snapshot-tags.ts';
import { defaultStorageClassOf, type StorageClass } from '../../schemas/volume/storage-class.ts';
import type { Session } from '../session.ts';
import { type CatalogEntry, momentOf, objectNameOf, readCatalog } from './catalog.ts';
import { type Choice, chooseByName, chooseByTime, chooseLast, successorWarning } from './choice.ts';
import type { RestoredData } from './consumers.ts';
import { CLAIMS_AT_ONCE, findLostClaims, INTERRUPTED, type LostClaim, missingData } from './lost-claims.ts';
import { CLAIMS, find, isVolumeOf, pathOf, refusal, VOLUMES } from './objects.ts';

/** The annotation of a released volume that says what replaces it, so that an interrupted restore keeps its choice. */
export const CHOSEN_SOURCE = 'troupe.dev/replaced-by';

interface Source {
  /** The name of a VolumeSnapshot, or without `snapshot`, of a PersistentVolume. */
  readonly name: string;
  readonly snapshot?: CatalogEntry;
  /** When its data was last written. */
  readonly moment: Moment;
}

export interface PlannedClaim {
  /** A deleted claim has no UID. */
  readonly claim: VolumeClaim;
  /** The node of its volume, and what is wrong with it. */
  readonly place: string;
  /** True if its pods have no data to write to. */
  readonly isLost: boolean;
  readonly source?: Source;
  readonly doubt?: string;
}

export interface ClaimRestore extends PlannedClaim {
  readonly source: Source;
}

export type Wanted =
  | { readonly snapshot: string }
  | { readonly volume: string }
  | { readonly untilMs: number; readonly cluster?: string };

export const referenceTo = ({ name, snapshot }: Source): string =>
  snapshot ? `snapshot/${snapshot.id}` : `volume/${name}`;

export const restoredData = (restores: readonly ClaimRestore[]): RestoredData[] =>
  restores.map(({ claim, source }) => ({ claim, moment: source.moment }));

export async function planLostClaims(session: Session, node: string | undefined): Promise<PlannedClaim[]> {
  const claims = await findLostClaims(session, node);
  const plan: PlannedClaim[] = [];
  await inParallel([...claims.entries()], CLAIMS_AT_ONCE, async ([at, lost]) => {
    const { claim, loss } = lost;
    const wanted = interruptedChoice(lost);
    const chosen = wanted ? await resolve(session, claim, wanted) : await resolveLast(session, lost);
    plan[at] = { claim, place: `${lost.node} ${loss}`, isLost: loss !== INTERRUPTED, ...chosen };
  });
  return plan;
}

function interruptedChoice({ claim, volume }: LostClaim): Wanted | undefined {
  const [kind, name] = volume.metadata.annotations?.[CHOSEN_SOURCE]?.split('/') ?? [];
  if (claim.status?.phase !== 'Lost' || !name) return undefined;
  return kind === 'volume' ? { volume: name } : { snapshot: name };
}

/** Resolves to the claim, or to one with only its name if it does not exist. */
export async function claimNamed(session: Session, name: string): Promise<VolumeClaim> {
  const metadata = { namespace: session.namespace, name };
  const absent = { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata };
  return (await find<VolumeClaim>(session, CLAIMS, pathOf(absent))) ?? absent;
}

export async function planClaim(session: Session, name: string, wanted: Wanted): Promise<PlannedClaim> {
  const claim = await claimNamed(session, name);
  const { uid, deletionTimestamp, ownerReferences } = claim.metadata;
  if (deletionTimestamp)
    throw refusal(
      `claim ${pathOf(claim)} is being deleted: scale its workload to 0, and run the command again`,
    );
  if (ownerReferences?.some(({ kind }) => kind === 'Pod'))
    throw refusal(`claim ${pathOf(claim)} would be deleted with its pod`);
  if (!uid && 'volume' in wanted) {
    const former = await formerClaim(session, claim, wanted.volume);
    return { claim: former, place: '<deleted>', isLost: false, ...(await resolve(session, former, wanted)) };
  }
  const chosen = await resolve(session, claim, wanted);
  if (!uid) {
    const manifest = chosen.source?.snapshot?.manifest;
    if (!manifest)
      throw refusal(`the snapshot does not describe claim ${pathOf(claim)}: create the claim first`);
    const metadata = { ...manifest.metadata, ...claim.metadata };
    return {
      claim: { ...claim, metadata, spec: manifest.spec },
      place: '<deleted>',
      isLost: false,
      ...chosen,
    };
  }
  const { home } = await locate(session, claim.spec?.volumeName);
  const place = home ? `${home.name} ${home.loss ?? ''}`.trim() : '<none>';
  return { claim, place, isLost: home?.loss !== undefined, ...chosen };
}

type Resolved = Pick<PlannedClaim, 'source' | 'doubt'>;

async function resolve(session: Session, claim: VolumeClaim, wanted: Wanted): Promise<Resolved> {
  if ('volume' in wanted) {
    const volume = await checkVolume(session, claim, wanted.volume);
    return { source: { name: wanted.volume, moment: await lastMomentOf(session, volume) } };
  }
  const catalog = await readCatalog(session, claim);
  if ('snapshot' in wanted) return sourceOf(chooseByName(catalog, claim, wanted.snapshot));
  return sourceOf(chooseByTime(catalog, claim, wanted.untilMs, wanted.cluster));
}

async function resolveLast(session: Session, lost: LostClaim): Promise<Resolved> {
  const catalog = await readCatalog(session, lost.claim);
  const warning = successorWarning(catalog, lost.claim);
  if (warning) session.warn(`Warning: ${warning}`);
  return sourceOf(chooseLast(catalog, lost));
}

function sourceOf({ snapshot, doubt }: Choice): Resolved {
  return {
    source: snapshot && { name: objectNameOf(snapshot), snapshot, moment: momentOf(snapshot) },
    doubt,
  };
}

async function locate(session: Session, name: string | undefined) {
  const volume = name ? await find<PersistentVolume>(session, VOLUMES, name) : undefined;
  const nodes = (await (await session.client()).list('nodes')).items as Node[];
  return { volume, home: volume && homeOf(volume, nodes) };
}

/** The claim that a volume had when a restore of the cluster released it, or else one that fits the volume. */
async function formerClaim(session: Session, claim: VolumeClaim, volume: string): Promise<VolumeClaim> {
  const { metadata, spec } = (await find<PersistentVolume>(session, VOLUMES, volume)) ?? {};
  const id = { namespace: session.namespace, name: claim.metadata.name };
  const { accessModes, volumeMode, capacity, storageClassName = '' } = spec ?? {};
  const fitting = { accessModes, volumeMode, storageClassName, resources: { requests: capacity } };
  return decodeManifest(metadata?.annotations?.[FORMER_CLAIM] ?? '', id) ?? { ...claim, spec: fitting };
}

/** A volume that does not record the moment was in use until its claim got the next one. */
async function lastMomentOf(session: Session, volume: PersistentVolume): Promise<Moment> {
  const recorded = parseMoment(volume.metadata.annotations?.[LAST_MOMENT]);
  if (recorded) return recorded;
  const createdAt = ({ metadata }: PersistentVolume) => Date.parse(metadata.creationTimestamp ?? '');
  const claim = {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: '', ...volume.spec?.claimRef },
  };
  const later = ((await (await session.client()).list(VOLUMES)).items as PersistentVolume[])
    .filter((one) => isVolumeOf(one, claim) && createdAt(one) > createdAt(volume))
    .map(createdAt);
  return { at: later.length > 0 ? Math.min(...later) : session.clock.now() };
}

async function checkVolume(session: Session, claim: VolumeClaim, name: string): Promise<PersistentVolume> {
  const { volume, home } = await locate(session, name);
  if (!volume || !isVolumeOf(volume, claim))
    throw refusal(`"${name}" is not a volume that claim ${pathOf(claim)} has had: see "troupe get pv"`);
  const isReclaimed =
    volume.status?.phase !== 'Bound' && volume.spec?.persistentVolumeReclaimPolicy === 'Delete';
  if (volume.metadata.deletionTimestamp || isReclaimed) throw refusal(`volume ${name} is being deleted`);
  const loss =
    home && (home.loss ?? (claim.metadata.uid && (await missingData(session, claim, home.name, name))));
  if (loss) throw refusal(`volume ${name} is on node ${home.name}, which ${loss}`);
  const mismatch = volumeMismatch(volume.spec!, claim.spec!);
  if (mismatch) throw refusal(`volume ${name} does not fit claim ${pathOf(claim)}: ${mismatch}`);
  return volume;
}

/** A namespace without its labels would admit the pods that Pod Security has refused. */
export async function checkNamespaces(session: Session, restores: readonly ClaimRestore[]): Promise<void> {
  for (const { claim, source } of restores) {
    const { uid, namespace = '' } = claim.metadata;
    if (!uid && !source.snapshot?.namespaceLabels && !(await find(session, 'namespaces', namespace)))
      throw refusal(
        `namespace "${namespace}" does not exist, and ${source.name} does not record its labels: ` +
          'create it first, with its labels for Pod Security',
      );
  }
}

/** Refuses a claim that could not be provisioned from its snapshot. */
export async function checkClasses(session: Session, restores: readonly ClaimRestore[]): Promise<void> {
  const classes = (await (await session.client()).list('storageclasses')).items as StorageClass[];
  for (const { claim } of restores.filter(({ source }) => source.snapshot)) {
    if (claim.spec?.selector)
      throw refusal(`claim ${pathOf(claim)} has a selector, so it gets no new volume`);
    const name = claim.spec?.storageClassName ?? defaultStorageClassOf(classes)?.metadata.name ?? '';
    if (!classes.some(({ metadata, provisioner }) => metadata.name === name && provisioner === LOCAL_PATH))
      throw refusal(
        `claim ${pathOf(claim)} needs the StorageClass "${name}" with the provisioner ${LOCAL_PATH}`,
      );
  }
}
