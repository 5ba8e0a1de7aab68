// Runs `troupe node join` and `troupe host join`.

import { existsSync } from 'node:fs';
import type { JoinRole } from '../../actors/cluster/joining/token.ts';
import { DEFAULT_CLUSTER, defaultStateDirectory } from '../../daemon/context.ts';
import { computerName } from '../../daemon/node/computer-name.ts';
import { shellWord } from '../../daemon/printed-command.ts';
import { committedPlan } from '../../daemon/state/plan-trial.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { tracingSettings } from '../../daemon/tracing/settings.ts';
import { UsageError } from '../errors.ts';
import { forgetTlsSans } from '../gateway/forget-names.ts';
import { parseDuration } from '../print/time.ts';
import type { Session } from '../session.ts';
import { TAINTS_UNCHANGED } from '../up/node-flags.ts';
import { droppedLine, flagName, inheritedLine, mergeFlags, type SavedFlags } from '../up/remembered-flags.ts';
import { checkRuntime, parseSettings } from '../up/settings.ts';
import { givenNodeConnection } from './connection.ts';
import { type JoinFlags, parseRuntime } from './flags.ts';
import { hasJoinToken, readJoinToken } from './token-source.ts';

export async function runJoinCommand(
  session: Session,
  role: JoinRole,
  action: string,
  flags: JoinFlags,
): Promise<number> {
  const { io, clock } = session;
  if (action !== 'join') throw new UsageError(`unknown action "${action}": use join`, role, { verb: action });
  const withinMs = parseDuration(flags.wait ?? '60s');
  if (!withinMs || withinMs <= 0)
    throw new UsageError(`invalid --wait "${flags.wait}": use a duration`, role);
  // Report a mistyped flag before waiting for a token on standard input.
  parseSettings(flags, role, parseRuntime(flags, role));
  const token = hasJoinToken(flags, io)
    ? await readJoinToken(flags, io, role, session.globals.cluster)
    : undefined;
  const cluster = token?.cluster ?? session.globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
  const directory = flags.directory ?? defaultStateDirectory(cluster, io.env);
  const previous = committedPlan(statePaths(directory));
  const merged = mergeFlags(flags, previous?.joined?.role === role ? previous : undefined);
  if (merged.inherited.length > 0) session.warn(inheritedLine(merged.inherited));
  if (previous && merged.changed.includes('--node-taint')) session.warn(`WARNING: ${TAINTS_UNCHANGED}`);
  const hasContext = token !== undefined || existsSync(statePaths(directory).context);
  const connection =
    role === 'node'
      ? await givenNodeConnection(session, token?.cluster ?? previous?.cluster ?? cluster, hasContext)
      : undefined;
  const planWith = (inherited: SavedFlags) => {
    const { flags: all, saved } = mergeFlags({ ...inherited, ...merged.flags });
    const names = Object.keys(inherited).filter((name) => !(name in merged.flags));
    if (names.length > 0) session.warn(`using the cluster's flags: ${names.map(flagName).join(', ')}`);
    return { ...parseSettings(all, role, parseRuntime(all, role), previous, directory), flags: saved };
  };
  const plan = planWith({});
  await checkRuntime(plan);
  const name = flags.name ?? previous?.joined?.name ?? defaultName(role);
  const { startJoined } = await import('../../daemon/join/start.ts');
  const started = await startJoined({
    token,
    connection: connection ?? (flags.forget?.includes('server') ? 'forget' : undefined),
    role,
    name,
    directory,
    log: (line) => session.print(line),
    clock,
    signal: io.signal,
    withinMs,
    plan,
    planWith,
    basedOn: previous,
  });
  if (flags.forget?.includes('tlsSan')) await forgetTlsSans(session, statePaths(directory));
  for (const warning of tracingSettings(io.env).warnings) session.warn(`WARNING: ${warning}`);
  const running = merged.changed.length > 0 ? 'has the new flags, in' : 'is already running in';
  const how = started.wasRunning ? running : started.isRejoin ? 'has rejoined' : 'has joined';
  session.print(`${role} "${name}" ${how} cluster "${started.cluster}"`);
  if (merged.dropped.length > 0) session.print(droppedLine(merged.dropped));
  if (role === 'host' && previous) {
    const paths = statePaths(directory);
    const { shareSettings } = await import('../up/shared-settings.ts');
    const change = { paths, previous, plan: committedPlan(paths)!, changed: merged.changed };
    for (const warning of await shareSettings(session, change)) session.warn(`WARNING: ${warning}`);
  }
  session.print(`It runs in the background; troupe stop --directory ${shellWord(directory)} stops it.`);
  return 0;
}

function defaultName(role: JoinRole): string {
  return role === 'host' ? `${computerName()}-host` : computerName();
}
