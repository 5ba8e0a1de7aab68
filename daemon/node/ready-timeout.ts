// Limits how long an embedded cluster waits for its real node.
import type { ManagedAgent } from '../../actors/node/agent/agent-handle.ts';
import type { Clock, Trace } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { slowdown } from '../../messaging/system/load.ts';
import { TroupeError } from '../../schemas/errors.ts';

const READY_MS = 60_000;
/** Allows for hundreds of pods, and for calls to the runtime that miss their deadline and are repeated. */
const ADOPTION_MS = 300_000;
const REPORT_MS = 20_000;

/** The time of adoption has a limit of its own. Both limits grow with the computer's load. Errors: `TIMEOUT`. */
export async function untilReady(
  ready: Promise<void>,
  agent: Pick<ManagedAgent, 'node' | 'hasAdopted'>,
  { clock, trace }: { readonly clock: Clock; readonly trace: Trace },
): Promise<void> {
  const [done, startedAt] = [new AbortController(), clock.monotonic()];
  const waitedMs = () => Math.round(clock.monotonic() - startedAt);
  let adoptionMs = 0;
  const isLate = poll({ clock, delayMs: REPORT_MS, waitsFirst: true }, done.signal, () => {
    trace.log('warn', `still waiting for node ${agent.node} to be Ready`);
    if (agent.hasAdopted) return waitedMs() - adoptionMs >= READY_MS * slowdown();
    adoptionMs = waitedMs();
    return adoptionMs >= ADOPTION_MS * slowdown();
  });
  if (await Promise.race([ready.finally(() => done.abort()), isLate]))
    throw new TroupeError(
      'TIMEOUT',
      `node ${agent.node} was not Ready within ${waitedMs()} ms; run "troupe doctor"`,
    );
  await ready;
}
