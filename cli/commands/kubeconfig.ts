// `troupe kubeconfig`: prints the administrator's kubeconfig, and issues, lists and revokes credentials for users.
import { dirname } from 'node:path';
import type { Command } from 'commander';
import { credentialState } from '../../actors/access/credentials.ts';
import { DEFAULT_CLUSTER, defaultStateDirectory } from '../../daemon/context.ts';
import { UserCredentials } from '../../daemon/signing/user-credentials.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { timestamp } from '../../schemas/time.ts';
import { adminKubeconfig } from '../access/admin-kubeconfig.ts';
import { type CreateFlags, createCredential } from '../access/create.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { asAdministrator } from '../join/administrator.ts';
import { documentText, parseOutputFormat } from '../print/output.ts';
import { alignRows } from '../print/table.ts';
import type { Session } from '../session.ts';

interface KubeconfigFlags extends CreateFlags {
  readonly path?: boolean;
  readonly directory?: string;
  readonly output?: string;
}

/** The flags of each action, besides `--directory`. */
const FLAGS: Readonly<Record<string, readonly string[]>> = {
  '': ['path'],
  create: ['group', 'role', 'clusterrole', 'all-namespaces', 'ttl', 'nats'],
  list: ['output'],
  revoke: [],
};

const EXAMPLES = `
Examples:
  export KUBECONFIG=$(troupe kubeconfig --path)

  # Let alice edit the namespace shop for 8 hours
  troupe kubeconfig create alice --clusterrole edit -n shop --ttl 8h > alice.yaml
  troupe --kubeconfig alice.yaml get pods
  troupe kubeconfig revoke alice`;

export const command: CommandDefinition<KubeconfigFlags> = {
  declare: (on: Command) =>
    on
      .argument('[action]', "create, list or revoke; without one, print the administrator's kubeconfig")
      .argument(
        '[name]',
        'create: the username; revoke: a credential ID, or a username for all its credentials',
      )
      .option('--path', "print the file's path instead of its contents")
      .option('--directory <path>', 'state directory (default for root: /var/lib/troupe/<cluster>)')
      .option(
        '--group <name>',
        'create: a group of the user; can be repeated',
        (name, names: string[] = []) => [...names, name],
      )
      .option('--role <name>', 'create: grant this Role in the namespace')
      .option('--clusterrole <name>', 'create: grant this ClusterRole in the namespace, such as view or edit')
      .option('-A, --all-namespaces', 'create: grant the ClusterRole in the whole cluster')
      .option('--ttl <duration>', 'create: lifetime of the credential (default 720h)')
      .option('--nats <directory>', 'create: write NATS credentials there instead of printing a kubeconfig')
      .option('-o, --output <format>', 'list: output format: json or yaml')
      .addHelpText('after', EXAMPLES),
  run: async (session, [action = '', name], flags) => {
    const { io, globals } = session;
    if (!Object.hasOwn(FLAGS, action))
      throw new UsageError(`unknown action "${action}": use create, list or revoke`, 'kubeconfig', {
        verb: action,
      });
    const problem = usageProblem(action, name, flags);
    if (problem) throw new UsageError(problem, 'kubeconfig');
    const cluster = globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
    const contextDirectory = globals.contextFile && dirname(globals.contextFile);
    const directory = flags.directory ?? contextDirectory ?? defaultStateDirectory(cluster, io.env);
    if (action === 'create') return createCredential(session, directory, name!, flags);
    if (action === '') {
      const { path, text } = adminKubeconfig(directory);
      return void io.stdout.write(flags.path ? `${path}\n` : text);
    }
    await asAdministrator(session, directory, 'troupe kubeconfig', (connected) => {
      const credentials = new UserCredentials(connected);
      return action === 'list' ? list(session, credentials, flags) : revoke(session, credentials, name!);
    });
  },
};

function usageProblem(action: string, name: string | undefined, flags: KubeconfigFlags): string | undefined {
  const needsName = action === 'create' || action === 'revoke';
  if (needsName !== (name !== undefined))
    return needsName ? `${action} needs a name` : `unexpected arguments: ${name}`;
  // Ignoring a flag such as --role would print the administrator's credentials.
  const stray = Object.keys(flags)
    .map((key) => key.replace(/[A-Z]/g, '-$&').toLowerCase())
    .find((flag) => flag !== 'directory' && !FLAGS[action]!.includes(flag));
  return stray && `--${stray} does not apply to "${`troupe kubeconfig ${action}`.trim()}"`;
}

async function list(session: Session, credentials: UserCredentials, flags: KubeconfigFlags): Promise<void> {
  const format = parseOutputFormat(flags.output, ['json', 'yaml'] as const);
  const rows = (await credentials.list()).map((credential) => {
    const { id, username, groups, role, tokenHash, expiresAt } = credential;
    const state = credentialState(credential, session.clock.now());
    return {
      id,
      username,
      groups,
      role,
      type: tokenHash ? 'kubeconfig' : 'nats',
      state,
      expires: timestamp(expiresAt),
    };
  });
  if (format) return void session.io.stdout.write(documentText(rows, format));
  if (rows.length === 0) return session.warn('No credentials found.');
  const lines = rows.map(({ id, username, groups, role, type, state, expires }) => {
    const granted = role ? `${role.name} in ${role.namespace ?? 'all namespaces'}` : '<none>';
    return [id, username, groups.join(',') || '<none>', granted, type, state, expires];
  });
  session.io.stdout.write(
    alignRows([['ID', 'USER', 'GROUPS', 'ROLE', 'TYPE', 'STATE', 'EXPIRES'], ...lines]),
  );
}

async function revoke(session: Session, credentials: UserCredentials, name: string): Promise<void> {
  const found = (await credentials.list()).filter(({ id, username }) => name === id || name === username);
  if (found.length === 0)
    throw new TroupeError('NOT_FOUND', `no credential has the ID or username "${name}"`);
  const errors: unknown[] = [];
  for (const credential of found) {
    await credentials.revoke(credential).then(
      () => session.print(`credential "${credential.id}" of "${credential.username}" revoked`),
      (error) => errors.push(error),
    );
  }
  if (errors.length > 0) throw errors[0];
}
