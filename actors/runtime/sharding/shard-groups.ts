// Kinds whose actors run in a user's service: their subjects, and whether such a service is running.
import type { Bus } from '../../../messaging/ports.ts';
import { type Subjects, subjectsOf } from '../../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';

const PING_MS = 1_000;

/** The hosts of a user's kind have their own heartbeats and mailbox subjects. */
export function subjectsFor(cluster: string, hostedKind: string | undefined): Subjects {
  const subjects = subjectsOf(cluster);
  return hostedKind === undefined ? subjects : { ...subjects, ...subjects.hosted(hostedKind) };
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

export async function checkHosted(bus: Bus, subjects: Subjects, { plural, kind }: Kind): Promise<void> {
  if (await hasHost(bus, subjects, plural)) return;
  const fix = 'start the service that passes it to hostKinds()';
  throw new TroupeError(
    'NO_HOST',
    `no running service hosts the kind ${kind}, so its objects are read-only: ${fix}`,
  );
}

export function answerPings(bus: Bus, subjects: Subjects, plural: string, until: AbortSignal): void {
  const pings = bus.subscribe(subjects.hosted(plural).ping, (message) => message.respond(new Uint8Array()));
  until.addEventListener('abort', () => pings.unsubscribe());
}
