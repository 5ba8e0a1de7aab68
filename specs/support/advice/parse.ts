// Gives a command line to the real parser, and to the command's own checks of its arguments. Nothing is started.
import type { CommandRow } from '../../../cli/command.ts';
import { ACTIONS } from '../../../cli/command-line.ts';
import { UsageError } from '../../../cli/errors.ts';
import { run } from '../../../cli/run.ts';
import type { CliWorld } from '../../../cli/session.ts';
import { COMMANDS } from '../../../cli/table.ts';
import { parseSettings } from '../../../cli/up/settings.ts';
import { parseListenFlag } from '../../../daemon/listen.ts';
import { systemClock } from '../../../messaging/system/index.ts';

/** These act on this computer without a cluster. All others end when they find no cluster. */
const NOT_RUN = [
  'up',
  'host',
  'node',
  'lab',
  'demo',
  'sim',
  'dashboard',
  'doctor',
  'nats',
  'down',
  'stop',
  'cp',
  'init',
];

function checkWithoutRunning(name: string, [action]: string[], flags: any): void {
  if (action !== undefined && ACTIONS[name]?.includes(action) === false)
    throw new UsageError(`unknown action ${action}`);
  if (name === 'up') parseSettings(flags, name, 'containerd');
  if (name === 'up' && flags.listen) parseListenFlag(flags.listen);
}

/** Resolves to the usage error or the warning about a flag, if any. `home` is an empty directory. */
export async function usageErrorOf(words: readonly string[], home: string): Promise<string | undefined> {
  let printed = '';
  const rows = COMMANDS.map((row): CommandRow => {
    const load = async () => {
      const { command } = await row.load();
      const checked: typeof command.run = async (session, args, flags) => {
        if (NOT_RUN.includes(row.name)) return checkWithoutRunning(row.name, args, flags);
        try {
          await command.run(session, args, flags);
        } catch (error) {
          if (error instanceof UsageError) throw error;
        }
      };
      return { command: { ...command, run: checked } };
    };
    return { ...row, load };
  });
  const absent = () => Promise.reject(new Error('absent'));
  const output = { isTty: false, write: (text: string) => (printed += text), drained: async () => {} };
  const io = {
    stdout: output,
    stderr: output,
    stdin: { isTty: false, read: () => [] },
    // With an empty PATH, a valid command with --docker ends at the search for an engine.
    env: { XDG_STATE_HOME: home, PATH: home },
    signal: new AbortController().signal,
    sources: absent,
    files: absent,
  };
  const world = { io, clock: systemClock(), version: '0', connect: absent } as unknown as CliWorld;
  const isAccepted = (await run(words, world, rows)) === 0 || printed.includes('no docker or podman command');
  return isAccepted && !printed.includes('It is ignored') ? undefined : printed;
}
