// The **start** of a namespace: the point at which it was created. A grant in a namespace reaches back no further,
// because a deleted namespace of the same name may have had another owner. A namespace is removed after its objects, so
// each object of a former one has a deletion before the start.
//
// A restore can bring an earlier namespace back in place of a later one, whose Events and facts outlast it. So no start
// precedes the store's epoch.
import { keyOf } from '../../../messaging/identity.ts';
import type { Entry } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import {
  clusterId,
  epochIn,
  type RecordOf,
  recordIn,
  throwNoLeader,
  type ViewEntry,
} from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { isCreation } from './changes.ts';
import type { Stamp } from './window.ts';

/** A `creationTimestamp` and the time of an epoch are rounded down to the second. */
const TIMESTAMP_MS = 1_000;

export interface NamespaceStart extends Stamp {
  /** The key of the namespace. */
  readonly key: string;
  /** False if the creation is no longer retained. The start is then later than it. */
  readonly isExact: boolean;
}

/** By the namespace's entry in a view. */
const starts = new WeakMap<ViewEntry, NamespaceStart>();

/** As of the host's view. A namespace that does not exist starts at its removal, or is undefined. */
export async function namespaceStart(host: VerbHost, name: string): Promise<NamespaceStart | undefined> {
  const { namespaceKind } = host.registry;
  const start =
    namespaceKind && (await creationOf(host, keyOf({ plural: namespaceKind.plural, namespace: '', name })));
  return start && { ...start, createdAt: Math.max(start.createdAt, epochStamp(host).createdAt) };
}

/** Facts up to this revision, and Events before this time, may be of writes that the store no longer has. */
export function epochStamp({ view, cluster }: VerbHost): Stamp {
  const { revision, time } = epochIn(
    view.get(keyOf(clusterId(cluster)))?.record as RecordOf<'clusters'> | undefined,
  );
  return { revision, createdAt: time ? Date.parse(time) + TIMESTAMP_MS : 0 };
}

async function creationOf({ view, bucket }: VerbHost, key: string): Promise<NamespaceStart | undefined> {
  const seen = view.get(key);
  if (seen && starts.has(seen)) return starts.get(seen);
  const start =
    seen && isCreation(seen.record)
      ? { key, revision: seen.revision, createdAt: seen.createdAt, isExact: true }
      : startIn(await bucket.history(key).catch(throwNoLeader));
  if (seen && start) starts.set(seen, start);
  return start;
}

function startIn(versions: readonly Entry[]): NamespaceStart | undefined {
  const exact = versions.findLast((entry) => entry.operation !== 'put' || isCreation(recordIn(entry)));
  if (exact) return { key: exact.key, revision: exact.revision, createdAt: exact.createdAt, isExact: true };
  const [oldest] = versions;
  if (!oldest) return undefined;
  const stamped = Date.parse(recordIn(oldest)?.object.metadata.creationTimestamp ?? '') || oldest.createdAt;
  const createdAt = Math.min(stamped + TIMESTAMP_MS, oldest.createdAt);
  return { key: oldest.key, revision: oldest.revision, createdAt, isExact: false };
}

/** True for the last entry of an object that the reader must not see. */
export function isFormerDeletion({ operation, revision }: Entry, start: Stamp | undefined): boolean {
  return start !== undefined && operation !== 'put' && revision <= start.revision;
}

/** Errors: `GONE`, after which a client lists again. */
export function checkNotBefore(start: Stamp | undefined, revision: number): void {
  if (start && revision < start.revision)
    throw new TroupeError('GONE', `too old resource version: ${revision} (${start.revision})`);
}
