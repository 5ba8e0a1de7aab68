// Decides whether a command without a flag for its cluster uses the kubeconfig that kubectl would use.
import { existsSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import {
  type Context,
  type ContextChoice,
  contextPath,
  DEFAULT_CLUSTER,
  loadContext,
  readContextText,
} from '../daemon/context.ts';
import type { KubeconfigFile } from '../daemon/user-context.ts';
import { NATS_EXTENSION } from '../messaging/access.ts';
import { orElse } from '../schemas/errors.ts';
import { givenConnectionFlag } from './connection-flags.ts';
import { UsageError, withoutSecrets } from './errors.ts';
import type { Io } from './io.ts';
import { projectStores } from './local-store.ts';

/** The files that kubectl would read. */
export function kubeconfigPaths({ KUBECONFIG, HOME }: Io['env']): string[] {
  const paths = KUBECONFIG ? KUBECONFIG.split(delimiter) : HOME ? [join(HOME, '.kube/config')] : [];
  return paths.filter((path) => path && existsSync(path));
}

/**
 * Those files, if one has a user that Troupe issued. Others are not parsed, so that they neither slow a command down
 * nor make it fail.
 */
export function issuedKubeconfigs(env: Io['env']): KubeconfigFile[] | undefined {
  const files = kubeconfigPaths(env).flatMap((path) =>
    orElse([], () => [{ path, text: readContextText(path) }]),
  );
  return files.some(({ text }) => text.includes(NATS_EXTENSION)) ? files : undefined;
}

export function selectsCluster(choice: ContextChoice, env: Io['env']): boolean {
  const { cluster, server, user, contextFile } = choice;
  const selectors = [cluster, server, user, contextFile, givenConnectionFlag(choice), env.TROUPE_CLUSTER];
  return !!env.TROUPE_SERVER || selectors.some((one) => one !== undefined);
}

/**
 * Undefined if a flag or a variable of Troupe selects the cluster, or if Troupe did not issue the current context.
 * Errors: `SETUP`; a UsageError if the command could also mean a cluster of this computer.
 */
export async function defaultKubeconfig(choice: ContextChoice, env: Io['env']): Promise<Context | undefined> {
  const files = !selectsCluster(choice, env) && issuedKubeconfigs(env);
  if (!files) return undefined;
  const context = (await import('../daemon/user-context.ts')).userContext(files);
  const other = context && (await otherCluster(context, env));
  if (!other) return context;
  throw new UsageError(
    `this command could mean two clusters, so nothing was done:\n` +
      `* ${withoutSecrets(context.server)}, of ${context.kubeconfig!.where}: pass --kubeconfig with its file\n` +
      `* ${other}`,
  );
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
  const remedy = `pass --cluster ${DEFAULT_CLUSTER}, or set TROUPE_CLUSTER=${DEFAULT_CLUSTER}`;
  return isSame ? undefined : `the cluster of this machine: ${remedy}`;
}
