// `troupe stop`: terminates the cluster's processes and containers on this computer and keeps its data.

import type { Command } from 'commander';
import { DEFAULT_CLUSTER, DIRECTORY_HELP, defaultStateDirectory } from '../../daemon/context.ts';
import { shellWord } from '../../daemon/printed-command.ts';
import { readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { stopCluster } from '../../daemon/take-down.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { parseGracePeriod } from '../up/grace-period-flag.ts';
import { Progress } from '../up/progress.ts';
import { withInterrupt } from '../up/signals.ts';

interface StopFlags {
  readonly directory?: string;
  readonly gracePeriod?: string;
  readonly keepContainers?: boolean;
}

export const command: CommandDefinition<StopFlags> = {
  declare: (on: Command) =>
    on
      .option(
        '--grace-period <seconds>',
        'maximum seconds for each pod to terminate (default: its own setting)',
      )
      .option('--keep-containers', 'leave the containers running, as for an upgrade')
      .option('--directory <path>', DIRECTORY_HELP),
  run: async (session, _args, flags) => {
    const { io, clock, globals } = session;
    const { keepContainers } = flags;
    const maxGraceSeconds = parseGracePeriod(flags.gracePeriod, 'stop');
    if (keepContainers && maxGraceSeconds !== undefined)
      throw new UsageError('--grace-period cannot be combined with --keep-containers', 'stop');
    const cluster = globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
    const paths = statePaths(flags.directory ?? defaultStateDirectory(cluster, io.env));
    const { directory } = paths;
    const plan = readPlan(paths);
    const options = {
      directory,
      clock,
      maxGraceSeconds,
      keepContainers,
      progress: new Progress(io.stderr, clock),
    };
    if (!(await withInterrupt(clock, io.signal, (interrupt) => stopCluster({ ...options, interrupt }))))
      return session.print(`cluster "${cluster}" is not up`);
    session.print(`cluster "${plan?.cluster ?? cluster}" is stopped on this machine; its data is kept`);
    if (keepContainers && plan?.runtime === 'containerd' && plan.joined?.role !== 'host')
      session.print('Its containers keep running, without probes or restarts.');
    if (plan?.embedded) return session.print('To start it again, run the program that embeds it.');
    const start = plan?.joined ? `${plan.joined.role} join` : 'up --detach';
    if (plan) session.print(`Start it again with: troupe ${start} --directory ${shellWord(directory)}`);
  },
};
