// A private nats-server that accepts signed credentials, and connections to it in any role, for authorization specs.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type NatsServer, readSeeds, startNatsServer } from '../../daemon/nats-server/index.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import { credsText, newUser, userJwt } from '../../messaging/nats/trust.ts';
import { type Member, permissionsOf } from '../../messaging/permissions.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { clock } from '../conformance/worlds.ts';

export const CLUSTER = 'trusted';

export interface TrustedServer {
  readonly directory: string;
  readonly server: NatsServer;
  /** Connects with new credentials for this member. The connection is closed with the server. */
  as(member: Member, expiresAt?: number): Promise<NatsWorld>;
  /** Writes new credentials for this member and returns the file's path. */
  credsOf(member: Member, expiresAt?: number): Promise<string>;
  connect(creds: string, more?: { ca?: string }): Promise<NatsWorld>;
  remove(): Promise<void>;
}

export async function startTrustedServer(host = '127.0.0.1', time = clock): Promise<TrustedServer> {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-trust-'));
  const server = await startNatsServer({
    directory,
    host,
    clock: time,
    trust: { cluster: CLUSTER, members: [] },
  });
  const open: NatsWorld[] = [];
  let issued = 0;
  const connect: TrustedServer['connect'] = async (creds, more) => {
    const { ca } = server.credentials;
    const options = { servers: server.url, name: 'spec', clock, random: systemRandom(), trace: silentTrace };
    const nats = await connectNats({ ...options, ca, creds, ...more });
    open.push(nats);
    return nats;
  };
  const credsOf: TrustedServer['credsOf'] = async (member, expiresAt) => {
    const { publicKey, seed } = newUser();
    const permissions = permissionsOf(member, CLUSTER);
    const claims = { name: `${member.role}-${member.name}`, publicKey, permissions, expiresAt };
    issued += 1;
    const path = join(directory, `made-${issued}.creds`);
    writeFileSync(path, credsText(await userJwt(readSeeds(directory)!, claims), seed), { mode: 0o600 });
    return path;
  };
  return {
    directory,
    server,
    connect,
    credsOf,
    as: async (member, expiresAt) => connect(await credsOf(member, expiresAt)),
    async remove() {
      for (const nats of open) await nats.close();
      await server.stop();
      rmSync(directory, { recursive: true });
    },
  };
}
