// The credentials of a lab's cluster. The first host holds the keys, as a user's first machine does. They sign the
// nats-server certificates and the administrator's credentials. Every other host and node joins with its own token.
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connectFrom } from '../../daemon/connect.ts';
import { type Context, saveContext } from '../../daemon/context.ts';
import { createToken } from '../../daemon/join/tokens.ts';
import { issueTrust, prepareTrust, serverPaths, writePrivate } from '../../daemon/nats-server/index.ts';
import { makePlace } from '../../daemon/place.ts';
import type { Clock } from '../../messaging/ports.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import { firstHost, hostNameOf, type LabPlan, type MachinePlan, NATS_PORT, placesOf } from './plan.ts';

const CONNECT_MS = 10_000;
const TOKEN_MS = 86_400_000;
const CREDENTIAL_MS = 30 * TOKEN_MS;

interface Waiting {
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

const placeOn = (plan: LabPlan, name: string) => makePlace(placesOf(plan.directory).machine(name));

/** Creates the keys, certificates and credentials before anything runs. Resolves to the administrator's context. */
export async function foundTrust(
  plan: LabPlan,
  servers: readonly MachinePlan[],
  clock: Clock,
): Promise<Context> {
  const { cluster, directory } = plan;
  const first = firstHost(plan);
  const member = { role: 'host', name: hostNameOf(first) } as const;
  const place = placeOn(plan, first.name);
  const keys = serverPaths(place.nats);
  await prepareTrust(keys, cluster, [member]);
  const issued = servers.map(({ name, address }) => {
    return { directory: placeOn(plan, name).nats, host: address };
  });
  await issueTrust(place.nats, issued, cluster, clock.now());
  for (const who of ['admin', 'system']) copyFileSync(keys.creds(who), join(directory, `${who}.creds`));
  const server = servers.map(({ address }) => `tls://${address}:${NATS_PORT}`).join(',');
  const ca = readFileSync(keys.authority, 'utf8');
  const context = { cluster, server, ca };
  await saveContext(place.contextOf('host'), {
    ...context,
    creds: keys.creds(`${member.role}-${member.name}`),
  });
  const own = { ...context, creds: join(directory, 'admin.creds') };
  await saveContext(placesOf(directory).context, own);
  return own;
}

/** Writes a join token to the disk of each host and node. The first host must have initialized the cluster. */
export async function handOutTokens(plan: LabPlan, { clock, signal }: Waiting): Promise<void> {
  const first = firstHost(plan);
  const { context: contextFile, token } = placesOf(plan.directory);
  const options = { contextFile, name: 'troupe lab', clock, trace: silentTrace, signal };
  const { world, nats, context } = await connectFrom({ ...options, withinMs: CONNECT_MS });
  try {
    for (const machine of plan.machines) {
      for (const role of ['host', 'node'] as const) {
        if (!machine.parts.includes(role) || (role === 'host' && machine === first)) continue;
        const times = { credentialMs: CREDENTIAL_MS, expiresAt: clock.now() + TOKEN_MS };
        // Every host gets the signing keys, so that the cluster survives the loss of any host.
        const spec = { role, uses: 1, ...times, ...(role === 'host' && { signs: true }) };
        const { text } = await createToken({ ...world, context }, spec);
        writePrivate(token(machine.name, role), `${text}\n`);
      }
    }
  } finally {
    await nats.close();
  }
}
