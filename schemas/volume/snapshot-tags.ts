// The tags by which a restic repository is the catalogue of its snapshots, and the listing of that catalogue. Pure.
import { asPositions, type Positions } from '../jetstream/positions.ts';
import { isPlainObject } from '../json.ts';
import type { VolumeClaim } from './claim.ts';
import { REPLACED_VOLUME, RESTORE_FROM } from './local-path.ts';

/** A content for `REPOSITORY#list=AFTER[/NAMESPACE/CLAIM]` gets a {@link ListingPage} in this annotation. */
export const LISTING = 'troupe.dev/snapshot-listing';
export const LIST_SELECTOR = 'list=';

const MANIFEST = 'claim-manifest';
const POSITIONS = 'positions';
const NAMESPACE_LABELS = 'namespace-labels';
/** A tag is part of a command line. */
const MAX_TAG_LENGTH = 16_384;
/** These describe the claim's binding or an earlier request, so a new claim must not have them. */
const CONTROLLER_ANNOTATION = /^(pv|volume|volume\.beta|kubectl)\.kubernetes\.io\//;

export interface StoredSnapshot {
  readonly id: string;
  /** Epoch milliseconds. */
  readonly takenAt: number;
  readonly tags: readonly string[];
}

export interface Catalogue {
  readonly snapshots: readonly StoredSnapshot[];
  /** The short IDs of the snapshots whose files restic cannot read. Their tags and times are unknown. */
  readonly unreadable: readonly string[];
}

/** The snapshots are in the order of their IDs. */
export interface ListingPage extends Catalogue {
  readonly hasMore: boolean;
  /** The UID of the cluster that has read the repository. */
  readonly clusterUid: string;
  readonly damage?: string;
}

/** A snapshot of 0.7 has only `claim`, and one that Troupe did not take has nothing. */
export interface SnapshotOrigin {
  /** The name of the VolumeSnapshot. */
  readonly name?: string;
  /** The name of the PersistentVolume. */
  readonly volume?: string;
  readonly cluster?: { readonly name: string; readonly uid: string };
  readonly claim?: { readonly namespace: string; readonly name: string; readonly uid: string };
  /** The claim, without its binding and its data source. */
  readonly manifest?: VolumeClaim;
  /** Those of the namespace's consumers before the pods were paused. Since 0.12. */
  readonly positions?: Positions;
  /** Since 0.12. */
  readonly namespaceLabels?: Labels;
}

type Labels = Readonly<Record<string, string>>;

const encodeJson = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url');

function decodeJson(text = ''): unknown {
  try {
    return JSON.parse(Buffer.from(text, 'base64url').toString());
  } catch {
    return undefined;
  }
}

/** Undefined if the value is too large for a tag. */
function encodeTag(value: object | undefined): string | undefined {
  const text = value && encodeJson(value);
  return text && text.length <= MAX_TAG_LENGTH ? text : undefined;
}

export function tagValue(tags: readonly string[], key: string): string | undefined {
  return tags.find((tag) => tag.startsWith(`${key}=`))?.slice(key.length + 1);
}

/** The node adds the tags of `claim`. */
export function originTags(origin: Omit<SnapshotOrigin, 'claim'>): string[] {
  const { name, volume, cluster, manifest, positions, namespaceLabels } = origin;
  const values = {
    cluster: cluster?.name,
    'cluster-uid': cluster?.uid,
    snapshot: name,
    volume,
    [MANIFEST]: manifest && encodeManifest(manifest),
    [POSITIONS]: encodeTag(positions),
    [NAMESPACE_LABELS]: encodeTag(namespaceLabels),
  };
  return Object.entries(values).flatMap(([key, value]) => (value ? [`${key}=${value}`] : []));
}

export function originOf(tags: readonly string[]): SnapshotOrigin {
  const read = (key: string) => tagValue(tags, key);
  const [namespace, name] = read('claim')?.split('/') ?? [];
  const claim = namespace && name ? { namespace, name, uid: read('claim-uid') ?? '' } : undefined;
  const uid = read('cluster-uid');
  const labels = decodeJson(read(NAMESPACE_LABELS));
  return {
    name: read('snapshot'),
    volume: read('volume'),
    cluster: uid ? { name: read('cluster') ?? '', uid } : undefined,
    claim,
    manifest: claim && decodeManifest(read(MANIFEST) ?? '', claim),
    positions: asPositions(decodeJson(read(POSITIONS))),
    namespaceLabels: isPlainObject(labels) ? (labels as Labels) : undefined,
  };
}

/** A claim whose metadata is too large for a tag keeps only its schedule. */
export function encodeManifest({ metadata, spec: given = {} }: VolumeClaim): string {
  const { accessModes, resources, storageClassName, volumeMode } = given;
  const spec = { accessModes, resources, storageClassName, volumeMode };
  const encode = (isKept: (key: string) => boolean, labels?: object) => {
    const annotations = Object.entries(metadata.annotations ?? {}).filter(([key]) => isKept(key));
    return encodeJson({ version: 1, labels, annotations: Object.fromEntries(annotations), spec });
  };
  const whole = encode(
    (key) => !CONTROLLER_ANNOTATION.test(key) && key !== RESTORE_FROM && key !== REPLACED_VOLUME,
    metadata.labels,
  );
  return whole.length <= MAX_TAG_LENGTH ? whole : encode((key) => key.startsWith('troupe.dev/snapshot-'));
}

/** Undefined for text that this release cannot read. */
export function decodeManifest(
  text: string,
  { namespace, name }: { namespace: string; name: string },
): VolumeClaim | undefined {
  try {
    const { version, labels, annotations, spec } = JSON.parse(Buffer.from(text, 'base64url').toString());
    const metadata = { namespace, name, labels, annotations };
    return version === 1 ? { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata, spec } : undefined;
  } catch {
    return undefined;
  }
}
