// The **start** of a namespace: the point at which it was created. A grant in a namespace reaches back no further,
// because a deleted namespace of the same name may have had another owner. A namespace is removed after its objects, so
// each object of a former one has a deletion before the start.
import { keyOf } from '../../../messaging/identity.ts';
import type { Entry } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { recordIn, throwNoLeader, type ViewEntry } from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { isCreation } from './changes.ts';
import type { Stamp } from './window.ts';

/** A `creationTimestamp` is rounded down to the second. */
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
export async function namespaceStart(
  { view, bucket, registry }: VerbHost,
  name: string,
): Promise<NamespaceStart | undefined> {
  if (!registry.namespaceKind) return undefined;
  const key = keyOf({ plural: registry.namespaceKind.plural, namespace: '', name });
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
