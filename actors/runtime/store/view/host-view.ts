// Creates the view of a process that reads the object bucket itself. A cluster's host follows every kind. A standalone
// replica follows a selection, so that what it receives does not grow with the commits of other replicas.

import type { Bucket, Entry, World } from '../../../../messaging/ports.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { RuntimeLimits } from '../../limits.ts';
import { MANY_WATCHES } from '../bucket-reads.ts';
import type { StoredVersions } from '../record/versions.ts';
import { backlogLimits } from './backlog.ts';
import { CompactedLog } from './compacted-log.ts';
import { FollowedKinds } from './followed-kinds.ts';
import type { IdleOptions } from './idle-records.ts';
import { View } from './view.ts';

export interface HostViewOptions
  extends Partial<Pick<IdleOptions, 'keptKinds' | 'digestIfIdle' | 'omitsWaiting'>> {
  readonly world: World;
  readonly limits: RuntimeLimits;
  readonly cluster: string;
  /** @internal The kinds to follow, besides `keptKinds` and the runtime's own. Default: all. */
  readonly followedKinds?: readonly string[];
}

/** False if the store allows so few consumers that a process must follow every kind with one. */
export async function allowsSelection(bucket: Bucket): Promise<boolean> {
  return ((await bucket.usage()).maxWatches ?? MANY_WATCHES) >= MANY_WATCHES;
}

export function hostView(bucket: Bucket, options: HostViewOptions): View {
  const { world, limits, omitsWaiting, keptKinds = [], digestIfIdle = () => undefined } = options;
  async function* scan(filter: string, signal: AbortSignal): AsyncGenerator<Entry> {
    for await (const event of bucket.watch({ filter, signal })) {
      if (event.type === 'current') return;
      yield event.entry;
    }
    throw new TroupeError('UNAVAILABLE', `the read of ${filter} was interrupted`);
  }
  const shared = {
    clock: world.clock,
    trace: world.trace,
    ...backlogLimits(limits),
    idle: { maxBytes: limits.idleRecordBytes, keptKinds, digestIfIdle, omitsWaiting, scan },
  };
  const { cluster, followedKinds } = options;
  if (!followedKinds || !bucket.next) return new View({ ...shared, bucket: new CompactedLog(bucket) });
  return new FollowedKinds({ bucket, cluster, limits, shared, plurals: [...followedKinds, ...keptKinds] })
    .view;
}

/** For a shared view, which has been loaded already, so that its records do not arrive as changes. */
export function observeStoredVersions(view: View, plural: string, versions: StoredVersions): void {
  for (const entry of view.all(plural)) {
    versions.observe(plural, entry.record);
    entry.compact();
  }
  versions.raise(plural, view.idle.summaryIfLarge(plural)?.version ?? 1);
}
