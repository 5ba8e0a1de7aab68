// `troupe node`: runs the node agent in the foreground. Containers keep running when the agent exits, unless `--drain`
// is given.

import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { contextPath, DEFAULT_CLUSTER, DIRECTORY_HELP, defaultStateDirectory } from '../../daemon/context.ts';
import { collectStreamBuffers } from '../../daemon/heap.ts';
import { joinedName } from '../../daemon/join/saved-credential.ts';
import { computerName } from '../../daemon/node/computer-name.ts';
import { runNode } from '../../daemon/node/node-process.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { untilReleased } from '../../daemon/supervision/standby.ts';
import { answerWatchdog } from '../../daemon/supervision/watchdog.ts';
import { jsonTrace } from '../../messaging/system/index.ts';
import type { CommandDefinition } from '../command.ts';
import { givenNodeConnection } from '../join/connection.ts';
import { declareJoin, type JoinFlags, parseRuntime } from '../join/flags.ts';
import { contextFileOf, joinIfNeeded } from '../join/foreground.ts';
import { hasJoinToken } from '../join/token-source.ts';
import { declareNodeSettings, parseNodeFlags } from '../up/node-flags.ts';
import { declareSavedFlags } from '../up/remembered-flags.ts';

interface NodeFlags extends JoinFlags {
  readonly name?: string;
  readonly directory?: string;
  readonly drain?: boolean;
}

export const command: CommandDefinition<NodeFlags> = {
  declare: (on: Command) =>
    declareSavedFlags(
      declareJoin(declareNodeSettings(on), 'node')
        .option('--directory <path>', DIRECTORY_HELP)
        .option('--name <name>', 'node name (default: the hostname)')
        .option('--drain', 'when the agent is stopped, terminate its pods as "troupe stop" does'),
      ['server'],
    ),
  run: async (session, [action], flags) => {
    const { io, clock, globals, version } = session;
    if (action !== undefined) {
      const { runJoinCommand } = await import('../join/command.ts');
      return runJoinCommand(session, 'node', action, flags);
    }
    if (!(await untilReleased(io.signal))) return 0;
    const cluster = globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
    const directory = flags.directory ?? defaultStateDirectory(cluster, io.env);
    const own = { flags, role: 'node', directory, io, clock } as const;
    const contextFile = globals.contextFile ?? contextFileOf(own, contextPath(cluster, io.env));
    const trace = jsonTrace({ sink: io.stderr, clock });
    const name =
      flags.name ?? (await joinedName(statePaths(directory), 'node', contextFile)) ?? computerName();
    const { drain } = flags;
    const { signal } = io;
    const runtime = flags.runtime === undefined ? undefined : parseRuntime(flags, 'node');
    const config = parseNodeFlags(flags, 'node', directory);
    const hasContext =
      hasJoinToken(flags, io) || globals.contextFile !== undefined || existsSync(contextFile);
    const given = await givenNodeConnection(session, cluster, hasContext);
    await joinIfNeeded({ ...own, name, cluster: globals.cluster, contextFile, trace });
    collectStreamBuffers();
    answerWatchdog();
    await runNode({
      name,
      contextFile,
      given,
      directory,
      version: `v${version}`,
      drain,
      runtime,
      config,
      clock,
      trace,
      signal,
    });
    return 0;
  },
};
