// `troupe systemd-unit`: prints a service unit for a state directory.
import type { Command } from 'commander';
import { DEFAULT_CLUSTER, defaultStateDirectory } from '../../daemon/context.ts';
import { roleProcesses, terminateProcesses } from '../../daemon/roles.ts';
import { readPlan, type StateDirectory, statePaths } from '../../daemon/state-directory.ts';
import { unitText } from '../../daemon/systemd-unit.ts';
import { terminateServers } from '../../daemon/terminate-servers.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { CommandDefinition } from '../command.ts';

const STOP_MS = 10_000;

export const command: CommandDefinition<{ readonly directory?: string; readonly stop?: boolean }> = {
  declare: (on: Command) =>
    on
      .option('--directory <path>', 'the state directory (default: /var/lib/troupe/<cluster>)')
      .addOption(on.createOption('--stop').hideHelp()),
  run: async ({ io, globals, clock }, _args, flags) => {
    const cluster = globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
    const paths = statePaths(flags.directory ?? defaultStateDirectory(cluster, io.env));
    if (flags.stop) {
      await stopProcesses(paths, clock);
      return 0;
    }
    const plan = readPlan(paths);
    if (!plan) {
      throw new TroupeError(
        'SETUP',
        `${paths.directory} holds no cluster: run "troupe up --detach" or join one first`,
      );
    }
    io.stdout.write(unitText(paths, plan, io.env.NATS_SERVER));
    return 0;
  },
};

/** The unit's stop step: terminates Troupe's processes in order, and leaves containerd, pods and files alone. */
async function stopProcesses(paths: StateDirectory, clock: Clock): Promise<void> {
  const options = { clock, withinMs: STOP_MS };
  for (const roles of [['up'], ['host', 'node']]) {
    const found = roleProcesses(paths.directory).filter(({ role }) => roles.includes(role));
    await terminateProcesses(
      found.map(({ pid }) => pid),
      options,
    );
  }
  await terminateServers(paths.nats, clock);
}
