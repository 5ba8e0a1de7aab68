// How many NATS subscriptions a replica without a cluster needs on its connection. docs/reference/serve.md lists them.
import type { DurableKind } from '../resources/index.ts';

const FOR_REPLICA = 50;
/** Its ping, the ping of this replica, the progress of its upgrade, and two consumers while it is read or followed. */
const FOR_KIND = 5;

export function subscriptionsNeeded(definitions: readonly DurableKind[]): number {
  let count = FOR_REPLICA;
  for (const { presence, subscribes } of definitions) {
    count += FOR_KIND;
    if (presence) count += 1;
    if (subscribes) count += 1 + subscribes.length;
  }
  return count;
}
