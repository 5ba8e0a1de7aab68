// Starts a joining machine: requests the credential, writes a plan, starts a background supervisor for the host or
// agent, and waits until it is active in the cluster. `down` removes it again.

import { existsSync } from 'node:fs';
import { connectNats } from '../../messaging/nats/index.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { loadContext } from '../context.ts';
import { spawnRole } from '../parts.ts';
import { makePlace, namesOf, type Place, placeOf, readPlan, type Settings, writePlan } from '../place.ts';
import { lastWords } from '../ready.ts';
import { isAlive, SUPERVISE } from '../roles.ts';
import { checkSameRuntime, supervisorOf } from '../start.ts';
import { checkNamesAreFree, removeStateFiles } from '../state-files.ts';
import { UsageError } from '../usage-error.ts';
import { clusterHears } from './heard.ts';
import { hasJoined, type JoinOptions, joinCluster } from './join.ts';
import { joinPreflight } from './preflight.ts';
import type { JoinToken } from './token-text.ts';

export interface StartJoinedOptions extends Omit<JoinOptions, 'place' | 'token'> {
  /** Not needed if this machine has joined before. */
  readonly token: JoinToken | undefined;
  readonly directory: string;
  readonly plan: Settings;
  readonly withinMs: number;
  /** Receives progress messages. */
  readonly say: (line: string) => void;
}

export interface Started {
  readonly cluster: string;
  /** True if the machine had joined before and reused its credential. */
  readonly again: boolean;
}

/** Errors: those of joining; `TIMEOUT`, with the end of the logs, if the process does not become ready. */
export async function startJoined(options: StartJoinedOptions): Promise<Started> {
  const { directory, role, name } = options;
  const former = readPlan(placeOf(directory));
  if (former && (former.joined?.role !== role || former.joined.name !== name)) {
    const what = former.joined ? `${former.joined.role} "${former.joined.name}"` : 'something else';
    throw new UsageError(`${directory} belongs to ${what}: choose another --directory`, role);
  }
  if (supervisorOf(placeOf(directory).directory) !== undefined) {
    throw new UsageError(
      `${role} "${name}" is already running from ${directory}: run "troupe stop" first`,
      role,
    );
  }
  if (former) checkSameRuntime(directory, options.plan, former);
  else checkNamesAreFree(directory, { joined: { role } });
  const again = former !== undefined && (await isStillIn(options));
  const place = placeOf(directory);
  if (again) {
    options.say(`${role} "${name}" has already joined: starting with its saved credential and settings`);
    writePlan(place, { ...former, ...options.plan });
  } else await joinAnew(options);
  for (const warning of await joinPreflight(place, options.clock)) options.say(`WARNING: ${warning}`);
  await untilHeard(options, place);
  return { cluster: readPlan(place)!.cluster, again };
}

/**
 * Checks the saved credential. If the cluster is unreachable it is assumed valid, and the started process waits for the
 * cluster.
 */
async function isStillIn({ directory, role, name, token, clock }: StartJoinedOptions): Promise<boolean> {
  const place = placeOf(directory);
  const context = await loadContext(place.context);
  if (context && hasJoined(place, role, clock.now())) {
    const { server, creds, ca } = context;
    const ports = { clock, random: systemRandom(), trace: silentTrace };
    try {
      const nats = await connectNats({
        ...ports,
        servers: server.split(','),
        creds,
        ca,
        name: 'troupe join',
      });
      await nats.close();
      return true;
    } catch (error) {
      if (!hasCode(error, 'UNAUTHORIZED')) return true;
    }
  }
  if (token) return false;
  const text = `the credential of ${role} "${name}" is no longer valid: join with a new token`;
  throw new TroupeError('UNAUTHORIZED', text);
}

async function joinAnew(options: StartJoinedOptions): Promise<void> {
  const { directory, role, name, token } = options;
  if (!token) {
    const how = 'a token is needed: --token-file FILE, --token - or TROUPE_TOKEN';
    throw new UsageError(how, role);
  }
  const isNew = !existsSync(directory);
  const place = makePlace(directory);
  try {
    await joinCluster({ ...options, token, place });
  } catch (error) {
    // A failed join leaves no files behind.
    if (isNew) await removeStateFiles(place.directory, { joined: { role } }, []);
    throw error;
  }
  writePlan(place, {
    ...options.plan,
    ...namesOf(place.directory),
    cluster: token.cluster,
    node: name,
    privateServer: false,
    syncAlways: false,
    joined: { role, name },
  });
}

/** Starts the supervisor, and waits until the host or node is active in the cluster. */
async function untilHeard(options: StartJoinedOptions, place: Place): Promise<void> {
  const { role, name, clock, signal, withinMs } = options;
  const supervisor = spawnRole('up', [SUPERVISE], place);
  supervisor.release();
  const until = clock.monotonic() + withinMs;
  const context = (await loadContext(place.context))!;
  const isOver = () =>
    !supervisor.pid || !isAlive(supervisor.pid) || signal.aborted || clock.monotonic() >= until;
  if (await clusterHears({ context, role, name, place, clock, isOver })) return;
  if (signal.aborted) throw new TroupeError('TIMEOUT', 'interrupted');
  throw new TroupeError(
    'TIMEOUT',
    `${role} "${name}" is not ready within ${withinMs / 1_000} s${lastWords(place)}`,
  );
}
