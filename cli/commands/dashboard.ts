// `troupe dashboard`: serves the web page for a cluster or a replay file, until Ctrl-C.
import { once } from 'node:events';
import { openDashboard } from '../../dashboard/server/cluster-source.ts';
import { type Dashboard, serveDashboard } from '../../dashboard/server/server.ts';
import { type CommandDefinition, collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';
import { integerFlag } from '../sim/flags.ts';

interface DashboardFlags {
  readonly port?: string;
  readonly allowSend?: boolean;
  readonly allowRepair?: boolean;
  readonly replay?: string;
  readonly module?: string[];
}

const EXAMPLES = `
Examples:
  # Show the cluster, starting with one namespace
  troupe dashboard -n shop
  # Step through a failing seed of "troupe sim run --report out/"
  troupe dashboard --replay out/seed-17.json`;

export const command: CommandDefinition<DashboardFlags> = {
  declare(command) {
    command
      .option('--port <number>', 'port on 127.0.0.1 (default: a free one)')
      .option('--allow-send', 'let the page send events to actors (default: only without a cluster)')
      .option('--no-allow-send', 'do not let the page send events')
      .option(
        '--allow-repair',
        'let the page retry, edit, pause, delete and erase actors ' +
          '(default: only without a cluster, and without --allow-send or --no-allow-send)',
      )
      .option('--no-allow-repair', 'do not let the page repair actors')
      .option('--replay <file>', 'show a run of "troupe sim" instead of a cluster')
      .option(
        '--module <file>',
        'with --replay: a module that the run used; may be repeated',
        collectRepeated,
      )
      .addHelpText('after', EXAMPLES);
  },
  async run(session, _args, flags) {
    await using dashboard = await open(session, flags);
    session.print(dashboard.url);
    session.warn('Open this link in a browser. It contains a token; do not share it. Press Ctrl-C to stop.');
    const { signal } = session.io;
    if (!signal.aborted) await once(signal, 'abort');
    return 0;
  },
};

async function open(session: Session, flags: DashboardFlags): Promise<Dashboard> {
  const port = integerFlag('port', flags.port, 0, 65_535);
  const namespace = session.globals.namespace ?? session.kubeconfig?.namespace;
  const { allowSend, allowRepair } = flags;
  if (flags.replay === undefined) {
    if (flags.module) throw new UsageError('--module requires --replay', 'dashboard');
    return openDashboard(await session.client(), { port, namespace, allowSend, allowRepair });
  }
  if (allowSend || allowRepair)
    throw new UsageError(
      `--allow-${allowSend ? 'send' : 'repair'} cannot be used with --replay`,
      'dashboard',
    );
  const [{ RecordedSource }, { repeatRun }, { moduleLoader }] = await Promise.all([
    import('../../lab/dashboard/recorded-source.ts'),
    import('../sim/replay.ts'),
    import('../sim/user-modules.ts'),
  ]);
  const { result } = await repeatRun(session, flags.replay, flags, true);
  if (result.divergence) session.warn(`Warning: ${result.divergence.message}`);
  const { definitions } = moduleLoader(flags.module ?? [])();
  return serveDashboard(new RecordedSource(result, definitions, namespace), { port, view: 'timeline' });
}
