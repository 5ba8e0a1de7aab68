// `troupe node`: runs the node agent in the foreground. Containers keep running when the agent exits, unless `--drain`
// is given.
import type { Command } from 'commander';
import { contextPath, DEFAULT_CLUSTER, DIRECTORY_HELP, defaultStateDirectory } from '../../daemon/context.ts';
import { runNode } from '../../daemon/node-process.ts';
import { computerName } from '../../daemon/start.ts';
import { jsonTrace } from '../../messaging/system/index.ts';
import type { CommandDefinition } from '../command.ts';
import { declareJoin, type JoinFlags, runJoinCommand } from '../join/command.ts';
import { joinIfNeeded } from '../join/foreground.ts';
import {
  declareNodeLimits,
  type NodeLimitFlags,
  parseEvictionHard,
  parseImageGcFlags,
  parseNodeIpFlag,
  parseNodeLimits,
  parseReservedFlags,
} from '../up/node-flags.ts';
import { declareProxy, parseProxyFlags } from '../up/proxy-flags.ts';
import { parseRegistryFlags } from '../up/registry-flags.ts';
import { declareSavedFlags } from '../up/remembered-flags.ts';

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
    ),
  run: async (session, [action], flags) => {
    const { io, clock, globals, version } = session;
    if (action !== undefined) return runJoinCommand(session, 'node', action, flags);
    const cluster = globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
    const contextFile = globals.contextFile ?? contextPath(cluster, io.env);
    const directory = flags.directory ?? defaultStateDirectory(cluster, io.env);
    const trace = jsonTrace({ sink: io.stderr, clock });
    const name = flags.name ?? computerName();
    const { criSocket, drain } = flags;
    const { signal } = io;
    const { registriesFile, sandboxImage } = parseRegistryFlags(flags, 'node');
    await joinIfNeeded({ flags, role: 'node', name, directory, contextFile, io, clock, trace });
    await runNode({
      name,
      contextFile,
      directory,
      version: `v${version}`,
      criSocket,
      drain,
      registriesFile,
      sandboxImage,
      nodeIp: parseNodeIpFlag(flags, 'node'),
      limits: parseNodeLimits(flags, 'node'),
      imageThresholds: parseImageGcFlags(flags, 'node'),
      evictionHard: parseEvictionHard(flags, 'node'),
      reserved: parseReservedFlags(flags, 'node'),
      proxy: parseProxyFlags(flags, 'node'),
      clock,
      trace,
      signal,
    });
    return 0;
  },
};
