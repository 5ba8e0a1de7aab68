// The loads of a turn, which are the same for both sides. Their pods run tool.c.
import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Figure, quantile, scaled } from '../figures.ts';
import { waitFor } from '../versus/side.ts';
import type { Cluster } from './cluster.ts';
import { scrapeCpu } from './scrape.ts';
import { memoryMebibytes, startCpuMeter } from './usage.ts';

const SERVE = 'exec tool serve';
const HTTP_PROBE = { httpGet: { port: 80 } };
const CLIENT = 'client';
/** kubelet lists its containers once a second. Pauses of up to that long keep the samples out of step with it. */
const RELIST_MS = 1_000;
const LOCAL_PORT = 8080;
const DOWNLOAD_BYTES = 64 * 2 ** 20;
const DOWNLOADS = 7;
const REQUESTS = 51;
/** A request does not wait for the end of the connection before it. */
const REQUEST_PAUSE_MS = 40;

/** In the order in which they run. The last one leaves its pods. */
export const LOADS: Readonly<Record<string, (cluster: Cluster) => Promise<Figure[]>>> = {
  memory,
  pod: onePod,
  dns: dnsRate,
  'port-forward': portForward,
  scrape,
  pods: manyPods,
};

/** `list` has names separated by commas. Default: all. */
export function selectedLoads(list: string | undefined): string[] {
  const all = Object.keys(LOADS);
  const names = list?.split(',') ?? all;
  const unknown = names.find((name) => !all.includes(name));
  if (unknown !== undefined) throw new Error(`no load is called "${unknown}"; there are: ${all.join(', ')}`);
  return all.filter((name) => names.includes(name));
}

/** It pulls the image, and later sends the DNS queries and serves the downloads. */
export function startClientPod(cluster: Cluster): Promise<void> {
  return cluster.startPod(CLIENT, podSpec(SERVE, { resources: { requests: { cpu: '500m' } } }));
}

async function memory(): Promise<Figure[]> {
  await sleep(scaled(15_000));
  return [{ name: 'memory', value: memoryMebibytes(), unit: 'MiB' }];
}

async function onePod(cluster: Cluster): Promise<Figure[]> {
  const row = async (name: string, count: number, spec: object): Promise<Figure> => {
    const start = (index: number) => cluster.startPod(`${name}-${index}`, spec);
    return { name, value: await medianMs(scaled(count), start, RELIST_MS), unit: 'ms' };
  };
  const figures = [
    await row('pod-ready', 7, podSpec(SERVE)),
    await row('pod-ready-probed', 5, podSpec(`sleep 0.2; ${SERVE}`, { readinessProbe: HTTP_PROBE })),
  ];
  await cluster.deletePods('pod-ready');
  return figures;
}

async function dnsRate(cluster: Cluster): Promise<Figure[]> {
  const run = () => sendQueries(cluster, 0, scaled(3));
  // The first run is a warm-up.
  await run();
  return [{ name: 'dns-queries', value: (await run()).perSecond, unit: '1/s' }];
}

async function portForward(cluster: Cluster): Promise<Figure[]> {
  const forward = cluster.kubectl('port-forward', CLIENT, `${LOCAL_PORT}:80`);
  await once(forward.stdout, 'data');
  const cpuSince = startCpuMeter();
  const ms = await medianMs(DOWNLOADS, () => download(DOWNLOAD_BYTES));
  const cpu = cpuSince('port-forward', (DOWNLOADS * DOWNLOAD_BYTES) / 1e6, 'MB');
  const requestMs = await medianMs(REQUESTS, () => download(0), REQUEST_PAUSE_MS);
  forward.kill();
  return [
    { name: 'port-forward', value: DOWNLOAD_BYTES / ms / 1_000, unit: 'MB/s' },
    ...cpu,
    { name: 'port-forward-request', value: requestMs, unit: 'ms' },
  ];
}

const buffer = Buffer.alloc(2 ** 20);

/** Reads into one buffer, so that collecting garbage here takes no CPU time from the side. */
function download(sizeBytes: number): Promise<void> {
  let received: number | undefined;
  return new Promise((resolve, reject) => {
    const callback = (bytes: number): boolean => {
      // The server sends its headers in one write.
      received ??= -(buffer.indexOf('\r\n\r\n') + 4);
      received += bytes;
      if (received === sizeBytes) resolve();
      return true;
    };
    connect({ host: '127.0.0.1', port: LOCAL_PORT, onread: { buffer, callback } })
      .on('error', reject)
      .on('close', () => reject(new Error(`received ${received} of ${sizeBytes} bytes`)))
      .write(`GET /${sizeBytes / 2 ** 20} HTTP/1.0\r\n\r\n`);
  });
}

async function scrape(cluster: Cluster): Promise<Figure[]> {
  const count = scaled(100);
  const spec = podSpec(SERVE, { resources: { requests: { cpu: '1m' }, limits: { cpu: '1' } } });
  for (let index = 0; index < count; index += 1) await cluster.create('Pod', `scraped-${index}`, spec);
  await waitFor(`${count} more pods to be Ready`, () => cluster.readyPods.size === count + 1, 50);
  const figures = await scrapeCpu(cluster, count + 1);
  await cluster.deletePods('scraped-');
  return figures;
}

async function manyPods(cluster: Cluster): Promise<Figure[]> {
  const deploy = (name: string, replicas: number, livenessProbe: object): Promise<void> => {
    const labels = { app: 'web', name };
    const spec = podSpec(SERVE, { readinessProbe: HTTP_PROBE, livenessProbe });
    const template = { metadata: { labels }, spec };
    return cluster.create('Deployment', name, { replicas, selector: { matchLabels: labels }, template });
  };
  await cluster.create('Service', 'web', { selector: { app: 'web' }, ports: [{ port: 80 }] });
  const queries = sendQueries(cluster, 500, 600);
  await inClientPod(cluster, 'until [ -e /tmp/sending ]; do sleep 0.1; done');
  const count = scaled(80) + scaled(20);
  const cpuSince = startCpuMeter();
  const ms = await medianMs(1, async () => {
    await deploy('web-http', scaled(80), HTTP_PROBE);
    await deploy('web-exec', scaled(20), { exec: { command: ['true'] } });
    await waitFor(`${count} more pods to be Ready`, () => cluster.readyPods.size === count + 1, 50);
  });
  const cpu = cpuSince('pods-100', count, 'pod');
  await inClientPod(cluster, 'rm /tmp/sending');
  const { p99Ms, lost } = await queries;
  return [
    { name: 'pods-100-ready', value: ms / 1_000, unit: 's' },
    ...cpu,
    { name: 'pods-100-dns-p99', value: p99Ms, unit: 'ms' },
    { name: 'pods-100-dns-lost', value: lost, unit: 'queries' },
  ];
}

function podSpec(script: string, container: object = {}): object {
  return { containers: [{ name: 'main', image: 'tool:1', command: ['sh', '-c', script], ...container }] };
}

function inClientPod(cluster: Cluster, script: string): Promise<string> {
  return text(cluster.kubectl('exec', CLIENT, '--', 'sh', '-c', script).stdout);
}

type DnsResult = Record<'perSecond' | 'lost' | 'p99Ms', number>;

async function sendQueries(cluster: Cluster, perSecond: number, seconds: number): Promise<DnsResult> {
  const server = "$(awk '/^nameserver/ { print $2; exit }' /etc/resolv.conf)";
  const script = `tool dns ${server} kubernetes.default.svc.cluster.local ${perSecond} ${seconds}`;
  return JSON.parse(await inClientPod(cluster, script)) as DnsResult;
}

async function medianMs(
  count: number,
  work: (index: number) => Promise<void>,
  maxPauseMs = 0,
): Promise<number> {
  const samples: number[] = [];
  for (let index = 0; index < count; index += 1) {
    await sleep((maxPauseMs * index) / count);
    const since = performance.now();
    await work(index);
    samples.push(performance.now() - since);
  }
  return quantile(samples, 0.5);
}
