// Creates the view of one of the cluster's hosts, which reads the object bucket itself.
import type { Bucket, Entry, World } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { RuntimeLimits } from '../limits.ts';
import { backlogLimits } from './backlog.ts';
import { CompactedLog } from './compacted-log.ts';
import type { IdleOptions } from './idle-records.ts';
import type { StoredVersions } from './versions.ts';
import { View } from './view.ts';

export interface HostViewOptions
  extends Partial<Pick<IdleOptions, 'keptKinds' | 'digestIfIdle' | 'omitsWaiting'>> {
  readonly world: World;
  readonly limits: RuntimeLimits;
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
  return new View({
    bucket: new CompactedLog(bucket),
    clock: world.clock,
    trace: world.trace,
    ...backlogLimits(limits),
    idle: { maxBytes: limits.idleRecordBytes, keptKinds, digestIfIdle, omitsWaiting, scan },
  });
}

/** For a shared view, which has been loaded already, so that its records do not arrive as changes. */
export function observeStoredVersions(view: View, plural: string, versions: StoredVersions): void {
  for (const entry of view.all(plural)) {
    versions.observe(plural, entry.record);
    entry.compact();
  }
  versions.raise(plural, view.idle.summaryIfLarge(plural)?.version ?? 1);
}
