// `troupe demo`: starts a temporary cluster, runs an application through failures, and removes everything again.
import type { Command } from 'commander';
import type { CommandDefinition } from '../command.ts';
import { serveDemoDashboard, serveImages } from '../demo/background.ts';
import { demo } from '../demo/demo.ts';
import { releaseTarget, saveRelease } from '../doctor/server-release.ts';
import { Progress } from '../up/progress.ts';
import { guardCleanup } from '../up/signals.ts';
import { commandName } from '../up/summary.ts';

interface DemoFlags {
  readonly keep?: boolean;
  readonly docker?: boolean;
  readonly inContainer?: boolean;
  readonly directory?: string;
  readonly serveImages?: boolean;
  readonly serveDashboard?: boolean;
}

export const command: CommandDefinition<DemoFlags> = {
  declare: (on: Command) =>
    on
      .option('--keep', 'leave the cluster running, with a dashboard and a kubeconfig')
      .option('--docker', 'run real containers without root, in a privileged Docker or Podman container')
      .addOption(on.createOption('--in-container').hideHelp())
      .addOption(on.createOption('--directory <path>').hideHelp())
      .addOption(on.createOption('--serve-images').hideHelp())
      .addOption(on.createOption('--serve-dashboard').hideHelp()),
  run: async ({ io, clock }, _args, flags) => {
    const { signal } = io;
    if ((flags.serveImages || flags.serveDashboard) && flags.directory) {
      const log = (line: string) => io.stderr.write(`${line}\n`);
      const serve = flags.serveImages ? serveImages : serveDemoDashboard;
      await serve({ directory: flags.directory, clock, signal, log });
      return 0;
    }
    const progress = new Progress(io.stderr, clock);
    const interrupt = guardCleanup(signal, () => progress.log('still cleaning up'));
    const command = commandName(process.argv, process.cwd());
    const print = (line: string) => io.stdout.write(`${line}\n`);
    try {
      const keep = flags.keep ?? false;
      const options = { keep, command, clock, progress, print, signal: interrupt.signal };
      if (flags.docker) await (await import('../demo/docker.ts')).dockerDemo(options, io.env);
      else if (flags.inContainer && flags.directory)
        await (await import('../demo/real.ts')).containerDemo(flags.directory, options);
      else {
        // "npm run demo" sets the variable where it installs programs.
        const target = io.env.TROUPE_DEMO_INSTALLS && (await releaseTarget(io.env, process.getuid?.()));
        if (target) await saveRelease(target, io);
        return await demo(options);
      }
      return 0;
    } finally {
      interrupt.release();
    }
  },
};
