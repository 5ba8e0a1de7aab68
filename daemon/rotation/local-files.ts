// Updates the files that a key holder derives from the keyring: its own credentials, the certificate of its NATS
// server, and the CA certificates in its context files.
import { existsSync, readFileSync } from 'node:fs';
import type { SelfIssued } from '../../actors/cluster/joining/key-holder.ts';
import { credsText, newUser, readCreds, systemJwt, userJwt } from '../../messaging/nats/trust.ts';
import { sendSignal } from '../../messaging/nats-server/process.ts';
import { permissionsOf, SYSTEM_PERMISSIONS } from '../../messaging/permissions.ts';
import { loadContext, saveContext } from '../context.ts';
import { readSeeds, serverPaths, writePrivate } from '../nats-server/index.ts';
import { serverNamesIn } from '../nats-server/pem.ts';
import { prepareTls, readAuthority } from '../nats-server/trust-files.ts';
import type { StateDirectory } from '../state/state-directory.ts';
import { namesIn } from '../state/state-files.ts';
import { localServerPid } from './local-server.ts';

const SELF_ISSUED = /^(admin|system|host(?=-)|node(?=-))(?:-(.+))?\.creds$/;

/** The credentials that this computer has signed for itself. Those that were issued to it expire, and are renewed. */
export function selfIssuedCredentials({
  nats,
}: StateDirectory): (SelfIssued & { path: string; seed: string })[] {
  return namesIn(nats).flatMap((file) => {
    const [, role, name = role] = SELF_ISSUED.exec(file) ?? [];
    if (!name) return [];
    const path = serverPaths(nats).creds(file.slice(0, -'.creds'.length));
    const { publicKey, seed, issuedAt, expiresAt } = readCreds(readFileSync(path, 'utf8'), path);
    return expiresAt ? [] : [{ role: role as SelfIssued['role'], name, publicKey, issuedAt, path, seed }];
  });
}

/** Signs the credentials with the current keys. Those whose public key is `revoked` get a new key. */
export async function reissueCredentials(
  paths: StateDirectory,
  cluster: string,
  revoked: ReadonlySet<string>,
): Promise<void> {
  const seeds = readSeeds(paths.nats)!;
  for (const { role, name, path, ...before } of selfIssuedCredentials(paths)) {
    const { publicKey, seed } = revoked.has(before.publicKey) ? newUser() : before;
    const user = { name: role === 'host' || role === 'node' ? `${role}-${name}` : role, publicKey };
    const jwt =
      role === 'system'
        ? systemJwt(seeds, { ...user, permissions: SYSTEM_PERMISSIONS })
        : userJwt(seeds, { ...user, permissions: permissionsOf({ role, name }, cluster) });
    writePrivate(path, credsText(await jwt, seed));
  }
}

/** Makes this computer's NATS server and clients use the current authority. Call it only after a rotation of it. */
export async function applyNatsAuthority(paths: StateDirectory, cluster: string, now: number): Promise<void> {
  const server = serverPaths(paths.nats);
  const ca = readAuthority(server)!.certificate;
  for (const file of [paths.context, paths.contextOf('host'), paths.contextOf('node')]) {
    const context = await loadContext(file);
    if (context?.ca && context.ca !== ca) await saveContext(file, { ...context, ca });
  }
  if (!existsSync(server.certificate)) return;
  await prepareTls(server, cluster, serverNamesIn(readFileSync(server.certificate, 'utf8')), now);
  const pid = localServerPid(paths);
  if (pid !== undefined) sendSignal(pid, 'SIGHUP');
}
