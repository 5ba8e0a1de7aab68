// What each command that reads a state directory does if that cluster runs in Docker. All other commands only connect,
// and the directory's context file leads them to the published port.

import { existsSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { DEFAULT_CLUSTER, defaultStateDirectory, explicitContext } from '../../daemon/context.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';
import { FLAG_USES, type Invocation, namesServer, rowName } from '../shared-flags/uses.ts';
import { type DockerInvocation, isInVolume, RECORD_FILE, SEVERAL_MACHINES } from './locations.ts';

type Handler = (session: Session, line: DockerInvocation) => Promise<number>;

/** `outside` is the ordinary command. */
type Route = 'outside' | { readonly remedy: string } | { readonly load: () => Promise<Handler> };

const INSIDE: Route = { load: async () => (await import('./commands.ts')).runInside };
const BACKUP: Route = { load: async () => (await import('./commands.ts')).backup };
const RESTORE: Route = { load: async () => (await import('./commands.ts')).restore };
const OWN_DIRECTORY: Route = { remedy: 'to join another cluster, pass its --cluster or another --directory' };

export const ROUTES: Readonly<Record<string, (line: Invocation) => Route>> = {
  up: () => ({ load: async () => (await import('./up.ts')).up }),
  stop: () => ({ load: async () => (await import('./take-down.ts')).stop }),
  down: () => ({ load: async () => (await import('./take-down.ts')).down }),
  backup: ({ args: [file, existing] }) => {
    if (existing !== undefined) return isInVolume(existing) ? INSIDE : 'outside';
    return file === '-' ? 'outside' : BACKUP;
  },
  restore: ({ args: [file = ''], options, globals }) =>
    (globals.namespace === undefined ? options.dryRun : !options.streams) && !isInVolume(file)
      ? 'outside'
      : RESTORE,
  doctor: () => INSIDE,
  keys: () => INSIDE,
  credential: ({ args }) => (args[0] === 'revoke' ? INSIDE : 'outside'),
  kubeconfig: () => 'outside',
  nats: () => 'outside',
  token: ({ args }) => (args[0] === 'create' ? { remedy: SEVERAL_MACHINES } : 'outside'),
  member: () => ({ remedy: SEVERAL_MACHINES }),
  host: () => OWN_DIRECTORY,
  node: () => OWN_DIRECTORY,
  'systemd-unit': () => ({ remedy: 'Docker starts its container again, so start Docker at boot' }),
};

/** Resolves to the exit code, or to undefined if the ordinary command is to run. */
export async function runForDocker(
  session: Session,
  command: string,
  line: Invocation,
): Promise<number | undefined> {
  const route = ROUTES[command]?.(line) ?? 'outside';
  if (route === 'outside') return undefined;
  const directory = await directoryOf(command, line);
  if (!line.options.docker && !(directory && existsSync(join(directory, RECORD_FILE)))) {
    if (command === 'up') (await import('./flags.ts')).refuseContainerFlags(line.options);
    return undefined;
  }
  if (!directory) throw new UsageError('--docker takes --cluster or --directory, and no server or context');
  if ('remedy' in route)
    throw new UsageError(
      `this command does not apply to the cluster of ${directory}, which runs in Docker: ${route.remedy}`,
    );
  return (await route.load())(session, { ...line, command, directory: resolve(directory) });
}

/** Undefined if the command addresses servers without a state directory. */
async function directoryOf(command: string, line: Invocation): Promise<string | undefined> {
  const { globals, env, options, args } = line;
  const { uses } = FLAG_USES[rowName(command, args[0])]!;
  // A host and an agent write to their own directory, wherever they connect.
  if (uses.includes('contextFile') && command !== 'host' && command !== 'node') {
    const { contextFile } = globals;
    if (contextFile) return basename(contextFile) === 'context.json' ? dirname(contextFile) : undefined;
    if (uses.includes('server') && namesServer(line)) {
      // The context of `troupe nats context` names the credentials in the state directory.
      const creds = (await explicitContext(globals, env).catch(() => undefined))?.creds;
      return creds && dirname(creds);
    }
  }
  const cluster = globals.cluster ?? env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
  return (options.directory as string | undefined) ?? defaultStateDirectory(cluster, env);
}
