// The retention policy: how much history the object store keeps. It is stored in the cluster record.
import type { FactLogLimits } from '../../../../messaging/fact-log.ts';
import type { ActorId } from '../../../../messaging/identity.ts';
import type { Bucket } from '../../../../messaging/ports.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { readPlainRecord, writePlainRecord } from '../record/plain-records.ts';
import type { RecordOf } from '../record/record.ts';

/** Limits on superseded and deleted values. A field that is left out keeps the cluster's setting. */
export interface Retention {
  /** How long a value is kept after it was replaced or deleted. One hour in a new cluster. */
  readonly maxAgeMs?: number;
  /** Total size of such values; the oldest are removed first. Default 256 MiB. */
  readonly maxBytes?: number;
}

export interface FactSetting extends FactLogLimits {
  /** The revision at which the stream was turned on. */
  readonly afterRevision: number;
}

/** The retention settings in the spec of the cluster's record, which has other fields too. */
type ClusterSettings = {
  readonly historyRetention?: Retention;
  readonly factRetention?: FactSetting;
  readonly [field: string]: unknown;
};

declare module '../record/record.ts' {
  interface ObjectTypes {
    clusters: OwnObject<ClusterSettings>;
  }
}

export const DEFAULT_RETENTION = { maxAgeMs: 3_600_000, maxBytes: 256 * 2 ** 20 } as const;
/** Clients retry a request for 30 s, and a host rebuilds its first reply from the history. */
export const MIN_RETENTION = { maxAgeMs: 30_000, maxBytes: 2 ** 20 } as const;

/** The fields that are set; undefined if none is. Errors: `BAD_REQUEST`. */
export function checkedRetention(
  retention: Retention = {},
  option = 'historyRetention',
): Retention | undefined {
  if (typeof retention !== 'object' || retention === null)
    throw new TroupeError('BAD_REQUEST', `${option}: must be an object with maxAgeMs or maxBytes`);
  const fields = Object.entries(retention).filter(([, value]) => value !== undefined);
  for (const [field, value] of fields) {
    const min: number | undefined = MIN_RETENTION[field as keyof Retention];
    if (Number.isFinite(value) && value >= min) continue;
    const why = min ? `must be a finite number of at least ${min}` : 'unknown field';
    throw new TroupeError('BAD_REQUEST', `${option}.${field}: ${why}`);
  }
  return fields.length > 0 ? Object.fromEntries(fields) : undefined;
}

export function clusterId(name: string): ActorId<'clusters'> {
  return { plural: 'clusters', namespace: '', name };
}

/** Undefined if the cluster keeps all history. */
export function retentionIn(cluster: RecordOf<'clusters'> | undefined): Retention | undefined {
  return cluster?.object.spec?.historyRetention;
}

/** Merges `changes` into the stored policy. Resolves to the revision that holds it. Errors: those of the store. */
export async function saveRetention(bucket: Bucket, cluster: string, changes: Retention): Promise<number> {
  const stored = await readPlainRecord(bucket, clusterId(cluster));
  if (!stored) throw new TroupeError('NOT_FOUND', `the record of cluster "${cluster}" is missing`);
  const { record, revision } = stored;
  const historyRetention = { ...retentionIn(record), ...changes };
  if (JSON.stringify(historyRetention) === JSON.stringify(retentionIn(record))) return revision;
  const object = { ...record.object, spec: { ...record.object.spec, historyRetention } };
  return writePlainRecord(bucket, clusterId(cluster), { ...record, object }, revision);
}
