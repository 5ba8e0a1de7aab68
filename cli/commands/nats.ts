// `troupe nats`: generates the files for three NATS servers, or a context for the `nats` command.

import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { basename, join, resolve } from 'node:path';
import type { Command } from 'commander';
import { DEFAULT_CLUSTER } from '../../daemon/context.ts';
import { saveNatsContext } from '../../daemon/nats-context.ts';
import { generateServerFiles, hostPort, renewServers } from '../../daemon/nats-server/index.ts';
import { readKeyDirectory, saveKeyContext } from '../../daemon/signing/keys.ts';
import { ADMINISTRATOR_INBOX } from '../../messaging/application-account.ts';
import { parseClusterName } from '../cluster-name.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';
import { commandName } from '../up/summary.ts';

interface NatsFlags {
  readonly directory: string;
  readonly port: string;
  readonly routePort: string;
  readonly installDirectory: string;
  readonly syncAlways?: boolean;
  readonly account?: string;
}

/** Three servers tolerate the loss of one. More would make each write wait for more replicas. */
const SERVERS = 3;

export const command: CommandDefinition<NatsFlags> = {
  declare: (on: Command) =>
    on
      .argument(
        '<action>',
        'create; renew to reissue certificates; context [NAME] to write a context for the nats command',
      )
      .argument('[address...]', 'addresses of the three machines; for renew, only if one has changed')
      .option(
        '--directory <path>',
        'create, renew: output directory (required); context: the state directory',
      )
      .option('--account <name>', "context: cluster (default), or application for your programs' account")
      .option('--port <number>', 'create: client port (TLS)', '4222')
      .option('--route-port <number>', 'create: port for routes between the servers', '6222')
      .option(
        '--install-directory <path>',
        "path of the server's directory on each machine",
        '/var/lib/troupe-nats',
      )
      .option('--sync-always', 'create: sync every write before acknowledging it (default)')
      .option('--no-sync-always', 'create: sync every two minutes instead'),
  run: async (session, [action, ...hosts], flags) => {
    const perform = actionNamed(action!);
    if (perform !== context && !flags.directory)
      throw new UsageError("required option '--directory <path>' not specified", 'nats');
    if (perform !== context && flags.account !== undefined)
      throw new UsageError(`--account does not apply to "troupe nats ${action}"`, 'nats');
    const lines = await perform(session, hosts, flags);
    for (const line of lines) session.io.stdout.write(`${line}\n`);
  },
};

/** Resolves to the next steps, as lines of a shell script. */
type Action = (session: Session, hosts: readonly string[], flags: NatsFlags) => Promise<readonly string[]>;

function actionNamed(name: string): Action {
  if (name === 'create') return create;
  if (name === 'renew') return renew;
  if (name === 'context') return context;
  throw new UsageError(`unknown action "${name}": use create, renew or context`, 'nats', { verb: name });
}

const context: Action = async (session, [given, ...extra], { directory, account = 'cluster' }) => {
  if (extra.length > 0) throw new UsageError('context takes at most one name', 'nats');
  const isApplication = account.toLowerCase() === 'application';
  if (!isApplication && account.toLowerCase() !== 'cluster')
    throw new UsageError(`invalid --account ${JSON.stringify(account)}: use cluster or application`, 'nats');
  const chosen = await session.context(directory);
  const name = given ?? `troupe-${chosen.cluster}${isApplication ? '-apps' : ''}`;
  const isAdministrator = basename(chosen.creds ?? '') === 'admin.creds';
  const inboxPrefix = chosen.inboxPrefix ?? (isAdministrator ? ADMINISTRATOR_INBOX : undefined);
  const path = isApplication
    ? await (await import('../access/application-context.ts')).saveApplicationContext(session, name, chosen)
    : await saveNatsContext(name, { ...chosen, inboxPrefix }, session.io.env);
  return [`# Wrote ${path}. Try:`, `nats --context ${quoted(name)} micro ls`];
};

const create: Action = async ({ io, clock, globals }, hosts, flags) => {
  const cluster = parseClusterName(globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER, 'nats');
  checkHosts(hosts);
  const port = parsePort('port', flags.port);
  const routePort = parsePort('route-port', flags.routePort);
  if (port === routePort) throw new UsageError('--port and --route-port must differ', 'nats');
  const installDirectory = parseInstallDirectory(flags.installDirectory);
  const { keys, folders, urls, ca } = await generateServerFiles({
    directory: resolve(flags.directory),
    cluster,
    hosts,
    port,
    routePort,
    installDirectory,
    syncAlways: flags.syncAlways ?? true,
    now: clock.now(),
  });
  await saveKeyContext({ directory: keys, cluster, servers: { url: urls.join(','), ca } });
  const named = cluster === DEFAULT_CLUSTER ? '' : ` --cluster ${cluster}`;
  return [
    "# Copy each server's directory to its machine:",
    ...hosts.map((host, index) => copyCommand(folders[index]!, host, installDirectory)),
    '# On each of the three machines, run this as a service that restarts on exit:',
    startCommand(installDirectory),
    '# Once the servers run, start the cluster here or wherever you copy the keys:',
    upCommand(keys),
    '# Other machines join with a token:',
    `${troupe()} token create${named}`,
    '# The keys grant full control of the cluster. Keep a backup that only you can read.',
  ];
};

const renew: Action = async ({ clock }, given, flags) => {
  const installDirectory = parseInstallDirectory(flags.installDirectory);
  const directory = resolve(flags.directory);
  const keys = await readKeyDirectory(join(directory, 'keys'));
  const urls = keys.servers.url.split(',').map((url) => new URL(url));
  const previousHosts = urls.map(({ hostname }) => hostname.replace(/^\[|\]$/g, ''));
  const hosts = given.length === 0 ? previousHosts : given;
  checkHosts(hosts);
  const misplaced = hosts.find(
    (host, index) => host !== previousHosts[index] && previousHosts.includes(host),
  );
  if (misplaced)
    throw new UsageError(
      `${misplaced} is in the wrong position: the order is ${previousHosts.join(' ')}`,
      'nats',
    );
  const folders = await renewServers({ directory, previousHosts, hosts, now: clock.now() });
  const url = hosts.map((host, index) => `tls://${hostPort(host, Number(urls[index]!.port))}`).join(',');
  await saveKeyContext({ ...keys, servers: { ...keys.servers, url } });
  if (hosts.every((host, index) => host === previousHosts[index])) {
    const reload = `nats-server --signal reload=${installDirectory}/nats-server.pid`;
    const files = ['server.crt', 'server.key'];
    return [
      "# Copy each server's new certificate and reload it without a restart:",
      ...hosts.map((host, index) => copyCommand(folders[index]!, host, installDirectory, files, reload)),
    ];
  }
  return [
    "# Copy each server's directory to its machine:",
    ...hosts.map((host, index) => copyCommand(folders[index]!, host, installDirectory)),
    '# Restart nats-server on each of the three machines, one at a time:',
    startCommand(installDirectory),
    "# At the next start on the cluster's first machine, publish the new addresses:",
    upCommand(keys.directory),
  ];
};

const troupe = () => commandName(process.argv, process.cwd());
const startCommand = (installed: string) => `nats-server --config ${installed}/nats-server.conf`;
const upCommand = (keys: string) => `${troupe()} up --detach --nats-keys ${quoted(keys)}`;

/**
 * Returns a shell command that copies files from a server's directory to its install directory, and then runs `then`
 * there.
 */
function copyCommand(folder: string, host: string, to: string, files = ['.'], then?: string): string {
  const localAddresses = Object.values(networkInterfaces()).flatMap((all) =>
    all!.map(({ address }) => address),
  );
  const from = quoted(folder);
  const after = then === undefined ? '' : ` && ${then}`;
  const make = `mkdir -p -m 700 ${to}`;
  if (localAddresses.includes(host))
    return `${make} && cp -r ${files.map((file) => `${from}/${file}`).join(' ')} ${to}${after}`;
  return `tar -C ${from} -c ${files.join(' ')} | ssh root@${host} '${make} && tar -C ${to} -xo${after}'`;
}

function quoted(path: string): string {
  return /^[\w./:@+-]+$/.test(path) ? path : `'${path.replaceAll("'", `'\\''`)}'`;
}

function checkHosts(hosts: readonly string[]): void {
  const usageError = (reason: string) => new UsageError(reason, 'nats');
  for (const host of hosts) {
    const isRoutable = isIP(host) && !/^(127\..*|0\.0\.0\.0|::1?)$/.test(host);
    if (!isRoutable)
      throw usageError(`invalid address "${host}": use one at which other machines reach the server`);
  }
  const duplicate = hosts.find((host, index) => hosts.indexOf(host) !== index);
  if (duplicate) throw usageError(`${duplicate} is given twice: each server needs a machine of its own`);
  if (hosts.length !== SERVERS)
    throw usageError(`the addresses of three machines are needed, not ${hosts.length}`);
}

function parsePort(flag: string, text: string): number {
  const port = Number(text);
  if (Number.isInteger(port) && port >= 1 && port <= 65_535) return port;
  throw new UsageError(`invalid --${flag} "${text}": use a number between 1 and 65535`, 'nats');
}

/**
 * Allows only safe characters, because the path appears in local and remote shell commands and in the server
 * configuration.
 */
function parseInstallDirectory(path: string): string {
  if (/^(\/[\w.@+-]+)+$/.test(path)) return path;
  throw new UsageError(`invalid --install-directory "${path}": use an absolute path without spaces`, 'nats');
}
