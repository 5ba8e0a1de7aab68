// The credentials of a lab's cluster. The first host holds the keys, as a user's first machine does. They sign the
// nats-server certificates and the administrator's credentials. Every other host and node joins with its own token.
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connectWithContext } from '../../daemon/connect.ts';
import { type Context, saveContext } from '../../daemon/context.ts';
import { createToken } from '../../daemon/join/tokens.ts';
import {
  issueAdministrator,
  issueTrust,
  prepareTrust,
  readSeeds,
  serverPaths,
  writePrivate,
} from '../../daemon/nats-server/index.ts';
import { createStateDirectory } from '../../daemon/state/state-directory.ts';
import type { Clock } from '../../messaging/ports.ts';
import { onCodes, retry } from '../../messaging/retry.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import { stateDirectoryOf } from './machine-state.ts';
import {
  firstHost,
  hostNameOf,
  type LabPlan,
  labPaths,
  type MachinePlan,
  membersOf,
  NATS_PORT,
} from './plan.ts';
import { allFinished } from './tools.ts';

const CONNECT_MS = 10_000;
const SIGNER_MS = 120_000;
const POLL_MS = 500;
const CONCURRENT_TOKENS = 4;
const TOKEN_MS = 86_400_000;
const CREDENTIAL_MS = 30 * TOKEN_MS;

interface WaitOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

const stateDirectoryOn = (plan: LabPlan, name: string) =>
  createStateDirectory(stateDirectoryOf(labPaths(plan.directory).machine(name)));

const urlsOf = (servers: readonly MachinePlan[]) =>
  servers.map(({ address }) => `tls://${address}:${NATS_PORT}`).join(',');

/** Creates the keys, certificates and credentials before anything runs. Resolves to the administrator's context. */
export async function createLabCredentials(
  plan: LabPlan,
  servers: readonly MachinePlan[],
  clock: Clock,
): Promise<Context> {
  const { cluster, directory } = plan;
  const first = firstHost(plan);
  const member = { role: 'host', name: hostNameOf(first) } as const;
  const stateDirectory = stateDirectoryOn(plan, first.name);
  const keys = serverPaths(stateDirectory.nats);
  await prepareTrust(keys, cluster, [member]);
  const issued = servers.map(({ name, address }) => {
    return { directory: stateDirectoryOn(plan, name).nats, host: address };
  });
  await issueTrust(stateDirectory.nats, issued, cluster, clock.now());
  for (const user of ['admin', 'system']) copyFileSync(keys.creds(user), join(directory, `${user}.creds`));
  const server = urlsOf(servers);
  const ca = readFileSync(keys.authority, 'utf8');
  const context = { cluster, server, ca };
  await saveContext(stateDirectory.contextOf('host'), {
    ...context,
    creds: keys.creds(`${member.role}-${member.name}`),
  });
  const adminContext = { ...context, creds: join(directory, 'admin.creds') };
  await saveContext(labPaths(directory).context, adminContext);
  return adminContext;
}

/** Gives a lab of members its own credentials, because those of a member are revoked when it is removed. */
export async function issueLabAdministrator(plan: LabPlan): Promise<void> {
  const { cluster, directory } = plan;
  const keys = serverPaths(stateDirectoryOn(plan, firstHost(plan).name).nats);
  const creds = await issueAdministrator(serverPaths(directory), readSeeds(keys.directory)!);
  const ca = readFileSync(keys.authority, 'utf8');
  await saveContext(labPaths(directory).context, { cluster, server: urlsOf(membersOf(plan)), ca, creds });
}

/**
 * Writes a join token to the disk of each host and node that is not a member. The first host must have
 * initialized the cluster.
 */
export async function writeJoinTokens(plan: LabPlan, { clock, signal }: WaitOptions): Promise<void> {
  const first = firstHost(plan);
  const { context: contextFile, token } = labPaths(plan.directory);
  const options = { contextFile, name: 'troupe lab', clock, trace: silentTrace, signal };
  const { world, nats, context } = await connectWithContext({ ...options, withinMs: CONNECT_MS });
  // A host answers API requests before it signs.
  const untilSigning = { clock, delayMs: POLL_MS, withinMs: SIGNER_MS, retryIf: onCodes('UNAVAILABLE') };
  try {
    const writeTokens = async (machine: MachinePlan) => {
      for (const role of ['host', 'node'] as const) {
        if (!machine.roles.includes(role) || (role === 'host' && machine === first)) continue;
        const times = { credentialMs: CREDENTIAL_MS, expiresAt: clock.now() + TOKEN_MS };
        // Every host gets the signing keys, so that the cluster survives the loss of any host.
        const spec = { role, uses: 1, ...times, ...(role === 'host' && { signs: true }) };
        const { text } = await retry(untilSigning, signal, () => createToken({ ...world, context }, spec));
        writePrivate(token(machine.name, role), `${text}\n`);
      }
    };
    const joining = plan.machines.filter(({ isMember }) => !isMember);
    for (let at = 0; at < joining.length; at += CONCURRENT_TOKENS)
      await allFinished(joining.slice(at, at + CONCURRENT_TOKENS).map(writeTokens));
  } finally {
    await nats.close();
  }
}
