// `troupe stop`: terminates the cluster's processes and containers on this computer and keeps its data.
import type { Command } from 'commander';
import { DEFAULT_CLUSTER, DIRECTORY_HELP, defaultStateDirectory } from '../../daemon/context.ts';
import { readPlan, statePaths } from '../../daemon/state-directory.ts';
import { stopCluster } from '../../daemon/take-down.ts';
import type { CommandDefinition } from '../command.ts';
import { Progress } from '../up/progress.ts';

export const command: CommandDefinition<{ readonly directory?: string }> = {
  declare: (on: Command) => on.option('--directory <path>', DIRECTORY_HELP),
  run: async (session, _args, flags) => {
    const { io, clock, globals } = session;
    const cluster = globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
    const paths = statePaths(flags.directory ?? defaultStateDirectory(cluster, io.env));
    const { directory } = paths;
    const plan = readPlan(paths);
    if (!(await stopCluster({ directory, clock, progress: new Progress(io.stderr, clock) })))
      return session.print(`cluster "${cluster}" is not up`);
    session.print(`cluster "${plan?.cluster ?? cluster}" is stopped on this machine; its data is kept`);
    const start = plan?.joined ? `${plan.joined.role} join` : 'up --detach';
    if (plan) session.print(`Start it again with: troupe ${start} --directory ${directory}`);
  },
};
