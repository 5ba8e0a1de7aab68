// The request handlers of a host that holds the cluster's signing keys: they admit joining computers, renew and revoke
// credentials, sign tokens and rotate keys. A host with only the user's signing key signs for pods and programs.

import { JoinHandler } from '../../actors/cluster/joining/join-handler.ts';
import type { PodCredentials } from '../../actors/cluster/joining/pod-credentials.ts';
import { type RevocationEntry, revocationsOf, revokedKey } from '../../actors/cluster/joining/revocation.ts';
import { TrustHandler } from '../../actors/cluster/joining/trust-handler.ts';
import { readPlainRecord, type View } from '../../actors/runtime/index.ts';
import { pushAccountClaims } from '../../messaging/nats/index.ts';
import {
  type AccountName,
  applicationSigner,
  buildTrustConfig,
  type Seeds,
  sealText,
  systemJwt,
  userJwt,
} from '../../messaging/nats/trust.ts';
import { HOST_SYSTEM_PERMISSIONS, type Member, permissionsOf } from '../../messaging/permissions.ts';
import type { Bucket, World } from '../../messaging/ports.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { keepAccountsCurrent } from '../../migrations/state-directory/accounts.ts';
import { sameJson } from '../../schemas/json.ts';
import type { Context } from '../context.ts';
import { settingsForHost } from '../join/inherited-settings.ts';
import { revokeFormerCredential } from '../members/former-credential.ts';
import { readMembership, serverUrls } from '../members/list.ts';
import { keepRemovedRevoked } from '../members/removed-credentials.ts';
import { ensureSystemCreds, readSeeds, serverPaths } from '../nats-server/index.ts';
import { readKeyFiles } from '../nats-server/key-files.ts';
import { readAuthority } from '../nats-server/trust-files.ts';
import { KeyHolder } from '../rotation/key-holder.ts';
import { readPlan, statePaths } from '../state/state-directory.ts';
import { publishRestoredRevocations } from '../store/restored-revocations.ts';
import { publicConnection, readSigningKey, startApplicationSigning } from './application-signing.ts';
import { keepServingPurges } from './purges.ts';

export interface SigningHandlerOptions {
  /** The state directory that may contain the keys. */
  readonly directory: string | undefined;
  readonly host: string;
  readonly context: Context;
  readonly world: World;
  readonly bucket: Bucket;
  readonly view: View;
  /** The addresses that the NATS servers announce. */
  readonly advertised?: () => readonly string[];
  /** Makes this host's gateway use the current keys and revocations. */
  readonly reloadGateway: () => Promise<void>;
}

/**
 * The handlers call `share` to encrypt the signing keys for a joining host's public key, `sealTo`. Returns undefined if
 * this host has no signing keys. Errors: `SETUP` if they cannot be read.
 */
export function startSigningHandlers(options: SigningHandlerOptions): { stop(): void } | undefined {
  const { directory, context } = options;
  if (directory === undefined) return undefined;
  const paths = statePaths(directory);
  if (readSeeds(paths.nats)) return startWithClusterKeys(options, paths.nats);
  const { natsSigner } = readPlan(paths) ?? {};
  if (!natsSigner) return undefined;
  const signer = () => readSigningKey(natsSigner, context);
  const connection = () => publicConnection(context);
  return startApplicationSigning({ ...options, cluster: context.cluster, signer, connection });
}

function startWithClusterKeys(options: SigningHandlerOptions, nats: string): { stop(): void } {
  const { directory, host, context, world, bucket, reloadGateway } = options;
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
  const connection = () => ({ servers: memberServers() ?? servers, ca: ca() });
  const { publishRevocations, ...application } = startAccounts(options, nats, connection);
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
  const hasOwnServer = readPlan(statePaths(directory!))?.privateServer;
  const encryptKeyFilesFor = hasOwnServer
    ? (sealTo: string) => sealText(JSON.stringify(readKeyFiles(nats)), sealTo)
    : undefined;
  const hostSettings = () => {
    const plan = readPlan(statePaths(directory!));
    return plan && settingsForHost(plan);
  };
  const handlers: { stop(): void }[] = [
    new JoinHandler({ ...shared, signSystem, ca, encryptKeysFor: share, encryptKeyFilesFor, hostSettings }),
    new TrustHandler(shared),
    application,
    new KeyHolder({ ...shared, cluster, directory: directory!, reloadGateway }),
  ];
  const publish = async () =>
    publishRevocations(revocationsOf((await readPlainRecord(bucket, revokedKey))?.record));
  if (hasOwnServer)
    handlers.push(
      publishRestoredRevocations(nats, world, bucket, publish),
      revokeFormerCredential(statePaths(directory!), { ...world, bucket, publishRevocations }),
      keepRemovedRevoked({ directory: nats, cluster, clock: world.clock }, () => connection().servers, {
        ...world,
        bucket,
        publish,
      }),
    );
  const stop = () => {
    for (const handler of handlers) handler.stop();
  };
  return { stop };
}

/** Signs the users of the application account, and keeps the account JWTs on the servers up to date. */
function startAccounts(
  options: SigningHandlerOptions,
  nats: string,
  connection: () => { servers: readonly string[]; ca?: string },
) {
  const { world, bucket, context } = options;
  const { cluster } = context;
  const seeds = () => readSeeds(nats)!;
  const push = async (accountJwts: readonly string[]) => {
    const creds = await ensureSystemCreds(nats);
    return pushAccountClaims({ ...world, ...connection(), name: 'host (revoking)', creds }, accountJwts);
  };
  const pushRevoking = async (revoked: readonly RevocationEntry[], accounts: readonly AccountName[]) =>
    push(await accountsRevoking(seeds(), cluster, revoked, signing.pods, accounts));
  const storedRevocations = async () => revocationsOf((await readPlainRecord(bucket, revokedKey))?.record);
  const publishRevocations = async (revoked: readonly RevocationEntry[]) => {
    // A rotation publishes too, and pods then need credentials from the new key.
    signing.pods.updateSoon();
    // Besides a rotation, only a host's revocation changes the system account.
    const { systemSigner, standby } = seeds();
    const isSystemChanged = systemSigner || standby || revoked.some(({ role }) => role === 'host');
    return pushRevoking(revoked, [
      'applicationAccount',
      'account',
      ...(isSystemChanged ? ['systemAccount' as const] : []),
    ]);
  };
  const publish = async (accounts: readonly AccountName[]): Promise<void> => {
    const revoked = await storedRevocations();
    await pushRevoking(revoked, accounts);
    // This push may have replaced that of a revocation which was stored meanwhile.
    if (!sameJson(revoked, await storedRevocations())) await publish(accounts);
  };
  const signing = startApplicationSigning({
    ...options,
    cluster,
    signer: () => applicationSigner(seeds()),
    secret: seeds().account,
    connection,
    clusterJwt: (claims) => userJwt(seeds(), claims),
    publishRevocations: (isClusterChanged) =>
      publish(isClusterChanged ? ['applicationAccount', 'account'] : ['applicationAccount']),
  });
  const keeper = keepAccountsCurrent(world, publish);
  const purges = keepServingPurges({ world, view: options.view, seeds, connection });
  const stop = () => {
    keeper.stop();
    purges.stop();
    signing.stop();
  };
  return { publishRevocations, stop };
}

/** The JWTs of these accounts, with the revocations. */
async function accountsRevoking(
  seeds: Seeds,
  cluster: string,
  revoked: readonly RevocationEntry[],
  pods: PodCredentials,
  accounts: readonly AccountName[],
): Promise<string[]> {
  const upTo = Object.fromEntries(revoked.map((one) => [one.publicKey, one.upTo]));
  // The stored list is newer than the view, from which `pods` has some of its entries.
  const config = await buildTrustConfig(
    seeds,
    cluster,
    { ...pods.revocations('Cluster'), ...upTo },
    { ...pods.revocations(), ...upTo },
  );
  return accounts.map((name) => config.accounts[config[name]!]!);
}
