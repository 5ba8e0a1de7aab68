// Adds the fields that the records of built-in kinds have gained without a new record version.
import { type StoredRecord, withContext } from './stored-record.ts';

const NAME_LABEL = 'kubernetes.io/metadata.name';

/** A namespace of 0.1.0 lacks the label with its name. */
export function withNameLabel(record: StoredRecord): StoredRecord {
  const { object, actor } = record;
  const { name, labels } = object.metadata;
  if (labels?.[NAME_LABEL] === name) return record;
  const metadata = { ...object.metadata, labels: { ...labels, [NAME_LABEL]: name } };
  return { object: { ...object, metadata }, actor };
}

interface JetStreamReport {
  readonly applied?: unknown;
  readonly position?: unknown;
  readonly state?: { readonly last_seq?: number };
}

/** The report of a stream, a consumer or a bucket of 0.4.0 has no position. */
export function withPosition(record: StoredRecord): StoredRecord {
  const { context } = record.actor;
  const report = context?.report as JetStreamReport | undefined;
  if (!report?.applied || report.position) return record;
  const position = { sequence: report.state?.last_seq ?? 0 };
  return withContext(record, { ...context, report: { ...report, position } });
}
