// Keeps host names unique, because two hosts with one name would keep taking shards from each other. A starting host
// first pings its own name. If that misses a duplicate (both start at once, or the other was paused or disconnected),
// heartbeats reveal it, and the newer process stays.
import type { Bus, Clock } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { RuntimeLimits } from '../limits.ts';

const EMPTY = new Uint8Array(0);
const PING_RETRY_MS = 100;

/** Identifies one process among all that have used a host name. */
export interface HostIncarnation {
  readonly incarnation: string;
  /** The revision of the leases bucket at its start, which increases with every lease write. Undefined until loaded. */
  readonly since?: number;
}

export interface NameOptions {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly subjects: Subjects;
  readonly host: string;
  readonly limits: RuntimeLimits;
}

/** Resolves when no host responds under the name. A stopping host gets time to hand over. Errors: `SETUP`. */
export async function untilNameIsFree(options: NameOptions): Promise<void> {
  const { bus, clock, subjects, host, limits } = options;
  const until = clock.monotonic() + limits.leaseMs;
  while (await isHostResponding(host, { bus, subjects, withinMs: limits.heartbeatMs })) {
    if (clock.monotonic() >= until) throw hostNameTakenError(host);
    await clock.sleep(PING_RETRY_MS);
  }
}

/** True if a host with that name responds on its ping subject. */
export async function isHostResponding(
  host: string,
  { bus, subjects, withinMs }: Pick<NameOptions, 'bus' | 'subjects'> & { readonly withinMs: number },
): Promise<boolean> {
  try {
    await bus.request(subjects.hostPresence(host), EMPTY, { timeoutMs: withinMs });
    return true;
  } catch (error) {
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return false;
    throw error;
  }
}

/** True if the first process started after the second. Both compute the same result. False while it is unknown. */
export function isNewerIncarnation(one: HostIncarnation, other: HostIncarnation): boolean {
  if (one.since === undefined || other.since === undefined) return false;
  return one.since === other.since ? one.incarnation > other.incarnation : one.since > other.since;
}

export function hostNameTakenError(host: string): TroupeError {
  return new TroupeError('SETUP', `host "${host}" is already running: choose another name`);
}
