// Finds JetStream streams that capture a cluster's requests.
import { type Check, ok, warning } from '../../daemon/checks/check.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import type { ApiError } from '../../messaging/nats/jetstream-errors.ts';
import type { Bus } from '../../messaging/ports.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { hasCode } from '../../schemas/errors.ts';

const TIMEOUT_MS = 2_000;
const REQUEST_FAMILIES = ['api', 'mail', 'node', 'from', 'beat', 'join', 'trust', 'storage'];

export async function streamChecks(bus: Bus, cluster: string): Promise<Check[]> {
  const subjects = subjectsOf(cluster);
  const names = new Set<string>();
  try {
    for (const family of REQUEST_FAMILIES) {
      const query = encode({ subject: `${subjects.root}.${family}.>` });
      const reply = await bus.request('$JS.API.STREAM.NAMES', query, { timeoutMs: TIMEOUT_MS });
      const { streams, error } = decode(reply.data) as { streams?: string[] | null; error?: ApiError };
      if (error) return [ok('streams', `not checked: ${error.description}`)];
      for (const name of streams ?? []) names.add(name);
    }
  } catch (error) {
    if (!hasCode(error, 'FORBIDDEN', 'TIMEOUT', 'UNAVAILABLE')) throw error;
    return [ok('streams', `not checked: ${error.message}`)];
  }
  if (names.size === 0) return [ok('streams', "none captures the cluster's requests")];
  return [...names].map((name) =>
    warning(
      'streams',
      `stream "${name}" captures the cluster's requests, which can contain Secrets, and slows failover`,
      `limit its subjects to ${subjects.facts()} and purge it`,
    ),
  );
}
