// `troupe kubeconfig create`: issues a credential, as a kubeconfig or as NATS credentials.
import { existsSync, mkdirSync, readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { type Context, saveContext } from '../../daemon/context.ts';
import { clusterEntryOf, tokenKubeconfig } from '../../daemon/gateway/kubeconfig.ts';
import { writePrivate } from '../../daemon/nats-server/index.ts';
import { publicConnection } from '../../daemon/signing/application-signing.ts';
import {
  type CredentialRequest,
  type Issued,
  UserCredentials,
} from '../../daemon/signing/user-credentials.ts';
import { parseDuration, timestamp } from '../../schemas/time.ts';
import { UsageError } from '../errors.ts';
import { asAdministrator } from '../join/administrator.ts';
import type { Session } from '../session.ts';
import { adminKubeconfig } from './admin-kubeconfig.ts';
import { warnOfLoopback } from './loopback.ts';

export interface CreateFlags {
  readonly group?: readonly string[];
  readonly role?: string;
  readonly clusterrole?: string;
  readonly allNamespaces?: boolean;
  readonly ttl?: string;
  readonly nats?: string;
}

const MAX_TTL_MS = 87_600 * 3_600_000;

const usageError = (text: string) => new UsageError(text, 'kubeconfig');

export async function createCredential(
  session: Session,
  directory: string,
  username: string,
  flags: CreateFlags,
): Promise<void> {
  const request = parseCredentialRequest(session, username, flags);
  const { nats } = flags;
  const admin = nats === undefined ? adminKubeconfig(directory).text : '';
  if (nats !== undefined) prepareDirectory(nats);
  await asAdministrator(session, directory, 'troupe kubeconfig', async (connected) => {
    const issued = await new UserCredentials(connected).issue(request);
    const { credential, secret } = issued;
    session.warn(
      `credential "${credential.id}" issued to "${username}", valid until ${timestamp(credential.expiresAt)}`,
    );
    if (nats !== undefined) session.print(await writeNatsFiles(session, nats, connected.context, secret));
    else printKubeconfig(session, admin, connected.context, issued);
  });
}

function printKubeconfig(session: Session, admin: string, context: Context, issued: Issued): void {
  const { credential, secret: token, jwt } = issued;
  const entry = clusterEntryOf(admin);
  const { servers, ca, tlsFirst } = publicConnection(context);
  const nats =
    typeof jwt === 'string'
      ? { cluster: context.cluster, server: servers.join(','), ca, tlsFirst, jwt }
      : undefined;
  if (jwt instanceof Error)
    session.warn(`Warning: only kubectl can use this kubeconfig, because ${jwt.message}`);
  warnOfLoopback(session, { nats: nats?.server, api: entry.cluster.server });
  const user = { username: credential.username, token, namespace: session.globals.namespace, nats };
  session.io.stdout.write(tokenKubeconfig(entry, user));
}

function parseCredentialRequest(session: Session, username: string, flags: CreateFlags): CredentialRequest {
  const { group: groups = [], role, clusterrole, allNamespaces, ttl } = flags;
  for (const name of [username, ...groups, role, clusterrole]) {
    if (name === undefined || /^\P{C}{1,253}$/u.test(name)) continue;
    throw usageError(`invalid name ${JSON.stringify(name)}: must be 1 to 253 printable characters`);
  }
  const ttlMs = parseTtl(ttl, 'kubeconfig');
  if (role && clusterrole) throw usageError('--role and --clusterrole cannot be used together');
  if (allNamespaces && !clusterrole) throw usageError('--all-namespaces needs --clusterrole');
  if (allNamespaces && session.globals.namespace)
    throw usageError('--all-namespaces and --namespace cannot be used together');
  const name = role ?? clusterrole;
  const namespace = allNamespaces ? undefined : session.namespace;
  const bound = name ? { kind: role ? 'Role' : 'ClusterRole', name, namespace } : undefined;
  return { username, groups, ttlMs, role: bound, isNats: flags.nats !== undefined };
}

export function parseTtl(ttl: string | undefined, command: string): number {
  const ttlMs = parseDuration(ttl ?? '720h') ?? 0;
  if (ttlMs > 0 && ttlMs <= MAX_TTL_MS) return ttlMs;
  throw new UsageError(`invalid --ttl "${ttl}": use a duration such as 30m, up to 87600h`, command);
}

/** Runs before the credential is issued, because its secret cannot be shown again. */
export function prepareDirectory(path: string, flag = '--nats', command = 'kubeconfig'): void {
  try {
    if (!existsSync(path)) mkdirSync(path, { recursive: true, mode: 0o700 });
    if (readdirSync(path).length === 0) return;
  } catch (error) {
    throw new UsageError(`${flag}: ${(error as Error).message}`, command);
  }
  throw new UsageError(`${flag}: the directory ${path} is not empty`, command);
}

/** Returns the path of the context file. */
export async function writeNatsFiles(
  session: Session,
  directory: string,
  { cluster, server, ca }: Context,
  text: string,
): Promise<string> {
  const creds = resolve(directory, 'user.creds');
  const path = resolve(directory, 'context.json');
  writePrivate(creds, text);
  if (ca) writePrivate(resolve(directory, 'ca.pem'), ca);
  await saveContext(path, { cluster, server, ca, creds });
  warnOfLoopback(session, { nats: server });
  return path;
}
