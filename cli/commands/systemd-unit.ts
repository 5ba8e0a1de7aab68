// `troupe systemd-unit`: prints a service unit for a state directory.

import type { Command } from 'commander';
import { DEFAULT_CLUSTER, defaultStateDirectory } from '../../daemon/context.ts';
import { clusterFlags } from '../../daemon/printed-command.ts';
import { readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { isShuttingDown, SHUTDOWN_GRACE_SECONDS, unitText } from '../../daemon/supervision/systemd-unit.ts';
import { terminateForShutdown, terminateUnitProcesses } from '../../daemon/take-down.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { CommandDefinition } from '../command.ts';
import { Progress } from '../up/progress.ts';

interface UnitFlags {
  readonly directory?: string;
  readonly stop?: boolean;
  readonly shutdown?: boolean;
}

export const command: CommandDefinition<UnitFlags> = {
  declare: (on: Command) =>
    on
      .option('--directory <path>', 'the state directory (default: /var/lib/troupe/<cluster>)')
      .addOption(on.createOption('--stop').hideHelp())
      .addOption(on.createOption('--shutdown').hideHelp()),
  run: async ({ io, globals, clock }, _args, flags) => {
    const cluster = globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
    const paths = statePaths(flags.directory ?? defaultStateDirectory(cluster, io.env));
    const options = { directory: paths.directory, clock, progress: new Progress(io.stderr, clock) };
    if (flags.shutdown && (await isShuttingDown()))
      await terminateForShutdown({ ...options, maxGraceSeconds: SHUTDOWN_GRACE_SECONDS });
    if (flags.stop) await terminateUnitProcesses(options);
    if (flags.shutdown || flags.stop) return 0;
    const plan = readPlan(paths);
    if (!plan) {
      throw new TroupeError(
        'SETUP',
        `${paths.directory} holds no cluster: ` +
          `run "troupe up --detach${clusterFlags(cluster, paths.directory, io.env)}" or join one first`,
      );
    }
    io.stdout.write(unitText(paths, plan, io.env.NATS_SERVER));
    return 0;
  },
};
