// Clients for the key rotation specs: copies of credentials as a user would hold them, and writers that keep running.
import { readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { parse } from 'yaml';
import { type Client, clientOf } from '../../client/index.ts';
import { connectWithContext } from '../../daemon/connect.ts';
import { loadContext } from '../../daemon/context.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { credsText, newUser, type Seeds, systemJwt, userJwt } from '../../messaging/nats/trust.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import type { TroupeError } from '../../schemas/errors.ts';
import { newerServer } from './newer-server.ts';
import { troupe, until } from './real-cluster.ts';

const clock = systemClock();
const ports = { clock, random: systemRandom(), trace: silentTrace };

export interface ApiLogin {
  readonly server: string;
  readonly ca: string;
  readonly cert?: string;
  readonly key?: string;
  readonly token?: string;
}

export function loginOf(kubeconfig: string): ApiLogin {
  const { clusters, users } = parse(kubeconfig);
  const [{ cluster }, { user }] = [clusters[0], users[0]];
  const text = (data?: string) => data && Buffer.from(data, 'base64').toString();
  const [cert, key] = [text(user['client-certificate-data']), text(user['client-key-data'])];
  return {
    server: cluster.server,
    ca: text(cluster['certificate-authority-data'])!,
    cert,
    key,
    token: user.token,
  };
}

export const adminLogin = (directory: string) =>
  loginOf(readFileSync(statePaths(directory).kubeconfig, 'utf8'));

/** Sends one request on a new connection. `ended` resolves to the body when the response ends or breaks. */
export function https({ server, token, ...tls }: ApiLogin, path: string, body?: object) {
  const headers = { 'content-type': 'application/json', ...(token && { authorization: `Bearer ${token}` }) };
  return new Promise<{ status: number; warning?: string; ended: Promise<string> }>((resolve, reject) => {
    const options = { ...tls, headers, agent: false, method: body ? 'POST' : 'GET' };
    const sent = request(server + path, options, (response) => {
      let text = '';
      response.on('data', (chunk) => (text += chunk)).on('error', () => {});
      const ended = new Promise<string>((done) => response.on('close', () => done(text)));
      resolve({ status: response.statusCode!, warning: response.headers.warning, ended });
    });
    sent.on('error', reject).end(body && JSON.stringify(body));
  });
}

export const statusOf = async (login: ApiLogin) => (await https(login, '/version')).status;

/** Runs `troupe` for the cluster in `directory`, and resolves to its output. */
export async function run(directory: string, line: string): Promise<string> {
  const { code, stdout, stderr } = await troupe([...line.split(' '), '--directory', directory], () => {}, {
    ...newerServer,
  });
  if (code !== 0) throw new Error(`troupe ${line} ended with ${code}: ${stderr}`);
  return stdout;
}

/** Resolves to `ok`, or to the error code of a connection with this `.creds` text. */
export async function natsLogin(
  directory: string,
  text: string,
  scratch: string,
  ca?: string,
): Promise<string> {
  const context = (await loadContext(statePaths(directory).context))!;
  const creds = `${scratch}/copy.creds`;
  writeFileSync(creds, text, { mode: 0o600 });
  const options = { ...ports, servers: context.server.split(','), ca: ca ?? context.ca, creds, name: 'spec' };
  return connectNats(options).then(
    (nats) => nats.close().then(() => 'ok'),
    (error: TroupeError) => error.code,
  );
}

/** One credential for each key of `trust.json` that can sign users. */
export async function credentialsSignedWith(seeds: Seeds): Promise<string[]> {
  const { publicKey, seed } = newUser();
  const claims = { name: 'copy', publicKey, permissions: undefined };
  const jwts = [
    userJwt(seeds, claims),
    userJwt({ ...seeds, signer: seeds.account }, claims),
    systemJwt(seeds, claims),
  ];
  return (await Promise.all(jwts)).map((jwt) => credsText(jwt, seed));
}

export interface Writers {
  /** An administrator's client that follows the context file. */
  readonly client: Client;
  /** Waits for further writes, and then expects that none has failed and that all are stored. */
  expectNoLoss(): Promise<void>;
  stop(): Promise<void>;
}

/** Creates ConfigMaps over NATS, and over HTTPS with a token kubeconfig that is never updated. */
export async function startWriters(directory: string): Promise<Writers> {
  const login = loginOf(await run(directory, 'kubeconfig create writer --clusterrole edit'));
  const contextFile = statePaths(directory).context;
  const { signal } = new AbortController();
  const { world, nats, context } = await connectWithContext({
    ...ports,
    contextFile,
    name: 'writer',
    signal,
  });
  // The timeout is for a busy machine: a write must wait out a restart, however long that takes.
  const client = clientOf({ ...world, cluster: context.cluster, requestTimeoutMs: 120_000 });
  const stored: string[] = [];
  const failures: string[] = [];
  let isRunning = true;
  const overHttps = async (object: object) => {
    // Like kubectl, it retries when the response asks for that.
    for (let attempt = 0; isRunning; attempt += 1) {
      const { status, ended } = await https(login, '/api/v1/namespaces/default/configmaps', object);
      if (status === 201 || (status === 409 && attempt > 0)) return;
      if (![429, 503, 504].includes(status)) throw new Error(`${status} ${await ended}`);
      await clock.sleep(100);
    }
  };
  const loops = Object.entries({ https: overHttps, nats: (object: any) => client.create(object) }).map(
    async ([via, create]) => {
      for (let count = 0; isRunning; count += 1) {
        const name = `${via}-${count}`;
        await create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } }).then(
          () => stored.push(name),
          (error) => failures.push(`${name}: ${error}`),
        );
        await clock.sleep(250);
      }
    },
  );
  return {
    client,
    async expectNoLoss() {
      const from = stored.length;
      const hasBoth = () => new Set(stored.slice(from).map((name) => name[0])).size === 2;
      await until('both writers make progress', () => failures.length > 0 || hasBoth() || undefined, 120_000);
      expect(failures).toEqual([]);
      const acknowledged = [...stored];
      const names = new Set((await client.list('configmaps')).items.map(({ metadata }) => metadata.name));
      expect(acknowledged.filter((name) => !names.has(name))).toEqual([]);
    },
    async stop() {
      isRunning = false;
      await client.close();
      await Promise.all(loops);
      await nats.close();
    },
  };
}

/** Sends one request as the administrator. JetStream's errors are retried, since a server may be starting. */
async function jetStream(directory: string, subject: string, body: object = {}): Promise<any> {
  const { signal } = new AbortController();
  const contextFile = statePaths(directory).context;
  const { world, nats } = await connectWithContext({ ...ports, contextFile, name: 'spec', signal });
  const attempt = async () => {
    const reply: any = decode((await world.bus.request(subject, encode(body), { timeoutMs: 5_000 })).data);
    return reply.error ? undefined : reply;
  };
  return until(subject, () => attempt().catch(() => undefined), 120_000).finally(() => nats.close());
}

/** Creates a user's stream with one message, and a durable consumer that has not received it. */
export async function createDurableConsumer(directory: string, replicas: number): Promise<void> {
  const stream = { name: 'ORDERS', subjects: ['orders'], num_replicas: replicas };
  await jetStream(directory, '$JS.API.STREAM.CREATE.ORDERS', stream);
  const consumer = { stream_name: 'ORDERS', config: { durable_name: 'billing', ack_policy: 'explicit' } };
  await jetStream(directory, '$JS.API.CONSUMER.CREATE.ORDERS.billing', consumer);
  await jetStream(directory, 'orders');
}

export const durableConsumer = (directory: string) =>
  jetStream(directory, '$JS.API.CONSUMER.INFO.ORDERS.billing');

export async function expectPodRuns(client: Client, nodeName: string, name: string): Promise<void> {
  const spec = { nodeName, containers: [{ name: 'a', image: 'nginx' }] };
  await client.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec });
  await client.pod(name).until((pod) => pod.status?.phase === 'Running', { withinMs: 120_000 });
}
