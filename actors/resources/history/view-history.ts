// The recent history that API clients can read from a view: the changes after a revision, and snapshots at one.
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kinds.ts';
import type { Change, PastChange, View, ViewEntry } from '../../runtime/index.ts';

/** A replaced or deleted Secret value is not served after this long. */
const CONFIDENTIAL_MS = 10_000;

/** The changes after a revision, of which some may lack their old value. Errors: as for {@link changesSince}. */
export function recentChanges(view: View, kind: Kind, revision: number): readonly PastChange[] {
  if (!view.isSynced) throw new TroupeError('UNAVAILABLE', 'the host is reloading the store');
  return revision === view.revision ? [] : view.backlog.since(kind.plural, revision);
}

/** `nowMs` is monotonic. Errors: `GONE`; `UNAVAILABLE` while the view catches up. */
export function changesSince(
  view: View,
  kind: Kind,
  revision: number,
  nowMs: number,
  isWanted: (change: Change) => boolean = () => true,
): readonly PastChange[] {
  const changes = recentChanges(view, kind, revision).filter(isWanted);
  const incomplete = changes.find(({ lacksBefore }) => lacksBefore);
  if (incomplete)
    throw new TroupeError('GONE', `too old resource version: ${revision} (${incomplete.revision})`);
  if (kind.confidential && changes.some(({ before, atMs }) => before && nowMs - atMs > CONFIDENTIAL_MS)) {
    throw new TroupeError('GONE', `too old resource version: ${revision} (old ${kind.plural} are not kept)`);
  }
  return changes;
}

/** The objects of one kind at a revision. Valid until the view next changes. */
export class Snapshot {
  readonly view: View;
  readonly kind: Kind;
  readonly revision: number;
  /** The old value of each key that has changed since; undefined if it did not exist. */
  readonly replaced = new Map<string, ViewEntry | undefined>();

  /** Errors: `GONE`. */
  constructor(view: View, kind: Kind, revision: number, nowMs: number) {
    this.view = view;
    this.kind = kind;
    this.revision = revision;
    for (const { key, before } of changesSince(view, kind, revision, nowMs)) {
      if (!this.replaced.has(key)) this.replaced.set(key, before);
    }
  }

  get(key: string): ViewEntry | undefined {
    return this.replaced.has(key) ? this.replaced.get(key) : this.view.get(key);
  }
}
