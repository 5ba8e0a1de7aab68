// Joining as a process in the foreground does it, as one that systemd or a lab's machine starts at each boot: by its
// token the first time, and with the credential from then on. Waits for the cluster, since machines start in any
// order.

import type { JoinRole } from '../../actors/cluster/joining/token.ts';
import { hasJoined, joinCluster } from '../../daemon/join/join.ts';
import { makePlace } from '../../daemon/place.ts';
import type { Clock, Trace } from '../../messaging/ports.ts';
import { backOff } from '../../schemas/back-off.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { Io } from '../io.ts';
import { givenToken, isGiven, type TokenFlags } from './given-token.ts';

const FIRST_RETRY_MS = 100;
const MOST_RETRY_MS = 2_000;

export interface ForegroundOptions {
  readonly flags: TokenFlags;
  readonly role: JoinRole;
  readonly name: string;
  readonly directory: string;
  readonly contextFile: string;
  readonly io: Io;
  readonly clock: Clock;
  readonly trace: Trace;
}

/** Without a token nothing happens. Errors: those of joining, but for a cluster that is not there yet. */
export async function joinFirst(options: ForegroundOptions): Promise<void> {
  const { flags, role, name, directory, contextFile, io, clock, trace } = options;
  if (!isGiven(flags, io)) return;
  const place = makePlace(directory);
  if (hasJoined(place, role, clock.now())) {
    trace.log('info', 'already joined: starting with the saved credential', { role, name });
    return;
  }
  const token = await givenToken(flags, io, role);
  const { signal } = io;
  for (let failures = 0; ; failures += 1) {
    try {
      await joinCluster({ token, role, name, place, contextFile, clock, signal });
      trace.log('info', 'has joined', { role, name, cluster: token.cluster });
      return;
    } catch (error) {
      if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'CONFLICT') || signal.aborted) throw error;
      trace.log('warn', 'has not joined yet', { message: error.message });
    }
    await clock.sleep(backOff(failures, FIRST_RETRY_MS, MOST_RETRY_MS), signal);
  }
}
