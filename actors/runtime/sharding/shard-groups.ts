// A shard group is the set of hosts that run one kind, such as the replicas of a user's service. It is named by the
// kind's plural, and has its own shards, heartbeats and mailbox subjects.
import type { Bus } from '../../../messaging/ports.ts';
import { type Subjects, subjectsOf } from '../../../messaging/subjects.ts';
import { hasCode } from '../../../schemas/errors.ts';

const PING_MS = 1_000;

/** Without a group, the subjects of the cluster's own hosts. */
export function subjectsFor(cluster: string, shardGroup: string | undefined): Subjects {
  const subjects = subjectsOf(cluster);
  return shardGroup === undefined ? subjects : { ...subjects, ...subjects.hosted(shardGroup) };
}

/** False only when NATS reports no responders. A slow host counts as running. */
export async function hasHost(bus: Bus, subjects: Subjects, plural: string): Promise<boolean> {
  try {
    await bus.request(subjects.hosted(plural).ping, new Uint8Array(), { timeoutMs: PING_MS });
    return true;
  } catch (error) {
    if (!hasCode(error, 'UNAVAILABLE')) return true;
    // Throws if this connection itself is down.
    await bus.flush();
    return false;
  }
}

export function answerPings(bus: Bus, subjects: Subjects, plural: string, until: AbortSignal): void {
  const pings = bus.subscribe(subjects.hosted(plural).ping, (message) => message.respond(new Uint8Array()));
  until.addEventListener('abort', () => pings.unsubscribe());
}
