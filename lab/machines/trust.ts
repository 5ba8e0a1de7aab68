// Who may what in a lab's cluster. It begins with its first host, which has the keys, as on a user's first machine:
// its nats-servers get their certificates from there, the box the administrator's credentials, and every other host
// and node joins by a token of its own.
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

/** Makes the keys and what is signed before anything runs; resolves to the box's way to the cluster. */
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

/** A token for each host and node that joins, on its machine's disk. The first host must have begun the cluster. */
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
        // Every host has the keys, so that any of them may be lost.
        const spec = { role, uses: 1, ...times, ...(role === 'host' && { signs: true }) };
        const { text } = await createToken({ ...world, context }, spec);
        writePrivate(token(machine.name, role), `${text}\n`);
      }
    }
  } finally {
    await nats.close();
  }
}
