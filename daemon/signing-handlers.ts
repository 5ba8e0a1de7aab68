// The request handlers of a host that holds the cluster's signing keys: they admit joining computers, renew and revoke
// credentials, sign tokens and rotate keys. Hosts without the keys do not run them.
import { JoinHandler } from '../actors/cluster/joining/join-handler.ts';
import type { RevocationEntry } from '../actors/cluster/joining/revocation.ts';
import { TrustHandler } from '../actors/cluster/joining/trust-handler.ts';
import { pushAccountClaims } from '../messaging/nats/index.ts';
import { buildTrustConfig, type Seeds, sealText, systemJwt, userJwt } from '../messaging/nats/trust.ts';
import { HOST_SYSTEM_PERMISSIONS, type Member, permissionsOf } from '../messaging/permissions.ts';
import type { Bucket, World } from '../messaging/ports.ts';
import { subjectsOf } from '../messaging/subjects.ts';
import type { Context } from './context.ts';
import { readMembership, serverUrls } from './members/list.ts';
import { ensureSystemCreds, readSeeds, serverPaths } from './nats-server/index.ts';
import { readKeyFiles } from './nats-server/key-files.ts';
import { readAuthority } from './nats-server/trust-files.ts';
import { KeyHolder } from './rotation/key-holder.ts';
import { readPlan, statePaths } from './state-directory.ts';

export interface SigningHandlerOptions {
  /** The state directory that may contain the keys. */
  readonly directory: string | undefined;
  readonly host: string;
  readonly context: Context;
  readonly world: World;
  readonly bucket: Bucket;
  /** Makes this host's gateway use the current keys and revocations. */
  readonly reloadGateway: () => Promise<void>;
}

/**
 * The handlers call `share` to encrypt the signing keys for a joining host's public key, `sealTo`. Returns undefined if
 * this host has no signing keys. Errors: `SETUP` if they cannot be read.
 */
export function startSigningHandlers({
  directory,
  host,
  context,
  world,
  bucket,
  reloadGateway,
}: SigningHandlerOptions): { stop(): void } | undefined {
  const nats = directory === undefined ? undefined : statePaths(directory).nats;
  if (!nats || !readSeeds(nats)) return undefined;
  // Read at each use, because a rotation replaces them.
  const seeds = () => readSeeds(nats)!;
  const ca = () => context.ca && (readAuthority(serverPaths(nats))?.certificate ?? context.ca);
  const { cluster, server } = context;
  const servers = server.split(',');
  const memberServers = () => {
    const membership = readMembership(nats);
    return membership?.replicated ? serverUrls(membership) : undefined;
  };
  const sign = (member: Member, publicKey: string, expiresAt: number) => {
    const permissions = permissionsOf(member, cluster);
    return userJwt(seeds(), { name: `${member.role}-${member.name}`, publicKey, permissions, expiresAt });
  };
  const signSystem = ({ role, name }: Member, publicKey: string, expiresAt: number) =>
    systemJwt(seeds(), {
      name: `${role}-${name}`,
      publicKey,
      permissions: HOST_SYSTEM_PERMISSIONS,
      expiresAt,
    });
  const publishRevocations = async (revoked: readonly RevocationEntry[]) => {
    const accountJwts = await accountsRevoking(seeds(), cluster, revoked);
    const creds = await ensureSystemCreds(nats);
    const options = {
      ...world,
      servers: memberServers() ?? servers,
      ca: ca(),
      name: 'host (revoking)',
      creds,
    };
    return pushAccountClaims(options, accountJwts);
  };
  const shared = {
    ...world,
    host,
    subjects: subjectsOf(cluster),
    bucket,
    sign,
    publishRevocations,
    servers,
    memberServers,
  };
  const share = (sealTo: string) => sealText(JSON.stringify(seeds()), sealTo);
  const encryptKeyFilesFor = readPlan(statePaths(directory!))?.privateServer
    ? (sealTo: string) => sealText(JSON.stringify(readKeyFiles(nats)), sealTo)
    : undefined;
  const handlers = [
    new JoinHandler({ ...shared, signSystem, ca, encryptKeysFor: share, encryptKeyFilesFor }),
    new TrustHandler(shared),
    new KeyHolder({ ...shared, cluster, directory: directory!, reloadGateway }),
  ];
  const stop = () => {
    for (const handler of handlers) handler.stop();
  };
  return { stop };
}

/** The JWTs of the accounts that differ from the ones that the servers started with. */
async function accountsRevoking(
  seeds: Seeds,
  cluster: string,
  revoked: readonly RevocationEntry[],
): Promise<string[]> {
  const upTo = Object.fromEntries(revoked.map((one) => [one.publicKey, one.upTo]));
  const { account, systemAccount, accounts } = await buildTrustConfig(seeds, cluster, upTo);
  // Besides a rotation, only a host's revocation changes the system account.
  const isSystemChanged = seeds.systemSigner || seeds.standby || revoked.some(({ role }) => role === 'host');
  return (isSystemChanged ? [account, systemAccount] : [account]).map((key) => accounts[key]!);
}
