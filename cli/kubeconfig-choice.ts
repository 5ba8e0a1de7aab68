// Decides whether a command without a flag for its cluster uses the kubeconfig that kubectl would use.
import { existsSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';
import {
  type Context,
  type ContextChoice,
  contextPath,
  DEFAULT_CLUSTER,
  loadContext,
  readContextText,
  withoutNatsCredential,
} from '../daemon/context.ts';
import type { KubeconfigFile } from '../daemon/user-context.ts';
import { ISSUED_TOKEN_PREFIX, NATS_EXTENSION } from '../messaging/access.ts';
import { orElse } from '../schemas/errors.ts';
import { givenConnectionFlag } from './connection-flags.ts';
import { UsageError, withoutSecrets } from './errors.ts';
import type { Io } from './io.ts';
import { projectStores } from './local-store.ts';

const USE_LOCAL = `pass --cluster ${DEFAULT_CLUSTER}, or set TROUPE_CLUSTER=${DEFAULT_CLUSTER}`;
/** A longer value of KUBECONFIG may be the content of a file, which is a secret. */
const MAX_SHOWN = 500;

function namedPaths({ KUBECONFIG, HOME }: Io['env']): string[] {
  return KUBECONFIG ? KUBECONFIG.split(delimiter).filter(Boolean) : HOME ? [join(HOME, '.kube/config')] : [];
}

/** The files that kubectl would read. */
export const kubeconfigPaths = (env: Io['env']): string[] => namedPaths(env).filter(existsSync);

const readable = (paths: readonly string[]): KubeconfigFile[] =>
  paths.flatMap((path) => orElse([], () => [{ path, text: readContextText(path) }]));

const isIssued = ({ text }: KubeconfigFile) =>
  text.includes(NATS_EXTENSION) || text.includes(ISSUED_TOKEN_PREFIX);

/** Whether one of those files has a user that Troupe issued. */
export const hasIssuedKubeconfig = (env: Io['env']): boolean => readable(namedPaths(env)).some(isIssued);

/** Names the current context, if Troupe issued its user, and no flag or variable of Troupe selects a cluster. */
export async function issuedContext(choice: ContextChoice, env: Io['env']): Promise<string | undefined> {
  const files = selectsCluster(choice, env) ? [] : readable(namedPaths(env));
  if (!files.some(isIssued)) return undefined;
  const { currentContext, hasIssuedToken } = await import('../daemon/user-context.ts');
  const current = orElse(undefined, () => currentContext(files));
  return current && hasIssuedToken(current) ? current.where : undefined;
}

export function selectsCluster(choice: ContextChoice, env: Io['env']): boolean {
  const { cluster, server, user, contextFile } = choice;
  const selectors = [cluster, server, user, contextFile, givenConnectionFlag(choice), env.TROUPE_CLUSTER];
  return !!env.TROUPE_SERVER || selectors.some((one) => one !== undefined);
}

/**
 * Undefined if a flag or a variable of Troupe selects the cluster, or if the current context is that of this computer's
 * administrator or of another product. Errors: `SETUP`; a UsageError if the command would otherwise act on a cluster,
 * or as a user, that the kubeconfig does not mean.
 */
export async function defaultKubeconfig(choice: ContextChoice, env: Io['env']): Promise<Context | undefined> {
  if (selectsCluster(choice, env)) return undefined;
  const own = join(dirname(contextPath(DEFAULT_CLUSTER, env)), 'kubeconfig');
  const paths = namedPaths(env);
  // A profile can name the administrator's file before the cluster has written it.
  if (paths.every((path) => resolve(path) === own)) return undefined;
  const files = readable(paths);
  // Otherwise ~/.kube/config is not parsed, so that it neither slows a command down nor makes it fail.
  if (!env.KUBECONFIG && !files.some(isIssued)) return undefined;
  const { currentContext, hasIssuedToken, isAdministratorContext, isSameCluster, userContext } = await import(
    '../daemon/user-context.ts'
  );
  const current = currentContext(files);
  if (!current) {
    if (!env.KUBECONFIG || paths.some((path) => resolve(path) === own)) return undefined;
    const remedy = `Correct or unset it. For the cluster of this machine, ${USE_LOCAL}`;
    throw new UsageError(
      `KUBECONFIG selects no user, so nothing was done: ${faultsOf(env, files)}.\n${remedy}`,
    );
  }
  const context = userContext(current);
  if (context) {
    const other = await otherCluster(context, env);
    if (other) throw twoClusters(`${withoutSecrets(context.server)}, of ${current.where}`, other);
    return context;
  }
  if (hasIssuedToken(current)) {
    const problem = withoutNatsCredential(files.map(({ path }) => path).join(', '));
    throw new UsageError(`${problem}.\nTo act as the administrator of this machine, ${USE_LOCAL}`);
  }
  const local = env.KUBECONFIG && isAdministratorContext(current) && currentContext(readable([own]));
  if (local && !isSameCluster(current, local))
    throw twoClusters(`that of ${current.where}`, `the cluster of this machine: ${USE_LOCAL}`);
  return undefined;
}

function twoClusters(named: string, other: string): UsageError {
  const heading = 'this command could mean two clusters, so nothing was done';
  return new UsageError(`${heading}:\n* ${named}: pass --kubeconfig with its file\n* ${other}`);
}

function faultsOf(env: Io['env'], files: readonly KubeconfigFile[]): string {
  if (env.KUBECONFIG!.length > MAX_SHOWN || env.KUBECONFIG!.includes('\n'))
    return 'it must be the path of a file, and such a file does not exist';
  const faultOf = (path: string) => {
    const file = files.find((one) => one.path === path);
    if (!file) return existsSync(path) ? 'cannot be read' : 'does not exist';
    return file.text.trim() ? 'has no current context with a user' : 'is empty';
  };
  return namedPaths(env)
    .map((path) => `${path} ${faultOf(path)}`)
    .join(', ');
}

/** Describes a different cluster that the command would use without the kubeconfig, even a stopped one. */
async function otherCluster({ cluster, server }: Context, env: Io['env']): Promise<string | undefined> {
  const path = contextPath(DEFAULT_CLUSTER, env);
  if (!existsSync(path) && !existsSync(join(dirname(path), 'up.json'))) {
    const [store] = orElse([], projectStores);
    return store && `the local store in ${store}: pass it to --context-file`;
  }
  const local = await loadContext(path).catch(() => undefined);
  const isSame =
    local?.cluster === cluster && local.server.split(',').some((url) => server.split(',').includes(url));
  return isSame ? undefined : `the cluster of this machine: ${USE_LOCAL}`;
}
