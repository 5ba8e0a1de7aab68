// The context file holds a cluster's connection settings. `troupe up` writes it for later commands. It contains a
// secret or the path to one, so it is private (mode 0600 in a 0700 directory), and is rejected if other users can read
// it. A user's context file is a kubeconfig: see user-context.ts.

import { existsSync, readFileSync, statSync } from 'node:fs';
import { mkdir, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import {
  checkNatsSettings,
  hasIdentity,
  MAX_SETTING_BYTES,
  mergeSettings,
  type NatsSettings,
  pickSettings,
  readCaFile,
} from '../messaging/nats/settings.ts';
import { writeDurably } from '../messaging/nats-server/durable-file.ts';
import { readFileUpToSync } from '../messaging/system/read-file.ts';
import { TroupeError } from '../schemas/errors.ts';
import { decodeText } from '../schemas/yaml/encoding.ts';
import { absolutePath, loadNatsContext, type NatsContext, natsEnvironment } from './nats-context.ts';

/** The connection settings of a cluster. */
export interface Context extends NatsSettings {
  readonly cluster: string;
  /** The NATS server URL, such as `nats://127.0.0.1:4222`. Several are separated by commas. */
  readonly server: string;
  /** A system account user, for NATS servers that Troupe does not manage. */
  readonly system?: { readonly user: string; readonly pass: string };
  /** @internal The login of a kubeconfig. */
  readonly signedUser?: { readonly jwt: string; readonly seed: string };
  /** @internal The namespace of a kubeconfig's context. */
  readonly namespace?: string;
  /** @internal Describes the kubeconfig, for messages. */
  readonly kubeconfig?: { readonly where: string; readonly validUntil?: string };
}

export const DEFAULT_CLUSTER = 'dev';

type Env = Readonly<Record<string, string | undefined>>;

export const DIRECTORY_HELP =
  'the state directory (default: /var/lib/troupe/<cluster>; without root, in ~/.local/state)';

/** The default state directory of a cluster. A user who owns the directory in /var/lib keeps using it. */
export function defaultStateDirectory(cluster: string, env: Env, uid = process.getuid?.()): string {
  if (env.XDG_STATE_HOME) return join(env.XDG_STATE_HOME, 'troupe', cluster);
  const system = join('/var/lib/troupe', cluster);
  if (uid === 0 || !env.HOME || (existsSync(system) && statSync(system).uid === uid)) return system;
  return join(env.HOME, '.local/state/troupe', cluster);
}

export function contextPath(cluster: string, env: Env): string {
  return join(defaultStateDirectory(cluster, env), 'context.json');
}

/** Writes the file atomically, readable only by its owner. */
export async function saveContext(path: string, context: Context): Promise<void> {
  const directory = dirname(path);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const { cluster, server, system } = context;
  const text = JSON.stringify({ server, ...pickSettings(context), system, cluster }, null, 2);
  await writeDurably(path, `${text}\n`);
}

export async function removeContext(path: string): Promise<void> {
  await rm(path, { force: true });
}

/**
 * Returns undefined if the file does not exist. With `isClient`, it can be a kubeconfig, whose mode is not checked, as
 * in kubectl. Errors: `SETUP` if it is malformed or other users can read it.
 */
export async function loadContext(path: string, isClient = false): Promise<Context | undefined> {
  let text: string;
  try {
    const found = await stat(path);
    if (found.isDirectory()) {
      const remedy =
        'name the context.json in it. An embedded cluster has none, so use the result of startCluster';
      throw new TroupeError('SETUP', `the context file ${path} is a directory: ${remedy}`);
    }
    text = readContextText(path);
    if (text === '') throw new TroupeError('SETUP', `the context file ${path} is empty`);
    if (isKubeconfig(text)) {
      if (isClient) return await parseKubeconfig(text, path);
      const remedy = "this needs the administrator on the cluster's machine, or the context.json from there";
      throw new TroupeError('SETUP', `${path} is a kubeconfig: ${remedy}`);
    }
    if ((found.mode & 0o077) !== 0) {
      throw new TroupeError('SETUP', `the context file ${path} can be read by others: chmod 600 ${path}`);
    }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'SETUP') throw error;
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined;
    const reason = code === 'TOO_LARGE' || code === 'BAD_REQUEST' ? message : code;
    throw new TroupeError('SETUP', `the context file ${path} cannot be read: ${reason}`, { cause: error });
  }
  return parseContext(text, path);
}

export const isKubeconfig = (text: string): boolean =>
  /(^|[{,])\s*["']?(contexts|current-context)["']?\s*:/m.test(text);

/** Throws if the file cannot be read as text. */
export function readContextText(path: string): string {
  return decodeText(readFileUpToSync(path, MAX_SETTING_BYTES), path);
}

async function parseKubeconfig(text: string, path: string): Promise<Context> {
  const { currentContext, isAdministratorContext, userContext } = await import('./user-context.ts');
  const current = currentContext([{ path, text }]);
  const user = current && userContext(current);
  if (user) return user;
  // In a state directory, the administrator's NATS credential is beside the kubeconfig.
  const isOwn = current && isAdministratorContext(current) && basename(path) === 'kubeconfig';
  const beside = isOwn && (await loadContext(join(dirname(path), 'context.json')));
  if (!beside) throw new TroupeError('SETUP', withoutNatsCredential(path));
  const { namespace } = current.context;
  return { ...beside, namespace: namespace ? String(namespace) : undefined };
}

export const withoutNatsCredential = (path: string): string =>
  `the current context of ${path} has no NATS credential, so only kubectl can use it. ` +
  'For troupe, ask an administrator for a file from "troupe kubeconfig create"';

/** The CA certificates in a context file, which change when the CA is rotated. Undefined if it cannot be read. */
export function savedCa(path: string): string | undefined {
  try {
    return parseContext(readFileSync(path, 'utf8'), path).ca;
  } catch {
    return undefined;
  }
}

function parseContext(text: string, path: string): Context {
  let value: Partial<Context> | undefined;
  try {
    value = JSON.parse(text) as Partial<Context>;
  } catch {
    // Reported below. The parse error is not shown, because it may quote a password.
  }
  const { server, cluster, system } = value ?? {};
  const settings = pickSettings(value ?? {});
  const isText = (given: unknown) => given === undefined || typeof given === 'string';
  const { tlsFirst = false, ...texts } = settings;
  const areValid =
    typeof tlsFirst === 'boolean' && [...Object.values(texts), system?.user, system?.pass].every(isText);
  if (typeof server !== 'string' || typeof cluster !== 'string' || !areValid) {
    const form = '{server, cluster} and {creds, ca} or {user, pass}';
    throw new TroupeError('SETUP', `the context file ${path} does not contain ${form}`);
  }
  return { server, cluster, ...settings, system };
}

/** The command-line flags that select a cluster. */
export interface ContextChoice
  extends Pick<NatsSettings, 'creds' | 'nkey' | 'jsDomain' | 'jsApiPrefix' | 'inboxPrefix'> {
  readonly cluster?: string;
  readonly server?: string;
  readonly user?: string;
  readonly contextFile?: string;
  /** Name of a context of the `nats` command. */
  readonly context?: string;
  readonly tlsca?: string;
  readonly tlscert?: string;
  readonly tlskey?: string;
  readonly tlsfirst?: boolean;
}

/** The servers named by --server, --context or TROUPE_SERVER, if any. Errors: `SETUP`. */
export async function explicitContext(choice: ContextChoice, env: Env): Promise<Context | undefined> {
  if (choice.context !== undefined)
    return withChoice(await loadNatsContext(choice.context, env), choice, env);
  const server = choice.server ?? env.TROUPE_SERVER;
  return server ? withChoice({ server, user: env.TROUPE_USER }, choice, env) : undefined;
}

/**
 * The cluster that a command addresses: flags and TROUPE_* variables first, then the local cluster's context file, then
 * NATS_URL or NATS_CONTEXT. Those come last because they are often set for other programs. `isClient` is as for
 * {@link loadContext}. Errors: `SETUP`, `UNAVAILABLE` if nothing names a server.
 */
export async function chooseContext(choice: ContextChoice, env: Env, isClient = false): Promise<Context> {
  if (choice.contextFile && choice.context !== undefined)
    throw new TroupeError('SETUP', 'a NATS context and a context file cannot be used together');
  const explicit = choice.contextFile ? undefined : await explicitContext(choice, env);
  if (explicit) return explicit;
  const named = choice.cluster ?? env.TROUPE_CLUSTER;
  const path = choice.contextFile ?? contextPath(named ?? DEFAULT_CLUSTER, env);
  const found =
    (await loadContext(path, isClient)) ?? (choice.contextFile ? undefined : await natsEnvironment(env));
  if (!found) {
    if (choice.contextFile) throw new TroupeError('SETUP', `stat ${path}: no such file or directory`);
    const cluster = named ?? DEFAULT_CLUSTER;
    throw new TroupeError(
      'UNAVAILABLE',
      `The connection to the cluster "${cluster}" failed: there is no ${path} and no --server - is it ` +
        `up? (troupe up)`,
      { details: { cluster } },
    );
  }
  if ('kubeconfig' in found) return withFlags(found as Context, choice, env);
  const context = withChoice({ ...found, server: env.TROUPE_SERVER || found.server }, choice, env);
  return 'namespace' in found ? { ...context, namespace: (found as Context).namespace } : context;
}

/** Variables that are set for another cluster do not redirect a kubeconfig. A flag can replace its login. */
function withFlags(found: Context, choice: ContextChoice, { TROUPE_PASSWORD }: Env): Context {
  const context = { ...found, ...withChoice(found, choice, { TROUPE_PASSWORD }) };
  return hasIdentity(context)
    ? { ...context, signedUser: undefined, inboxPrefix: choice.inboxPrefix }
    : context;
}

function withChoice(base: NatsContext, choice: ContextChoice, env: Env): Context {
  const settings = mergeSettings(base, {
    ...choice,
    creds: absolutePath(choice.creds),
    nkey: absolutePath(choice.nkey),
    ca: readCaFile(choice.tlsca),
    certFile: absolutePath(choice.tlscert),
    keyFile: absolutePath(choice.tlskey),
    tlsFirst: choice.tlsfirst,
  });
  checkNatsSettings(settings);
  if (/^https?:/i.test(choice.server ?? ''))
    throw new TroupeError('SETUP', '--server takes a NATS URL. For the Kubernetes API, pass --kubeconfig');
  return {
    ...settings,
    pass: settings.user ? (env.TROUPE_PASSWORD ?? settings.pass) : undefined,
    cluster: choice.cluster ?? env.TROUPE_CLUSTER ?? base.cluster ?? DEFAULT_CLUSTER,
    server: choice.server ?? base.server,
  };
}
