// `troupe doctor`: checks this computer and its NATS servers for missing or unsafe settings, and prints one line per
// check with a fix.

import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { realProbe } from '../../daemon/checks/probe.ts';
import { chooseContext, contextPath, DEFAULT_CLUSTER, defaultStateDirectory } from '../../daemon/context.ts';
import { shellWord } from '../../daemon/printed-command.ts';
import type { CommandDefinition } from '../command.ts';
import { givenConnectionFlag, printedConnectionFlags } from '../connection-flags.ts';
import { allChecksPass, formatChecks, runDoctorChecks } from '../doctor/doctor.ts';
import { installMissingPackages } from '../doctor/fix.ts';
import { localStoreChecks } from '../doctor/local-store-checks.ts';
import { UsageError } from '../errors.ts';
import { chooseLocalStore } from '../local-store.ts';
import { parseOutputFormat } from '../print/output.ts';
import { administratorNotice } from '../shared-flags/administrator.ts';

interface DoctorFlags {
  readonly output?: string;
  readonly directory?: string;
  readonly fix?: boolean;
  readonly yes?: boolean;
}

export const command: CommandDefinition<DoctorFlags> = {
  declare: (on: Command) =>
    on
      .option('-o, --output <format>', 'output format: json')
      .option('--fix', 'first get the current nats-server, and as root install missing programs with apt-get')
      .option('-y, --yes', 'with --fix: do not ask for confirmation; required without a terminal')
      .option(
        '--directory <path>',
        'state directory or local store (default for root: /var/lib/troupe/<cluster>)',
      ),
  run: async ({ io, clock, globals }, _args, flags) => {
    const format = parseOutputFormat(flags.output, ['json']);
    const { fix = false, yes = false } = flags;
    if (yes && !fix) throw new UsageError('--yes requires --fix', 'doctor');
    const isFixed =
      !fix || (await installMissingPackages({ probe: realProbe(), io, uid: process.getuid?.(), yes }));
    const { env, signal } = io;
    const cluster = globals.cluster ?? env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
    const directory = flags.directory ?? defaultStateDirectory(cluster, env);
    const contextFile =
      globals.contextFile ?? (flags.directory ? `${flags.directory}/context.json` : undefined);
    const isLocal = contextFile !== undefined || existsSync(contextPath(cluster, env));
    const isRemote = !isLocal && (env.TROUPE_SERVER || env.NATS_URL || env.NATS_CONTEXT);
    const isChosen = isRemote || globals.server || givenConnectionFlag(globals);
    const local = fix ? undefined : chooseLocalStore(globals, env, flags.directory);
    const chosen = isChosen ? await chooseContext({ ...globals, contextFile }, env) : undefined;
    const named = globals.cluster ? ` --cluster ${shellWord(globals.cluster)}` : '';
    const clientFlags =
      (contextFile ? ` --context-file ${shellWord(contextFile)}` : named) + printedConnectionFlags(globals);
    const input = { cluster, directory, contextFile, explicitContext: chosen, env, clock, signal, fix };
    const notice = await administratorNotice('doctor', { args: [], options: { ...flags }, globals, env });
    const absence = notice && `a check of the cluster ${notice}`;
    const checks = local
      ? await localStoreChecks(realProbe(), { ...local, env, clock })
      : await runDoctorChecks(realProbe(), { ...input, clientFlags, absence });
    const passed = allChecksPass(checks);
    io.stdout.write(
      format === 'json'
        ? `${JSON.stringify({ ok: passed, checks }, null, 2)}\n`
        : `${formatChecks(checks)}\n`,
    );
    return passed && isFixed ? 0 : 1;
  },
};
