// `troupe keys`: lists and rotates the cluster's keys and certificate authorities.

import { dirname } from 'node:path';
import type { Command } from 'commander';
import { DEFAULT_CLUSTER, DIRECTORY_HELP, defaultStateDirectory } from '../../daemon/context.ts';
import { keyringRotator } from '../../daemon/rotation/keyring-rotation.ts';
import type { KeysConnection } from '../../daemon/rotation/requests.ts';
import type { Rotator } from '../../daemon/rotation/rotator.ts';
import { rotateStoreKey } from '../../daemon/rotation/store-key-rotation.ts';
import { tokenKeyRotator } from '../../daemon/rotation/token-key-rotation.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { listKeys } from '../access/list-keys.ts';
import type { CommandDefinition } from '../command.ts';
import { AlreadyReportedError, serverErrorText, UsageError } from '../errors.ts';
import { asAdministrator, locationFlags } from '../join/administrator.ts';
import type { Session } from '../session.ts';

interface KeysFlags {
  readonly directory?: string;
  readonly output?: string;
  readonly force?: boolean;
  readonly encryptionKeyFile?: string;
}

/** `nats` is last, because its restarts also close the routes that a retired authority had admitted. */
const CLUSTER_KEYS = ['service-account', 'api-ca', 'nats-ca', 'nats'] as const;
type ClusterKey = (typeof CLUSTER_KEYS)[number];

const FLAGS: Readonly<Record<string, string>> = {
  list: 'output',
  rotate: 'encryptionKeyFile',
  retire: 'force',
};

const EXAMPLES = `
Examples:
  # Sign with new keys, hand out new kubeconfigs, and then refuse the old keys
  troupe keys rotate all
  troupe keys retire all

  # Encrypt this machine's store with another key
  troupe keys rotate encryption --encryption-key-file /etc/troupe-2.key`;

export const command: CommandDefinition<KeysFlags> = {
  declare: (on: Command) =>
    on
      .argument('<action>', 'list, rotate (sign with a new key) or retire (refuse the previous key)')
      .argument('[name...]', `${CLUSTER_KEYS.join(', ')}, all (these four), or encryption`)
      .option('--directory <path>', DIRECTORY_HELP)
      .option('--encryption-key-file <path>', 'rotate encryption: the file with the new key')
      .option('--force', 'retire: even if machines or credentials still depend on the previous key')
      .option('-o, --output <format>', 'list: output format: json or yaml')
      .addHelpText('after', EXAMPLES),
  run: async (session, [action = '', ...names], flags) => {
    const { io, globals } = session;
    if (!Object.hasOwn(FLAGS, action))
      throw new UsageError(`unknown action "${action}": use list, rotate or retire`, 'keys', {
        verb: action,
      });
    const problem = usageProblem(action, names, flags);
    if (problem) throw new UsageError(problem, 'keys');
    const cluster = globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
    const contextDirectory = globals.contextFile && dirname(globals.contextFile);
    const directory = flags.directory ?? contextDirectory ?? defaultStateDirectory(cluster, io.env);
    await asAdministrator(session, directory, 'troupe keys', async ({ world, context }) => {
      const log = (line: string) => session.warn(line);
      const location = locationFlags(session, directory);
      const connection = { world, cluster: context.cluster, signal: io.signal, log, location };
      if (action === 'list') return listKeys(session, connection, flags.output);
      if (flags.encryptionKeyFile !== undefined) {
        await rotateStoreKey(connection, statePaths(directory), flags.encryptionKeyFile);
        return session.print('key "encryption" rotated: keep the previous key only for earlier backups');
      }
      const rotators = await selectRotators(connection, names);
      return action === 'rotate' ? rotate(session, rotators, location) : retire(session, rotators, flags);
    });
  },
};

function usageProblem(action: string, names: string[], flags: KeysFlags): string | undefined {
  const stray = Object.keys(flags).find((key) => key !== 'directory' && key !== FLAGS[action]);
  if (stray)
    return `--${stray.replace(/[A-Z]/g, '-$&').toLowerCase()} does not apply to "troupe keys ${action}"`;
  if (action === 'list') return names.length > 0 ? `unexpected arguments: ${names.join(' ')}` : undefined;
  const known = [...CLUSTER_KEYS, 'all', 'encryption'];
  if (names.length === 0) return `${action} needs the name of a key: ${known.join(', ')}`;
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) return `unknown key "${unknown}": use ${known.join(', ')}`;
  if (!names.includes('encryption'))
    return flags.encryptionKeyFile === undefined
      ? undefined
      : '--encryption-key-file applies only to "encryption"';
  if (action === 'retire') return 'the previous encryption key is retired as soon as it is rotated';
  if (names.length > 1) return '"encryption" belongs to one machine: rotate it with a command of its own';
  return flags.encryptionKeyFile ? undefined : 'the new key is needed: --encryption-key-file FILE';
}

/** `all` skips the keys that this cluster cannot rotate. */
async function selectRotators(
  connection: KeysConnection,
  names: string[],
): Promise<Map<ClusterKey, Rotator>> {
  const rotators = new Map<ClusterKey, Rotator>();
  for (const key of CLUSTER_KEYS.filter((one) => names.includes(one) || names.includes('all'))) {
    const rotator = key === 'service-account' ? tokenKeyRotator(connection) : keyringRotator(connection, key);
    const obstacle = await rotator.obstacle();
    if (!obstacle) rotators.set(key, rotator);
    else if (names.includes(key))
      throw new TroupeError('SETUP', `key "${key}" cannot be rotated: ${obstacle}`);
    else connection.log(`key "${key}" is skipped: ${obstacle}`);
  }
  return rotators;
}

export async function rotate(
  session: Pick<Session, 'print' | 'warn'>,
  rotators: Map<ClusterKey, Rotator>,
  location: string,
): Promise<void> {
  const toRetire: ClusterKey[] = [];
  for (const [key, rotator] of rotators) {
    const isNew = await rotator.rotate();
    const dependents = await rotator.dependents();
    session.print(`key "${key}" ${isNew ? 'rotated' : 'was already rotated: retire it to rotate it again'}`);
    for (const line of dependents) session.warn(`  ${line}`);
    if ((await rotator.hasPrevious?.()) ?? true) toRetire.push(key);
    else session.warn('  no token was issued before, so it has no previous key to retire');
  }
  const keys = toRetire.join(' ');
  if (keys) session.warn(`The previous keys stay valid until you run: troupe keys retire ${keys}${location}`);
}

async function retire(
  session: Session,
  rotators: Map<ClusterKey, Rotator>,
  { force }: KeysFlags,
): Promise<void> {
  const dependents: string[] = [];
  for (const [key, rotator] of rotators)
    dependents.push(...(await rotator.dependents()).map((line) => `  ${key}: ${line}`));
  if (dependents.length > 0 && !force) {
    const text =
      'nothing was retired, because the previous keys are still needed (--force retires them anyway)';
    for (const line of [serverErrorText(new TroupeError('CONFLICT', `${text}:`)), ...dependents])
      session.warn(line);
    throw new AlreadyReportedError();
  }
  for (const line of dependents) session.warn(line);
  for (const [key, rotator] of rotators)
    session.print(
      (await rotator.retire()) ? `previous key "${key}" retired` : `key "${key}" has no previous key`,
    );
}
