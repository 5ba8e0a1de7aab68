// Finds the cluster that a command on a state directory acts on, and the typed flags that name that same cluster. It
// only reads files, so it works for a stopped cluster too.
import { existsSync, realpathSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { type Context, DEFAULT_CLUSTER, defaultStateDirectory, loadContext } from '../../daemon/context.ts';
import { serverPaths } from '../../daemon/nats-server/index.ts';
import { readPlanToErase, type StateDirectory, statePaths } from '../../daemon/state/state-directory.ts';
import { roleProcesses } from '../../daemon/supervision/roles.ts';
import { bracketed, readSavedSettings } from '../../messaging/nats-server/configuration.ts';
import { orElse } from '../../schemas/errors.ts';
import { type FlagUse, type Invocation, NATS_FLAGS, namesServer, type SharedFlag } from './uses.ts';

const THIS_COMPUTER = ['127.0.0.1', '::1', '0.0.0.0', '::'];

export interface Target {
  readonly description: string;
  /** The typed flags whose values name this target. */
  readonly namedBy: readonly SharedFlag[];
  /** The flags that the command can use, but that played no part in choosing this target. */
  readonly overrides: readonly SharedFlag[];
  /** True if there is nothing for the command to act on. */
  readonly isAbsent: boolean;
}

/** Undefined if the command connects as its flags say. */
export async function findTarget(
  sort: NonNullable<FlagUse['target']>,
  line: Invocation,
): Promise<Target | undefined> {
  const { globals, env } = line;
  const options = line.options as { directory?: string; name?: string; volumes?: boolean };
  if (sort === 'lab') {
    const { locateLab } = await import('../lab/flags.ts');
    const { readLab } = await import('../../lab/machines/lab.ts');
    const { labPaths } = await import('../../lab/machines/plan.ts');
    const { name, directory } = locateLab({ io: { env } }, options);
    const cluster = readLab(directory)?.cluster;
    const servers = [(await readContext(labPaths(directory).context))?.server];
    const namedBy = await flagsThatName({ directory, cluster: cluster ?? name, servers }, line);
    return {
      description: `the lab in ${directory}`,
      namedBy,
      overrides: [],
      isAbsent: !existsSync(directory),
    };
  }
  if (sort === 'context' && globals.contextFile) {
    const context = await readContext(globals.contextFile);
    const place = {
      directory: dirname(globals.contextFile),
      cluster: context?.cluster,
      servers: [context?.server],
    };
    const namedBy = await flagsThatName(place, line);
    return {
      description: `the cluster of ${globals.contextFile}`,
      namedBy,
      overrides: ['cluster'],
      isAbsent: !context,
    };
  }
  const named = globals.cluster ?? env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
  const paths = statePaths(options.directory ?? defaultStateDirectory(named, env));
  const { directory } = paths;
  const plan = orElse(undefined, () => readPlanToErase(paths));
  const overrides: SharedFlag[] = options.directory === undefined ? [] : ['cluster'];
  if (sort === 'store') {
    const hasUsersServers = plan && !plan.privateServer && !plan.servers;
    if (globals.namespace || globals.contextFile || namesServer(line) || hasUsersServers) return undefined;
    overrides.push('user', ...NATS_FLAGS);
  }
  const files = [paths.context, paths.connection, paths.contextOf('host'), paths.contextOf('node')];
  const contexts = (await Promise.all(files.map(readContext))).flatMap((one) => one ?? []);
  const cluster = plan?.cluster ?? contexts[0]?.cluster;
  const servers = [...contexts.map(({ server }) => server), plan?.servers?.url, privateServer(paths)];
  const hasData = existsSync(paths.nats) || (options.volumes && existsSync(paths.node));
  return {
    description: cluster ? `cluster "${cluster}" in ${directory}` : directory,
    namedBy: await flagsThatName({ directory, cluster, servers }, line),
    overrides,
    isAbsent: sort !== 'store' && !cluster && !hasData && roleProcesses(directory).length === 0,
  };
}

interface Place {
  readonly directory: string;
  /** Undefined if no file records it. */
  readonly cluster: string | undefined;
  /** Each has URLs that are separated by commas. */
  readonly servers: readonly (string | undefined)[];
}

async function flagsThatName(
  { directory, cluster, servers }: Place,
  { globals }: Invocation,
): Promise<SharedFlag[]> {
  const known = servers.flatMap(addressesIn);
  const isKnown = (urls: string | undefined) => addressesIn(urls).some((one) => known.includes(one));
  const flags: SharedFlag[] = [];
  if (cluster === undefined || globals.cluster === cluster) flags.push('cluster');
  if (isKnown(globals.server)) flags.push('server');
  if (globals.contextFile) {
    const context = await readContext(globals.contextFile);
    // A stopped cluster has no context file, so only the path can be compared.
    const isSame = context
      ? context.cluster === cluster && isKnown(context.server)
      : !existsSync(globals.contextFile) && realPath(dirname(globals.contextFile)) === realPath(directory);
    if (isSame || realPath(globals.contextFile) === realPath(statePaths(directory).context))
      flags.push('contextFile');
  }
  return flags;
}

const realPath = (path: string): string => orElse(resolve(path), () => realpathSync(path));

/** A damaged file must not keep a cluster from being stopped or erased. */
const readContext = (path: string): Promise<Context | undefined> => loadContext(path).catch(() => undefined);

function privateServer({ nats }: StateDirectory): string | undefined {
  const { host = '127.0.0.1', port } = readSavedSettings(serverPaths(nats)) ?? {};
  return port === undefined ? undefined : `${bracketed(host)}:${port}`;
}

/** Each URL as `host:port`. Names are not resolved. */
function addressesIn(urls: string | undefined): string[] {
  return (urls?.split(',') ?? []).flatMap((text) => {
    const url = `nats://${text.trim().replace(/^[a-z]+:\/\//i, '')}`;
    if (!URL.canParse(url)) return [];
    const { hostname, port } = new URL(url);
    const host = hostname.toLowerCase().replace(/^\[|\]$/g, '');
    return `${THIS_COMPUTER.includes(host) ? 'localhost' : host}:${port || 4222}`;
  });
}
