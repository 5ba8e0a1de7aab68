// `troupe host`: runs a host, the process that runs actors, in the foreground. `troupe up` starts one host, and more
// can join from any computer.

import { dirname } from 'node:path';
import type { Command } from 'commander';
import { contextPath, DEFAULT_CLUSTER, defaultStateDirectory } from '../../daemon/context.ts';
import { apiAuthoritySecret } from '../../daemon/gateway/certificates.ts';
import { collectStreamBuffers, limitHeapGrowth } from '../../daemon/heap.ts';
import { runHost } from '../../daemon/host-process.ts';
import { joinedName } from '../../daemon/join/saved-credential.ts';
import { computerName } from '../../daemon/node/computer-name.ts';
import { privateServerSyncs, readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { untilReleased } from '../../daemon/supervision/standby.ts';
import { answerWatchdog } from '../../daemon/supervision/watchdog.ts';
import { jsonTrace } from '../../messaging/system/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { CommandDefinition } from '../command.ts';
import { declareApi, parseApiListen, parseTlsSans } from '../gateway/flag.ts';
import { declareJoin, type JoinFlags } from '../join/flags.ts';
import { contextFileOf, inheritedFlags, joinIfNeeded } from '../join/foreground.ts';
import { hasJoinToken } from '../join/token-source.ts';
import { declareAudit, parseAuditFlags } from '../up/audit-flags.ts';
import { declareClusterLimits, parseClusterLimits } from '../up/cluster-limit-flags.ts';
import { declareLiveness, parseLivenessFlags } from '../up/liveness-flags.ts';
import { declareSavedFlags } from '../up/remembered-flags.ts';
import { declareReplicas, parseReplicasFlag } from '../up/replicas.ts';
import { declareRetention, parseFactRetention, parseHistoryRetention } from '../up/retention-flags.ts';
import { declareServices, parseLoadBalancerPool, parseServiceRangeFlags } from '../up/service-flags.ts';

interface HostFlags extends JoinFlags {
  readonly name?: string;
  readonly directory?: string;
  readonly replicas?: string;
}

export const command: CommandDefinition<HostFlags> = {
  declare: (on: Command) =>
    declareSavedFlags(
      declareJoin(
        declareApi(
          declareServices(
            declareLiveness(declareReplicas(declareRetention(declareClusterLimits(declareAudit(on))))),
          ),
        ),
        'host',
      )
        .option('--name <name>', 'host name, unique in the cluster (default: <hostname>-host)')
        .addOption(on.createOption('--directory <path>').hideHelp()),
    ),
  run: async (session, [action], flags) => {
    const { io, clock, globals } = session;
    if (action !== undefined) {
      const { runJoinCommand } = await import('../join/command.ts');
      return runJoinCommand(session, 'host', action, flags);
    }
    if (!(await untilReleased(io.signal))) return 0;
    const cluster = globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
    const stateDirectory = flags.directory ?? defaultStateDirectory(cluster, io.env);
    const own = { flags, role: 'host', directory: stateDirectory, io, clock } as const;
    const contextFile = globals.contextFile ?? contextFileOf(own, contextPath(cluster, io.env));
    const name =
      flags.name ??
      (await joinedName(statePaths(stateDirectory), 'host', contextFile)) ??
      `${computerName()}-host`;
    const trace = jsonTrace({ sink: io.stderr, clock });
    const plan = flags.directory ? readPlan(statePaths(flags.directory)) : undefined;
    const syncAlways = flags.directory ? privateServerSyncs(statePaths(flags.directory), plan) : undefined;
    const replicas = parseReplicasFlag(flags.replicas, 'host');
    const services = parseServiceRangeFlags(flags, 'host') ?? plan?.services;
    const loadBalancerPool = parseLoadBalancerPool(flags, 'host') ?? plan?.loadBalancerPool;
    const apiListen = parseApiListen(flags, 'host');
    const tlsSans = parseTlsSans(flags, 'host') ?? plan?.tlsSans;
    // A mistyped flag must not use up the token.
    for (const parse of [parseLivenessFlags, parseAuditFlags]) parse(flags, 'host');
    const { signal } = io;
    await joinIfNeeded({ ...own, name, cluster: globals.cluster, contextFile, trace });
    const all = plan ? flags : { ...inheritedFlags(stateDirectory), ...flags };
    const liveness = parseLivenessFlags(all, 'host') ?? plan?.liveness;
    const audit = parseAuditFlags(all, 'host') ?? plan?.audit;
    // A supervised cluster's own host is the only one that manages the keys in its directory.
    const hasJoined = hasJoinToken(flags, io) && !readPlan(statePaths(stateDirectory));
    const directory = flags.directory ?? (hasJoined ? stateDirectory : undefined);
    const apiFlag = apiListen ? '--api-listen' : tlsSans && '--tls-san';
    const apiDirectory =
      apiFlag && !flags.directory ? keysFor(apiFlag, directory ?? dirname(contextFile)) : undefined;
    const ports = { clock, trace, signal };
    const historyRetention = parseHistoryRetention(flags, 'host') ?? plan?.historyRetention;
    const factRetention = parseFactRetention(flags, 'host') ?? plan?.factRetention;
    const limits = { ...plan?.clusterLimits, ...parseClusterLimits(all, 'host') };
    const given = { limits, historyRetention, replicas, liveness, services, loadBalancerPool, apiListen };
    limitHeapGrowth();
    collectStreamBuffers();
    answerWatchdog();
    await runHost({
      name,
      contextFile,
      directory,
      isSupervised: plan !== undefined,
      apiDirectory,
      syncAlways,
      factRetention,
      apiOnly: plan?.apiOnly,
      audit,
      tlsSans,
      ...given,
      ...ports,
    });
    return 0;
  },
};

/** Returns the directory. Errors: `SETUP` if it has no keys from which the API's certificates can be issued. */
function keysFor(flag: string, directory: string): string {
  const paths = statePaths(directory);
  if (apiAuthoritySecret(paths, readPlan(paths)) !== undefined) return directory;
  const remedy = 'Run this host on a machine that has them, or join with the token of a signing host';
  throw new TroupeError('SETUP', `${flag} needs the cluster's keys, and ${directory} has none. ${remedy}`);
}
