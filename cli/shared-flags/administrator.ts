// Tells a user who has only a kubeconfig that a command needs the files on the cluster's machine.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { DEFAULT_CLUSTER, defaultStateDirectory } from '../../daemon/context.ts';
import { orElse } from '../../schemas/errors.ts';
import { RECORD_FILE } from '../docker/locations.ts';
import { UsageError } from '../errors.ts';
import { issuedContext } from '../kubeconfig-choice.ts';
import { projectStores } from '../local-store.ts';
import { FLAG_USES, type Invocation, rowName } from './uses.ts';

/** Undefined unless a user's kubeconfig is all that the command could act on. */
export async function administratorNotice(name: string, line: Invocation): Promise<string | undefined> {
  const { globals, env, options, args } = line;
  if (options.directory !== undefined) return undefined;
  const where = await issuedContext(globals, env);
  if (!where) return undefined;
  const { uses } = FLAG_USES[rowName(name, args[0])]!;
  const hasOtherServer = () => env.NATS_URL || env.NATS_CONTEXT || orElse([], projectStores).length > 0;
  if (uses.includes('server') && hasOtherServer()) return undefined;
  const target = await (await import('./target.ts')).findTarget('directory', line);
  const isInDocker = existsSync(join(defaultStateDirectory(DEFAULT_CLUSTER, env), RECORD_FILE));
  if (!target?.isAbsent || isInDocker) return undefined;
  const { hasJoinToken } = await import('../join/token-source.ts');
  if ((name === 'host' || name === 'node') && hasJoinToken(options, { env })) return undefined;
  return `needs the administrator on the cluster's machine: this computer has only a user's kubeconfig (${where})`;
}

/** Resolves to the warnings. Errors: a UsageError. */
export async function checkAdministrator(name: string, line: Invocation): Promise<string[]> {
  const command = rowName(name, line.args[0]);
  const response = FLAG_USES[command]?.withoutCluster?.(line);
  const notice = response && (await administratorNotice(name, line));
  if (!notice) return [];
  const text = `"troupe ${command}" ${notice}`;
  if (response === 'refuses') throw new UsageError(text);
  return [`${text}. It acts only on this computer`];
}
