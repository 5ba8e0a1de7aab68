// Images on a real containerd: registry authentication, progress of a slow pull, and garbage collection of unused
// images.
import { randomBytes } from 'node:crypto';
import { copyFile, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { type Agent, type AgentOptions, startAgent } from '../../actors/node/agent/agent.ts';
import { realDisk } from '../../drivers/disk/real.ts';
import { openFiles } from '../../drivers/files/real.ts';
import { realProber } from '../../drivers/probes/real.ts';
import { podCgroups } from '../../drivers/runtime/cgroups/pod-cgroups.ts';
import { MemoryStorage } from '../../drivers/storage/memory.ts';
import { MemoryVolumes } from '../../drivers/volumes/memory.ts';
import { openVolumes } from '../../drivers/volumes/real.ts';
import { buildImage, type Image, pushImage } from '../../lab/registry/image.ts';
import { buildBusybox } from '../../lab/registry/images.ts';
import { type Registry, startRegistry } from '../../lab/registry/registry.ts';
import { memoryNetwork } from '../../messaging/memory/network.ts';
import { jsonTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { aPod, CLUSTER, FakeHost, NODE } from '../support/fake-host.ts';
import { until } from '../support/real-cluster.ts';
import { type RealRuntime, startRealRuntime } from '../support/real-runtime.ts';

const PASSWORD = 'correct-horse-9';
const IMAGE = 'private.example/team/web:1';
const SLOW_IMAGE = 'slow.example/slow/web:1';
/** Several times 1 MiB, the granularity of containerd's download progress. */
const SLOW_BYTES = 6 * 1024 ** 2;
const SLOW_BYTES_PER_TICK = 64 * 1024;
const SLOW_TICK_MS = 30;

let directory: string;
let privateRegistry: Registry;
let slow: Server;
let real: RealRuntime;
let host: FakeHost;
let agent: Agent;
let network: ReturnType<typeof memoryNetwork>;
/** Requests that the slow registry received, such as `HEAD /v2/…`. */
const slowRequests: string[] = [];
let digest: string;
const events: string[] = [];
const traced: string[] = [];

jest.setTimeout(60_000);

beforeAll(async () => {
  directory = await mkdtemp('/tmp/troupe-images-');
  const blobs = join(directory, 'locked');
  const open = await startRegistry({ directory: blobs });
  digest = await pushImage(open.url, 'team/web', '1', await buildBusybox(directory));
  await pushImage(open.url, 'slow/web', '1', await imageOf(randomBytes(SLOW_BYTES)));
  await open.stop();
  privateRegistry = await startRegistry({ directory: blobs, users: { reader: PASSWORD } });
  slow = await slowProxy(privateRegistry.port);
  const slowUrl = `http://127.0.0.1:${(slow.address() as AddressInfo).port}`;
  real = await startRealRuntime({
    mirrors: { 'private.example': privateRegistry.url, 'slow.example': slowUrl },
  });
  await pushImage(real.registry.url, 'library/unused', '1', await imageOf(Buffer.from('unused')));
  const clock = systemClock();
  network = memoryNetwork({ clock, random: systemRandom() });
  host = new FakeHost(network.bus('host'), clock);
  agent = await start({});
}, 60_000);

afterAll(async () => {
  await agent?.stop({ leavePods: false });
  slow?.close();
  await privateRegistry?.stop();
  expect(await real.remove()).toEqual([]);
  await rm(directory, { recursive: true, force: true });
}, 60_000);

async function start(more: Partial<AgentOptions>): Promise<Agent> {
  const clock = systemClock();
  const random = systemRandom();
  const name = `agent-${events.length}`;
  const trace = jsonTrace({ sink: { write: (line) => traced.push(line) }, clock, level: 'debug' });
  const started = await startAgent({
    world: { clock, random, bus: network.bus(name), store: network.store(name), trace },
    cluster: CLUSTER,
    node: NODE,
    runtime: real.runtime,
    files: await openFiles(join(real.directory, 'agent')),
    volumes: await openVolumes(join(real.directory, 'volumes')),
    storage: new MemoryStorage(new MemoryVolumes()),
    prober: realProber(clock),
    disk: realDisk,
    capacity: { cpuMillis: 4_000, memoryBytes: 8 * 1024 ** 3, pods: 110 },
    addresses: [{ type: 'InternalIP', address: '127.0.0.1' }],
    shards: 64,
    cgroupRoot: real.cgroupRoot,
    cgroups: podCgroups(),
    recordEvent: ({ kind, name: objectName }, { reason, message }) =>
      events.push(`${kind}/${objectName} ${reason}: ${message}`),
    ...more,
  });
  await started.ready;
  return started;
}

/** Builds an image with busybox's `sleep` and one file of the given content. */
async function imageOf(content: Buffer): Promise<Image> {
  const root = await mkdtemp(join(directory, 'root-'));
  await mkdir(join(root, 'bin'));
  await copyFile('/bin/busybox', join(root, 'bin/sleep'));
  await writeFile(join(root, 'file'), content);
  return buildImage(root, { Cmd: ['/bin/sleep', '3600'] });
}

/** Proxies requests to the registry, and throttles blob downloads. */
async function slowProxy(port: number): Promise<Server> {
  const authorization = `Basic ${btoa(`reader:${PASSWORD}`)}`;
  const server = createServer((incoming, response) => {
    const { method, url = '/' } = incoming;
    slowRequests.push(`${method} ${url}`);
    const headers = { ...incoming.headers, authorization, host: `127.0.0.1:${port}` };
    request({ port, method, path: url, headers }, (upstream) => {
      response.writeHead(upstream.statusCode ?? 502, upstream.headers);
      void (async () => {
        for await (const chunk of upstream) {
          for (let at = 0; at < chunk.length; at += SLOW_BYTES_PER_TICK) {
            response.write(chunk.subarray(at, at + SLOW_BYTES_PER_TICK));
            if (url.includes('/blobs/')) await systemClock().sleep(SLOW_TICK_MS);
          }
        }
        response.end();
      })();
    }).end();
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return server;
}

const command = ['sleep', '3600'];
const withImage = (name: string, image: string, spec: object = {}): Pod =>
  aPod(name, { image, command, imagePullPolicy: 'Always' }, { terminationGracePeriodSeconds: 0, ...spec });
const reportedStatus = (name: string) => host.reportsOf(name).at(-1)?.status;
const waiting = (name: string) => reportedStatus(name)?.containerStatuses?.[0]?.state?.waiting;
const untilRunning = (name: string) =>
  until(`${name} runs`, () => (reportedStatus(name)?.phase === 'Running' ? true : undefined));

const pullsOf = (name: string) =>
  host.facts
    .filter(({ type, data }) => type === 'dev.troupe.pod.pulling' && data.uid === `uid-${name}`)
    .map(({ data }) => data);

function putSecret(password: string): void {
  const auths = { 'https://private.example/v2/': { auth: btoa(`reader:${password}`) } };
  host.put('secrets', 'registry', {
    type: 'kubernetes.io/dockerconfigjson',
    data: { '.dockerconfigjson': btoa(JSON.stringify({ auths })) },
  });
}

test('two pods that start together share one image pull, and both get progress facts until it completes', async () => {
  await Promise.all(['slow', 'slower'].map((name) => host.run(withImage(name, SLOW_IMAGE))));
  await untilRunning('slow');
  await untilRunning('slower');
  expect(slowRequests.filter((line) => line.includes('/manifests/1?'))).toEqual([
    'HEAD /v2/slow/web/manifests/1?ns=slow.example',
  ]);
  for (const name of ['slow', 'slower']) {
    const facts = pullsOf(name);
    expect(facts[0]).toMatchObject({ image: SLOW_IMAGE, bytes: 0 });
    expect(facts.at(-1)).toMatchObject({ outcome: 'pulled' });
    const between = facts.slice(1, -1);
    expect(between.length).toBeGreaterThan(1);
    const bytes = between.map((fact) => fact.bytes);
    expect(bytes).toEqual([...new Set(bytes)].sort((a, b) => a - b));
    for (const { totalBytes } of between) expect(totalBytes).toBeGreaterThan(SLOW_BYTES);
    expect(bytes.at(-1)).toBeGreaterThan(1024 ** 2);
  }
});

test('a pull from a private registry fails with no password or a wrong one, and succeeds with the right one', async () => {
  await host.run(withImage('without', IMAGE));
  const refused = await until('refusal', () =>
    waiting('without')?.message ? waiting('without') : undefined,
  );
  expect(refused).toMatchObject({
    reason: expect.stringMatching(/^(ErrImagePull|ImagePullBackOff)$/),
    // containerd 1.6 and containerd 2
    message: expect.stringMatching(/401 Unauthorized|no basic auth credentials/),
  });
  putSecret('wrong-horse-9');
  const spec = { imagePullSecrets: [{ name: 'registry' }] };
  await host.run(withImage('wrong', IMAGE, spec));
  await until('refusal', () => (waiting('wrong')?.message?.includes('401 Unauthorized') ? true : undefined));
  putSecret(PASSWORD);
  await host.run(withImage('right', IMAGE, spec));
  await untilRunning('right');
  expect(events).toContainEqual(
    expect.stringMatching(
      /^Pod\/right Pulled: Successfully .* including waiting\)\. Image size: \d+ bytes\.$/,
    ),
  );
});

test('pulls an image by digest, with or without a tag', async () => {
  const spec = { imagePullSecrets: [{ name: 'registry' }] };
  const names = {
    digest: `private.example/team/web@${digest}`,
    both: `private.example/team/web:1@${digest}`,
  };
  for (const [name, image] of Object.entries(names)) {
    await host.run(withImage(name, image, spec));
    await untilRunning(name);
    expect(reportedStatus(name)?.containerStatuses?.[0]?.imageID).toBe(`private.example/team/web@${digest}`);
  }
  const absent = `private.example/team/web@sha256:${'0'.repeat(64)}`;
  await host.run(withImage('absent', absent, spec));
  const refused = await until('refusal', () => (waiting('absent')?.message ? waiting('absent') : undefined));
  expect(refused?.message).toContain(`${absent}: not found`);
});

/** The image names in the node's latest status. */
const reportedImages = (): string[] =>
  (host.nodeReports.at(-1)?.status.images ?? []).flatMap(({ names }: { names: string[] }) => names);

test('the node reports its images by digest and by tag, with their sizes', async () => {
  await until('the image is told', () => (reportedImages().includes(IMAGE) ? true : undefined));
  expect(reportedImages()).toContain(`private.example/team/web@${digest}`);
  const { images } = host.nodeReports.at(-1).status;
  expect(images.every(({ sizeBytes }: { sizeBytes: number }) => sizeBytes > 0)).toBe(true);
});

test('above the threshold, garbage collection removes an unused image and keeps used images and the pause image', async () => {
  await agent.stop({ leavePods: true });
  await real.runtime.pullImage('unused:1');
  const tags = async () => (await real.runtime.listImages()).flatMap((image) => image.tags).sort();
  expect(await tags()).toContain('docker.io/library/unused:1');
  agent = await start({
    imageThresholds: { highPercent: 0, lowPercent: 0 },
    limits: { imageCollectionMs: 500, imageAgeMs: 0 },
  });
  await until('the unused image is gone', async () =>
    (await tags()).includes('docker.io/library/unused:1') ? undefined : true,
  );
  expect(await tags()).toEqual([
    'private.example/team/web:1',
    'registry.k8s.io/pause:3.6',
    'slow.example/slow/web:1',
  ]);
  await until('its absence is told', () =>
    reportedImages().length > 0 && !reportedImages().includes('docker.io/library/unused:1')
      ? true
      : undefined,
  );
  await until('the failure is told', () =>
    events.find((recordEvent) => recordEvent.startsWith(`Node/${NODE} ImageGCFailed`)),
  );
  expect(events).toContainEqual(
    expect.stringMatching(
      /FreeDiskSpaceFailed: Failed to garbage collect required amount of images\. Attempted/,
    ),
  );
  expect(reportedStatus('right')?.phase).toBe('Running');
});

test('no credential appears in a fact, an Event, a report or a log line', () => {
  const output = JSON.stringify([events, traced, host.facts, host.reports]);
  expect(traced.length).toBeGreaterThan(0);
  for (const text of ['horse', btoa('reader:wrong-horse-9'), btoa(`reader:${PASSWORD}`)]) {
    expect(output).not.toContain(text);
  }
});
