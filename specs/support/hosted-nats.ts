// NATS servers in operator mode with one limited account, as a hosted service provides it.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as jwt from '@nats-io/jwt';
import { connect, credsAuthenticator } from '@nats-io/transport-node';
import { freePort } from '../../messaging/nats-server/process.ts';
import { newerServer } from './newer-server.ts';
import { until } from './real-cluster.ts';
import { userNats } from './user-nats.ts';

const CORE = { conn: -1, subs: -1, data: -1, payload: -1, imports: -1, exports: -1, wildcards: true };
const STORAGE = { mem_storage: -1, disk_storage: -1, streams: -1, consumer: -1 };

export interface HostedLimits {
  readonly account?: object;
  /** JetStream's limits by the number of replicas. They replace those of the whole account. */
  readonly tiers?: Readonly<Record<string, object>>;
  readonly user?: object;
  /** The `limits` block of the servers' JetStream configuration. */
  readonly server?: object;
}

export type HostedNats = Awaited<ReturnType<typeof hostedNats>>;

export async function hostedNats(
  limits: HostedLimits,
  size = 1,
  environment: NodeJS.ProcessEnv = newerServer,
) {
  const filesFor = newOperator();
  let files = await filesFor(limits);
  const ports: number[] = [];
  while (ports.length < size) ports.push(await freePort('127.0.0.1'));
  const routes = JSON.stringify(ports.map((port) => `nats://127.0.0.1:${port}`));
  const members = await Promise.all(
    ports.map((port) => {
      const cluster = `cluster { name: hosted, listen: "127.0.0.1:${port}", routes: ${routes} }`;
      return userNats(
        `server_name: s${port}\ninclude limits.conf\n${size > 1 ? cluster : ''}`,
        files,
        environment,
      );
    }),
  );
  const servers = members.map(({ url }) => url);
  /** Its connection is closed afterwards, so that it does not count against the account. */
  async function request(subject: string, body: object | string = ''): Promise<any> {
    const authenticator = credsAuthenticator(Buffer.from(files['app.creds']));
    await using tool = await connect({ servers, authenticator });
    const data = typeof body === 'string' ? body : JSON.stringify(body);
    return (await tool.request(subject, data, { timeout: 10_000 })).json();
  }
  if (size > 1) {
    await members[0]!.logged(/new metadata leader|new JetStream cluster metadata leader/);
    await until('JetStream answers', async () => (await request('$JS.API.INFO').catch(() => {}))?.limits);
  }
  return {
    members,
    nats: { servers, creds: join(members[0]!.directory, 'app.creds') },
    request,
    /** Restarts the servers with other limits and the same store. */
    async change(next: HostedLimits): Promise<void> {
      files = await filesFor(next);
      for (const { restart, directory } of members)
        await restart(() => {
          for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
        });
    },
    async [Symbol.asyncDispose](): Promise<void> {
      await Promise.all(members.map((member) => member[Symbol.asyncDispose]()));
    },
  };
}

function newOperator() {
  const signer = jwt.createOperator();
  const system = jwt.createAccount();
  const app = jwt.createAccount();
  const login = jwt.createUser();
  return async ({ account, tiers, user, server = {} }: HostedLimits) => {
    const tiered = Object.entries(tiers ?? {}).map(([name, tier]) => [name, { ...STORAGE, ...tier }]);
    const limits = {
      ...CORE,
      ...(tiers ? { tiered_limits: Object.fromEntries(tiered) } : STORAGE),
      ...account,
    };
    const accounts = {
      [system.getPublicKey()]: await jwt.encodeAccount('SYS', system, { limits: CORE }, { signer }),
      [app.getPublicKey()]: await jwt.encodeAccount('APP', app, { limits }, { signer }),
    };
    return {
      'app.creds': Buffer.from(jwt.fmtCreds(await jwt.encodeUser('app', login, app, user), login)).toString(),
      'limits.conf': `jetstream { store_dir: store, limits: ${JSON.stringify(server)} }
operator: "${await jwt.encodeOperator('own', signer)}"
system_account: ${system.getPublicKey()}
resolver: MEMORY
resolver_preload: ${JSON.stringify(accounts)}\n`,
    };
  };
}
