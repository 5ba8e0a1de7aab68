// `troupe node`: runs the node agent in the foreground. Containers keep running when the agent exits, unless `--drain`
// is given.

import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { contextPath, DEFAULT_CLUSTER, DIRECTORY_HELP, defaultStateDirectory } from '../../daemon/context.ts';
import { collectStreamBuffers } from '../../daemon/heap.ts';
import { runNode } from '../../daemon/node/node-process.ts';
import { computerName } from '../../daemon/start.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { jsonTrace } from '../../messaging/system/index.ts';
import type { CommandDefinition } from '../command.ts';
import { declareJoin, type JoinFlags, parseRuntime, runJoinCommand } from '../join/command.ts';
import { givenNodeConnection } from '../join/connection.ts';
import { joinIfNeeded } from '../join/foreground.ts';
import { hasJoinToken } from '../join/token-source.ts';
import { declareNodeLimits, type NodeLimitFlags } from '../up/node-flags.ts';
import { declareProxy } from '../up/proxy-flags.ts';
import { declareSavedFlags } from '../up/remembered-flags.ts';
import { parseSettings } from '../up/settings.ts';

interface NodeFlags extends NodeLimitFlags, JoinFlags {
  readonly name?: string;
  readonly directory?: string;
  readonly criSocket?: string;
  readonly drain?: boolean;
}

export const command: CommandDefinition<NodeFlags> = {
  declare: (on: Command) =>
    declareSavedFlags(
      declareJoin(declareProxy(declareNodeLimits(on)), 'node')
        .option('--directory <path>', DIRECTORY_HELP)
        .option('--name <name>', 'node name (default: the hostname)')
        .option('--cri-socket <path>', 'use an existing CRI runtime and its pod network')
        .option('--drain', 'also stop the containers when the agent is stopped'),
      ['server'],
    ),
  run: async (session, [action], flags) => {
    const { io, clock, globals, version } = session;
    if (action !== undefined) return runJoinCommand(session, 'node', action, flags);
    const cluster = globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
    const directory = flags.directory ?? defaultStateDirectory(cluster, io.env);
    // `troupe node join --directory` saves the context in that directory.
    const candidates = [contextPath(cluster, io.env), statePaths(directory).context];
    const contextFile = globals.contextFile ?? candidates.find(existsSync) ?? candidates[0]!;
    const trace = jsonTrace({ sink: io.stderr, clock });
    const name = flags.name ?? computerName();
    const { criSocket, drain } = flags;
    const { signal } = io;
    const settings = parseSettings(flags, 'node', parseRuntime(flags, 'node'), undefined, directory);
    const { registriesFile, sandboxImage, nodeIp, limits, imageThresholds, evictionHard, reserved, proxy } =
      settings;
    const hasContext =
      hasJoinToken(flags, io) || globals.contextFile !== undefined || existsSync(contextFile);
    const given = await givenNodeConnection(session, cluster, hasContext);
    await joinIfNeeded({ flags, role: 'node', name, directory, contextFile, io, clock, trace });
    collectStreamBuffers();
    await runNode({
      name,
      contextFile,
      given,
      directory,
      version: `v${version}`,
      criSocket,
      drain,
      registriesFile,
      sandboxImage,
      runtime: flags.runtime === undefined ? undefined : settings.runtime,
      registryMirrors: flags.registryMirror && settings.registryMirrors,
      labels: settings.nodeLabels,
      taints: settings.nodeTaints,
      secretsOnDisk: settings.secretsOnDisk,
      volumeDirectory: settings.volumeDirectory,
      nodeIp,
      limits,
      imageThresholds,
      evictionHard,
      reserved,
      proxy,
      clock,
      trace,
      signal,
    });
    return 0;
  },
};
