// Runs the checks of the cluster's objects. It reads them from the store, so it needs no host.
import { type Check, warning } from '../../daemon/checks/check.ts';
import { savedObjects } from '../../daemon/store/saved-objects.ts';
import type { StoredRecord } from '../../daemon/store/snapshot.ts';
import type { World } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import type { Node } from '../../schemas/node.ts';
import { storedNodeChecks } from './node-checks.ts';
import { JETSTREAM_PLURALS, recoveryChecks } from './recovery-checks.ts';

const PLURALS = ['nodes', 'volumesnapshotclasses', 'volumesnapshots', 'persistentvolumeclaims', 'pods'];
const READ_MS = 30_000;

/** `location` has the flags with which a client reaches the cluster. */
export async function objectChecks(world: World, cluster: string, location: string): Promise<Check[]> {
  const bucket = await world.store.bucket(bucketsOf(cluster).objects);
  const entries = new Map<string, StoredRecord>();
  const signal = AbortSignal.timeout(READ_MS);
  for (const plural of [...PLURALS, ...JETSTREAM_PLURALS]) {
    for await (const event of bucket.watch({ filter: `${plural}.>`, signal })) {
      if (event.type === 'current') break;
      if (event.entry.operation === 'put') entries.set(event.entry.key, event.entry);
      else entries.delete(event.entry.key);
    }
  }
  if (signal.aborted)
    return [
      warning('volume snapshots', 'not checked, nor images and nodes: the store did not respond in time'),
    ];
  const stored = { records: [...entries.values()] };
  const nodes = await storedNodeChecks(savedObjects<Node>(stored, 'nodes'), world, cluster, location);
  return [...nodes, ...recoveryChecks(stored, location)];
}
