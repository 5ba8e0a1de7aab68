// Two hosts that keep images on a real nats-server, with simulated nodes that record the archives that they receive.
import { randomBytes, randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { run } from '../../cli/run.ts';
import { clientOf } from '../../client/index.ts';
import { serveImages } from '../../daemon/images/service.ts';
import { ImageStore } from '../../daemon/images/store.ts';
import {
  connectNats,
  silentTrace,
  startCluster,
  startSimulatedNode,
  systemClock,
  systemRandom,
} from '../../index.ts';
import { digestOf } from '../../lab/registry/image.ts';
import { decode } from '../../messaging/envelope.ts';
import { filesIn, type LayeredOptions, layeredArchive } from './image-archives.ts';
import { until } from './real-cluster.ts';
import { retryUntilClustered } from './steady-writer.ts';
import { JETSTREAM, userNats } from './user-nats.ts';

const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };

export const holds = (what: string, check: () => unknown) =>
  until(what, async () => (await check()) || undefined, 45_000);

export const full = (name: string) => `docker.io/library/${name}`;

/** Each name has the same layers. A number stands for a new layer of that size. */
export function archiveOf(names: string[], layers: (Buffer | number)[] = [1_000], options?: LayeredOptions) {
  const tars = layers.map((one) => (typeof one === 'number' ? randomBytes(one) : one));
  return layeredArchive(Object.fromEntries(names.map((name) => [name, tars])), options);
}

export async function imageCluster(
  environment = process.env,
  configuration = JETSTREAM,
  serve = serveImages,
) {
  const nats = await userNats(configuration, {}, environment);
  const start = () => startCluster({ nats: { servers: nats.url }, nodes: 0, hosts: 2 });
  const cluster = await retryUntilClustered(start, ports.clock.monotonic() + 60_000);
  for (const { kernel } of cluster.hosts) serve(kernel);
  const connection = await connectNats({ ...ports, servers: nats.url, name: 'nodes' });
  const stops: (() => Promise<unknown>)[] = [];
  /** `troupe image`, as an administrator or as a user. */
  function as(username?: string) {
    const onBehalfOf = username ? { username, groups: [] } : undefined;
    const client = clientOf({ ...ports, bus: connection.bus, cluster: 'dev', onBehalfOf });
    async function troupe(...args: string[]) {
      const text = { out: '', err: '' };
      const output = (name: 'out' | 'err') => ({
        write: (chunk: string) => (text[name] += chunk),
        drained: async () => {},
      });
      const { signal } = new AbortController();
      const io = {
        stdout: output('out'),
        stderr: output('err'),
        stdin: {},
        env: { TROUPE_SERVER: nats.url },
        signal,
      };
      const connect = async () => ({
        client: as(username).client,
        bus: connection.bus,
        close: async () => {},
      });
      const code = await run(['image', ...args], {
        io,
        clock: ports.clock,
        version: '9.9.9',
        connect,
      } as never);
      return { code, ...text };
    }
    async function importArchive(archive: Promise<Buffer> | Buffer, ...flags: string[]) {
      const file = join(nats.directory, `${randomUUID()}.tar`);
      writeFileSync(file, await archive);
      return troupe('import', file, ...flags);
    }
    return { client, troupe, importArchive };
  }
  /** Its runtime keeps the blobs of each archive. The same name again is the same computer after it was erased. */
  async function addNode(node: string, labels = {}) {
    const { shards } = cluster.hosts[0]!.kernel.limits;
    const world = { ...ports, ...connection };
    const options = { world, cluster: 'dev', node, shards, labels };
    let { agent, machine } = await startSimulatedNode(options);
    const restart = async () => {
      ({ agent } = await startSimulatedNode({ ...options, machine }));
    };
    const stop = () => agent.stop({ leavePods: true });
    stops.push(stop);
    const { runtime } = machine;
    /** For each archive, the names that a runtime reads from it, and the digests of its files. */
    const received: { names: string[]; digests: string[] }[] = [];
    const importImages = runtime.importImages.bind(runtime);
    Object.assign(runtime, {
      sandboxImage: async () => 'pause:v1',
      listImageBlobs: async () => received.flatMap(({ digests }) => digests),
      async importImages(request: Parameters<typeof importImages>[0]) {
        const files = await filesIn(request.archive);
        const names: string[] = files['index.json']
          ? JSON.parse(String(files['index.json'])).manifests.map(
              (one: any) => one.annotations['io.containerd.image.name'],
            )
          : JSON.parse(String(files['manifest.json'])).flatMap((one: any) => one.RepoTags);
        received.push({ names, digests: Object.values(files).map(digestOf) });
        await importImages({ ...request, images: names, archive: Readable.from([]) });
      },
    });
    await agent.ready;
    // The first pod adds the runtime's own sandbox image.
    const images = async () =>
      (await runtime.listImages()).flatMap(({ tags, isPinned }) => (isPinned ? [] : tags)).sort();
    const has = (...names: string[]) =>
      holds(`${node} has ${names}`, async () => String(await images()) === String(names.map(full).sort()));
    const pinned = async () => {
      const pins = decode((await machine.files.read('pinned-images.json'))!) as Record<string, string>;
      return Object.keys(pins).filter((name) => pins[name]);
    };
    return { runtime, received, images, has, pinned, stop, restart };
  }
  const event = (node: string, reason: string, text: string) =>
    until(`${reason} of ${node}`, async () => {
      const { items } = await cluster.list('events', { namespace: 'default' });
      return items.find(
        (one: any) => one.involvedObject.name === node && one.reason === reason && one.message.includes(text),
      );
    });
  const close = async () => {
    await Promise.all(stops.map((stop) => stop()));
    await cluster.close();
    await connection.close();
    await nats[Symbol.asyncDispose]();
  };
  const store = new ImageStore({ ...ports, ...connection }, 'dev');
  return {
    ...as(),
    ...{ as, cluster, store, addNode, event, bus: connection.bus },
    kept: async () => (await store.catalog()).images.map(({ name }) => name),
    storedBytes: async () => (await store.info())!.state.bytes,
    [Symbol.asyncDispose]: close,
  };
}

/** A Deployment without pods. */
export function deploymentOf(name: string, image: string, namespace = 'default') {
  const labels = { app: name };
  const template = { metadata: { labels }, spec: { containers: [{ name: 'main', image }] } };
  const spec = { replicas: 0, selector: { matchLabels: labels }, template };
  return { apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name, namespace }, spec };
}
