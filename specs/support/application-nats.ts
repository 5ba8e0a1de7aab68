// A nats-server with Troupe's accounts and a node's proxy, and clients with the permissions of a grant.
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { type Account, decode, encodeAccount, fromPublic, fromSeed } from '@nats-io/jwt';
import { connect, credsAuthenticator, type NatsConnection } from '@nats-io/transport-node';
import { servePurges } from '../../daemon/signing/purges.ts';
import { IsolationProxy } from '../../drivers/network/nats-isolation/proxy.ts';
import type { Servers } from '../../drivers/network/nats-isolation/upstream.ts';
import { applicationInbox, applicationPermissions } from '../../messaging/application-account.ts';
import { connectNats, pushAccountClaims } from '../../messaging/nats/index.ts';
import {
  type AccountName,
  applicationJwt,
  applicationSigner,
  buildTrustConfig,
  credsText,
  newSeeds,
  newUser,
  privateApplicationApi,
  systemJwt,
  userJwt,
} from '../../messaging/nats/trust.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { grantFrom, type NatsGrant } from '../../schemas/access/nats-grant.ts';
import { JETSTREAM, userNats } from './user-nats.ts';

export type ApplicationNats = Awaited<ReturnType<typeof applicationNats>>;

export async function applicationNats(environment: NodeJS.ProcessEnv, more = JETSTREAM, files = {}) {
  const seeds = newSeeds();
  const config = await buildTrustConfig(seeds, 'spec');
  const { operator, systemAccount, accounts } = config;
  const preload = Object.entries(accounts).map(([key, jwt]) => `${key}: "${jwt}"`);
  const configuration = `${more}
operator: "${operator}"
system_account: ${systemAccount}
resolver { type: full, dir: accounts }
resolver_preload { ${preload.join(', ')} }`;
  const server = await userNats(configuration, files, environment);
  const { publicKey, seed } = newUser();
  const unlimited = { name: 'spec', publicKey, permissions: undefined };
  const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
  const options = (jwt: string) => ({
    ...ports,
    name: 'spec',
    servers: [server.url],
    signedUser: { jwt, seed },
  });
  const push = async (jwts: string[]) => pushAccountClaims(options(await systemJwt(seeds, unlimited)), jwts);
  const connections: NatsConnection[] = [];
  const dial = async (servers: string, creds: string, inboxPrefix?: string) => {
    const authenticator = credsAuthenticator(Buffer.from(creds));
    connections.push(await connect({ servers, authenticator, inboxPrefix, reconnect: false }));
    return connections.at(-1)!;
  };
  const proxy = new IsolationProxy();
  const listener = createServer({ noDelay: true }, (socket) => proxy.serve(socket.on('error', () => {})));
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  const proxyPort = (listener.address() as AddressInfo).port;
  const inboxPrefix = applicationInbox('pod');
  const credsOf = async (parts: Partial<NatsGrant>, user = newUser(), mayRespond = false) => {
    const granted = applicationPermissions(
      grantFrom((part) => parts[part] ?? [], 'default'),
      'spec',
      'pod',
    );
    const permissions = { ...granted, mayRespond };
    return credsText(
      await applicationJwt(applicationSigner(seeds), { name: 'pod', ...user, permissions }),
      user.seed,
    );
  };
  const substituteFor = async (creds: string, target: Servers = { servers: [server.url] }) =>
    (await proxy.admit('pod', { ...target, creds, inboxPrefix, lifetimeMs: 1 })).creds;
  const viaProxy = (creds: string) => dial(`127.0.0.1:${proxyPort}`, creds, inboxPrefix);
  return {
    server,
    proxy,
    proxyPort,
    dial,
    credsOf,
    substituteFor,
    viaProxy,
    signer: applicationSigner(seeds),
    privateApi: privateApplicationApi(seeds),
    host: async () => ({ ...ports, ...(await connectNats(options(await userJwt(seeds, unlimited)))) }),
    /** Serves the purges of object stores as a host does, until the result is disposed. */
    async servePurges() {
      const { bus, close } = await connectNats(
        options(await applicationJwt(applicationSigner(seeds), unlimited)),
      );
      servePurges(bus, privateApplicationApi(seeds));
      await bus.flush();
      return { [Symbol.asyncDispose]: close };
    },
    /** Users without limits, in the application account and in the cluster's. */
    owner: async () =>
      dial(server.url, credsText(await applicationJwt(applicationSigner(seeds), unlimited), seed)),
    admin: async (prefix?: string) =>
      dial(server.url, credsText(await userJwt(seeds, unlimited), seed), prefix),
    direct: async (parts: Partial<NatsGrant>) => dial(server.url, await credsOf(parts), inboxPrefix),
    isolated: async (parts: Partial<NatsGrant>, target?: Servers) =>
      viaProxy(await substituteFor(await credsOf(parts, undefined, true), target)),
    async publish(names: readonly AccountName[], podRevocations = {}) {
      const current = await buildTrustConfig(seeds, 'spec', {}, podRevocations);
      await push(names.map((name) => current.accounts[config[name]!]!));
    },
    /** Lets the users of the cluster's account send requests to a subject of the application account. */
    async importService(subject: string) {
      const service = { name: subject, subject, type: 'service' as const };
      const add = (key: string, field: 'imports' | 'exports', more: object) => {
        const { name, nats } = decode<Account>(accounts[key]!);
        const claims = { ...nats, [field]: [...nats[field]!, { ...service, ...more }] };
        return encodeAccount(name, fromPublic(key), claims, {
          signer: fromSeed(Buffer.from(seeds.operator)),
        });
      };
      await push([await add(config.applicationAccount!, 'exports', {})]);
      await push([await add(config.account, 'imports', { account: config.applicationAccount })]);
    },
    /** Publishes accounts with the imports and exports that 0.4.0 gives them: the first, and none for the system. */
    async publishEarlier(names: readonly AccountName[]) {
      for (const key of names.map((name) => config[name]!)) {
        const { name, nats } = decode<Account>(accounts[key]!);
        const count = key === systemAccount ? 0 : 1;
        const claims = {
          ...nats,
          mappings: undefined,
          imports: nats.imports!.slice(0, count),
          exports: nats.exports!.slice(0, count),
        };
        await push([
          await encodeAccount(name, fromPublic(key), claims, {
            signer: fromSeed(Buffer.from(seeds.operator)),
          }),
        ]);
      }
    },
    async stop() {
      for (const connection of connections) await connection.close();
      await once(listener.close(), 'close');
      await server[Symbol.asyncDispose]();
    },
  };
}
