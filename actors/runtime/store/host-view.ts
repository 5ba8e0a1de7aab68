// Creates the view of one of the cluster's hosts, which reads the object bucket itself.
import type { Bucket, Entry } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { HostOptions } from '../../resources/host-options.ts';
import type { KernelLimits } from '../limits.ts';
import { backlogLimits } from './backlog.ts';
import { CompactedLog } from './compacted-log.ts';
import { View } from './view.ts';

export function hostView(bucket: Bucket, options: HostOptions & { limits: KernelLimits }): View {
  const { world, limits, keptKinds = [] } = options;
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
    idle: { maxBytes: limits.idleRecordBytes, keptKinds, scan },
  });
}
