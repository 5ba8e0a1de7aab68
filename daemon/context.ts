// The context file: how to reach a cluster, left behind by `troupe up` for every later command. It says
// where a secret lies or is one, so it is private (0600 in a directory 0700) and is refused when others could read it.

import { existsSync, statSync } from 'node:fs';
import { chmod, mkdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { TroupeError } from '../schemas/errors.ts';

/** How to reach a cluster. */
export interface Context {
  readonly cluster: string;
  /** Address of the NATS server, `nats://127.0.0.1:4222`; several are separated by commas. */
  readonly server: string;
  readonly user?: string;
  readonly pass?: string;
  /** Path of a `.creds` file, in the place of user and password. */
  readonly creds?: string;
  /** Certificate of the authority that the servers prove themselves by, as PEM: with it, TLS or nothing. */
  readonly ca?: string;
  /** Of servers that are not Troupe's own: a user of their system account. */
  readonly system?: { readonly user: string; readonly pass: string };
}

export const DEFAULT_CLUSTER = 'dev';

type Env = Readonly<Record<string, string | undefined>>;

export const DIRECTORY_HELP =
  'the state directory (default: /var/lib/troupe/<cluster>; without root, in ~/.local/state)';

/** The default state directory of a cluster. A user who owns the directory in /var/lib keeps using it. */
export function stateDirectory(cluster: string, env: Env, uid = process.getuid?.()): string {
  if (env.XDG_STATE_HOME) return join(env.XDG_STATE_HOME, 'troupe', cluster);
  const system = join('/var/lib/troupe', cluster);
  if (uid === 0 || !env.HOME || (existsSync(system) && statSync(system).uid === uid)) return system;
  return join(env.HOME, '.local/state/troupe', cluster);
}

export function contextPath(cluster: string, env: Env): string {
  return join(stateDirectory(cluster, env), 'context.json');
}

/** Writes the file so that a reader sees the former one or this one, and nobody else sees either. */
export async function saveContext(path: string, context: Context): Promise<void> {
  const directory = dirname(path);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const { cluster, server, user, pass, creds, ca, system } = context;
  const draft = `${path}.new`;
  await rm(draft, { force: true });
  const text = JSON.stringify({ server, user, pass, creds, ca, system, cluster }, null, 2);
  await writeFile(draft, `${text}\n`, {
    mode: 0o600,
    flag: 'wx',
  });
  await chmod(draft, 0o600);
  await rename(draft, path);
}

export async function removeContext(path: string): Promise<void> {
  await rm(path, { force: true });
}

/** Errors: `SETUP` when the file is not private or is none; undefined when there is no such file. */
export async function loadContext(path: string): Promise<Context | undefined> {
  let text: string;
  try {
    const { mode } = await stat(path);
    if ((mode & 0o077) !== 0) {
      throw new TroupeError('SETUP', `the context file ${path} can be read by others: chmod 600 ${path}`);
    }
    text = await readFile(path, 'utf8');
  } catch (error) {
    if (error instanceof TroupeError) throw error;
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined;
    throw new TroupeError('SETUP', `the context file ${path} cannot be read: ${code}`, { cause: error });
  }
  return contextOf(text, path);
}

function contextOf(text: string, path: string): Context {
  let value: Partial<Context> | undefined;
  try {
    value = JSON.parse(text) as Partial<Context>;
  } catch {
    // Told below; the text itself may hold a password and is not shown.
  }
  const { server, cluster, user, pass, creds, ca, system } = value ?? {};
  const isText = (given: unknown) => given === undefined || typeof given === 'string';
  const areTexts = [user, pass, creds, ca, system?.user, system?.pass].every(isText);
  if (typeof server !== 'string' || typeof cluster !== 'string' || !areTexts) {
    const form = '{server, cluster} and {creds, ca} or {user, pass}';
    throw new TroupeError('SETUP', `the context file ${path} does not contain ${form}`);
  }
  return { server, cluster, user, pass, creds, ca, system };
}

/** What the command line says about the cluster. */
export interface ContextChoice {
  readonly cluster?: string;
  readonly server?: string;
  readonly user?: string;
  readonly contextFile?: string;
}

/**
 * The cluster a command is meant for: options first, then TROUPE_SERVER, TROUPE_CLUSTER, TROUPE_USER and
 * TROUPE_PASSWORD, then the context file. Passwords never come from the command line. Errors: `SETUP`,
 * `UNAVAILABLE` when nothing says where the cluster is.
 */
export async function chooseContext(choice: ContextChoice, env: Env): Promise<Context> {
  const named = choice.cluster ?? env.TROUPE_CLUSTER;
  const path = choice.contextFile ?? contextPath(named ?? DEFAULT_CLUSTER, env);
  const server = choice.server ?? env.TROUPE_SERVER;
  if (server && !choice.contextFile) {
    const user = choice.user ?? env.TROUPE_USER;
    return { cluster: named ?? DEFAULT_CLUSTER, server, user, pass: user ? env.TROUPE_PASSWORD : undefined };
  }
  const found = await loadContext(path);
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
  const user = choice.user ?? found.user;
  return {
    cluster: named ?? found.cluster,
    server: server ?? found.server,
    user,
    pass: env.TROUPE_PASSWORD ?? found.pass,
    creds: user === undefined ? found.creds : undefined,
    ca: found.ca,
  };
}
