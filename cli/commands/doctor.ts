// `troupe doctor`: checks this machine and its NATS servers for missing or unsafe settings, and prints one line per
// check with a fix.
import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { realProbe } from '../../daemon/checks/probe.ts';
import { chooseContext, contextPath, DEFAULT_CLUSTER, stateDirectory } from '../../daemon/context.ts';
import type { CommandDefinition } from '../command.ts';
import { givenConnectionFlag } from '../connection-flags.ts';
import { checkLines, examine, isFit } from '../doctor/doctor.ts';
import { outputOf } from '../print/output.ts';

interface DoctorFlags {
  readonly output?: string;
  readonly directory?: string;
}

export const command: CommandDefinition<DoctorFlags> = {
  declare: (on: Command) =>
    on
      .option('-o, --output <format>', 'output format: json')
      .option('--directory <path>', 'state directory (default for root: /var/lib/troupe/<cluster>)'),
  run: async ({ io, clock, globals }, _args, flags) => {
    const format = outputOf(flags.output, ['json']);
    const { env, signal } = io;
    const cluster = globals.cluster ?? env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
    const directory = flags.directory ?? stateDirectory(cluster, env);
    const contextFile =
      globals.contextFile ?? (flags.directory ? `${flags.directory}/context.json` : undefined);
    const isLocal = contextFile !== undefined || existsSync(contextPath(cluster, env));
    const isRemote = !isLocal && (env.TROUPE_SERVER || env.NATS_URL || env.NATS_CONTEXT);
    const isChosen = isRemote || globals.server || givenConnectionFlag(globals);
    const chosen = isChosen ? await chooseContext({ ...globals, contextFile }, env) : undefined;
    const checks = await examine(realProbe(), {
      cluster,
      directory,
      contextFile,
      chosen,
      env,
      clock,
      signal,
    });
    const fit = isFit(checks);
    io.stdout.write(
      format === 'json' ? `${JSON.stringify({ ok: fit, checks }, null, 2)}\n` : `${checkLines(checks)}\n`,
    );
    return fit ? 0 : 1;
  },
};
