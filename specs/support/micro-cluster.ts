// Two hosts and a simulated node on a real nats-server with an application account. Each running pod is imitated by
// a real micro service, which starts and drains after a random delay, and so can outlast its pod.
import { Svcm } from '@nats-io/services';
import { headers, type Msg, type NatsConnection, type RequestOptions } from '@nats-io/transport-node';
import { startHost } from '../../actors/host.ts';
import { clientOf } from '../../client/index.ts';
import { applicationLinks } from '../../daemon/signing/application-links.ts';
import { startApplicationSigning } from '../../daemon/signing/application-signing.ts';
import { startSimulatedNode } from '../../library/simulated-node.ts';
import type { ApplicationLink, LinkRequest } from '../../messaging/application-account.ts';
import { seededRandom } from '../../messaging/memory/seeded-random.ts';
import { applicationSigner, newSeeds } from '../../messaging/nats/trust.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { findCondition } from '../../schemas/conditions.ts';
import { applicationNats } from './application-nats.ts';
import { until } from './real-cluster.ts';

const clock = systemClock();
const cluster = 'spec';

export type MicroCluster = Awaited<ReturnType<typeof microCluster>>;
type Nats = Awaited<ReturnType<typeof applicationNats>>;

async function startSpecHost(nats: Nats, name: string) {
  const ports = await nats.host();
  const context = { server: nats.server.url, cluster, creds: 'signed in this process' };
  const connect = applicationLinks(ports, async () => context);
  const links: ApplicationLink[] = [];
  const seen = { taken: [] as string[], subscriptions: 0, onJoin() {} };
  const connectApplication = async (request: LinkRequest): Promise<ApplicationLink> => {
    const link = await connect(request);
    links.push(link);
    const take: ApplicationLink['take'] = (group, onRequest) => {
      seen.subscriptions += 1;
      seen.onJoin();
      const subscription = link.take(group, (one) => {
        seen.taken.push(Buffer.from(one.data.subarray(0, 20)).toString());
        onRequest(one);
      });
      const drain = () => subscription.drain().finally(() => (seen.subscriptions -= 1));
      return { ...subscription, drain };
    };
    return { ...link, take };
  };
  const world = { ...ports, connectApplication };
  const host = await startHost({ world, cluster, name });
  let signing: { stop(): void } | undefined;
  return {
    seen,
    links,
    kernel: host.kernel,
    /** As with --nats-signing-key. */
    signWith(key: 'none' | 'wrong' | 'right') {
      signing?.stop();
      const signer = key === 'right' ? nats.signer : applicationSigner(newSeeds());
      const connection = () => ({ servers: [nats.server.url] });
      const { bucket, view } = host.kernel;
      const options = { host: name, cluster, world, bucket, view, signer: () => signer, connection };
      signing = key === 'none' ? undefined : startApplicationSigning(options);
    },
    stop: () => host.stop(),
    async kill() {
      signing?.stop();
      await Promise.all([ports.close(), ...links.map(({ bus }) => bus.close())]);
      host.crash();
    },
  };
}

/** The endpoints of every imitated service. */
const ENDPOINTS = { get: ['get', undefined], put: ['put.*', undefined], search: ['search.>', 'searchers'] };

async function serve(connection: NatsConnection, name: string, handled: string[]) {
  const service = await new Svcm(connection as never).add({ name, version: '1.0.0' });
  for (const [endpoint, [subject, queue]] of Object.entries(ENDPOINTS))
    service.addEndpoint(endpoint, {
      subject: `${name}.${subject}`,
      queue,
      handler(_error, message) {
        handled.push(message.string());
        const reply = headers();
        reply.set('Endpoint', endpoint);
        for (const value of message.headers?.values('Echo') ?? []) reply.append('Echo', value);
        message.respond(message.data, { headers: reply as never });
      },
    });
}

export function microManifests(name: string, subscribe: string) {
  const labels = { app: name };
  const spec = { serviceAccountName: name, containers: [{ name: 'main', image: 'service' }] };
  const annotations = { 'nats.troupe.dev/subscribe': subscribe };
  return [
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name, annotations } },
    {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { name },
      spec: { replicas: 0, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
    },
  ];
}

export interface Declaration {
  readonly subjects?: string;
  readonly micro?: string;
  readonly minReplicas?: number;
  readonly maxReplicas?: number;
}

export function microAutoscaler(name: string, declared: Declaration = {}) {
  const all = `${name}.get, ${name}.put.*, ${name}.search.> searchers`;
  const { subjects = all, micro = name, minReplicas = 0, maxReplicas = 4 } = declared;
  const metric = { name: 'nats_requests_per_second', selector: { matchLabels: { micro } } };
  return {
    apiVersion: 'autoscaling/v2',
    kind: 'HorizontalPodAutoscaler',
    metadata: { name, annotations: { 'nats.troupe.dev/subjects': subjects } },
    spec: {
      scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name },
      minReplicas,
      maxReplicas,
      metrics: [
        { type: 'External', external: { metric, target: { type: 'AverageValue', averageValue: '5' } } },
      ],
      behavior: { scaleDown: { stabilizationWindowSeconds: 0 } },
    },
  };
}

export async function microCluster() {
  const nats = await applicationNats(process.env);
  const hosts = [await startSpecHost(nats, 'h1'), await startSpecHost(nats, 'h2')];
  for (const host of hosts) host.signWith('right');
  const world = await nats.host();
  const node = await startSimulatedNode({ world, cluster, node: 'n1', shards: 64 });
  const client = clientOf({ ...world, cluster });
  const caller = await nats.owner();
  const random = seededRandom('pods');
  /** While `paused`, the processes of new pods do not connect. While `lingering`, the others do not end. */
  const pods = { handled: [] as string[], running: new Set<string>(), paused: false, lingering: false };
  const stopped = new AbortController();
  let live = new Map<string, string>();
  const imitate = async (uid: string, name: string) => {
    await clock.sleep(random.below(100));
    while (pods.paused && live.has(uid)) await clock.sleep(5);
    if (!live.has(uid)) return;
    const connection = await nats.direct({ subscribe: [`${name}.>`, '$SRV.>'] });
    await serve(connection, name, pods.handled);
    await connection.flush();
    pods.running.add(uid);
    while (live.has(uid) || (pods.lingering && !stopped.signal.aborted)) await clock.sleep(2);
    await clock.sleep(random.below(2) * random.below(150));
    await connection.drain();
    pods.running.delete(uid);
  };
  const imitations: Promise<void>[] = [];
  const following = (async () => {
    for (; !stopped.signal.aborted; await clock.sleep(2)) {
      const { view } = hosts.find(({ kernel }) => !kernel.stopped.aborted)!.kernel;
      const running = [...view.all('pods')]
        .map(({ record }) => record.object)
        .filter(({ metadata, status }) => status?.phase === 'Running' && !metadata.deletionTimestamp);
      const before = live;
      live = new Map(running.map(({ metadata }) => [metadata.uid!, metadata.labels!.app!]));
      for (const [uid, name] of live) if (!before.has(uid)) imitations.push(imitate(uid, name));
    }
    live = new Map();
  })();
  const apply = (...objects: object[]) =>
    client.apply(objects.map((one) => JSON.stringify(one)).join('\n---\n'));
  const scalingActive = async (name: string) =>
    findCondition(
      (await client.resource('horizontalpodautoscalers').get(name)).status?.conditions,
      'ScalingActive',
    );
  const subscriptions = () => hosts.map(({ seen }) => seen.subscriptions);
  return {
    ...{ nats, hosts, client, caller, pods, apply, scalingActive, subscriptions },
    /** Waits for the rollout, because an autoscaler that came before it would start the pod of a trial. */
    async deploy(name: string, subscribe = `${name}.>, $SRV.>`) {
      await apply(...microManifests(name, subscribe));
      await client.resource('deployments').ref(name).rollout.untilComplete();
    },
    replicas: async (name: string) => (await client.resource('deployments').get(name)).spec!.replicas,
    joined: (count: number) =>
      until(
        `each host has ${count} subscriptions`,
        () => subscriptions().every((one) => one === count) || undefined,
      ),
    request: (subject: string, data: string | Uint8Array = '', options: Partial<RequestOptions> = {}) =>
      caller.request(subject, data, { timeout: 40_000, ...options }),
    async stop() {
      stopped.abort();
      await following;
      await Promise.all(imitations);
      await node.agent.stop({ leavePods: true });
      await client.close();
      await world.close();
      for (const host of hosts) await host.kill();
      await nats.stop();
    },
  };
}

/** The body of a reply, the code of a service's error, or the name of the client's. */
export function outcome(reply: Promise<Msg>): Promise<string> {
  return reply.then(
    (message) => message.headers?.get('Nats-Service-Error-Code') || message.string(),
    (error) => (error.isNoResponders?.() ? 'no responders' : error.name),
  );
}
