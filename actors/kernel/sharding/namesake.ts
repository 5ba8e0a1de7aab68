// One name, one host: two that live under the same would take every shard from each other for ever. Who begins asks
// first whether somebody answers by its name. Where that says nothing, since both begin at once or the other one was
// paused or cut off, heartbeats tell: the later one stays.
import type { Bus, Clock } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { KernelLimits } from '../limits.ts';

const EMPTY = new Uint8Array(0);
const ASK_AGAIN_MS = 100;

/** A process as a host, among all that have had its name. */
export interface Life {
  readonly incarnation: string;
  /** Revision of the leases when it began, which grows with every claim; undefined before that is known. */
  readonly since?: number;
}

export interface NameOptions {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly subjects: Subjects;
  readonly host: string;
  readonly limits: KernelLimits;
}

/** Resolves when nobody answers by the name: one that ends has time to hand over. Errors: `SETUP`. */
export async function untilNameIsFree(options: NameOptions): Promise<void> {
  const { bus, clock, subjects, host, limits } = options;
  const until = clock.monotonic() + limits.leaseMs;
  while (await answersAs(host, { bus, subjects, withinMs: limits.heartbeatMs })) {
    if (clock.monotonic() >= until) throw nameTaken(host);
    await clock.sleep(ASK_AGAIN_MS);
  }
}

/** Whether a host of that name answers. */
export async function answersAs(
  host: string,
  { bus, subjects, withinMs }: Pick<NameOptions, 'bus' | 'subjects'> & { readonly withinMs: number },
): Promise<boolean> {
  try {
    await bus.request(subjects.hostHere(host), EMPTY, { timeoutMs: withinMs });
    return true;
  } catch (error) {
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return false;
    throw error;
  }
}

/** Whether the first began after the second; each process comes to the same answer. False while it is not known. */
export function isLater(one: Life, other: Life): boolean {
  if (one.since === undefined || other.since === undefined) return false;
  return one.since === other.since ? one.incarnation > other.incarnation : one.since > other.since;
}

export function nameTaken(host: string): TroupeError {
  return new TroupeError('SETUP', `host "${host}" is already running: choose another --name`);
}
