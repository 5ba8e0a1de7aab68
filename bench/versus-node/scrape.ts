// The CPU time of a scrape of /metrics/cadvisor, as Prometheus sends it: with a token and gzip, on a connection that it
// keeps. All processes of a side count, less what they use in an idle phase of the same length.
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { Agent, get } from 'node:https';
import { buffer, text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { gunzipSync } from 'node:zlib';
import { KUBELET_PORT } from '../../schemas/node.ts';
import { type Figure, scaled } from '../figures.ts';
import type { Cluster } from './cluster.ts';
import { ADDRESS } from './computer.ts';
import { startCpuMeter } from './usage.ts';

/** That of kube-prometheus-stack. A phase is a minute, so both phases contain the same periodic work. */
const INTERVAL_MS = 10_000;
/** At a smaller scale, it stays above the time for which Troupe reuses a reading. */
const MIN_INTERVAL_MS = 2_500;
const SCRAPES = 6;
/** Lets both sides finish the work that follows the starts of pods. */
const SETTLE_MS = 30_000;

/** `pods` is the number of running pods, each with one container. */
export async function scrapeCpu(cluster: Cluster, pods: number): Promise<Figure[]> {
  const kubectl = (command: string) => text(cluster.kubectl(...command.split(' ')).stdout);
  await kubectl('create clusterrole scraper --verb get --resource nodes/metrics');
  await kubectl('create clusterrolebinding scraper --clusterrole scraper --serviceaccount default:default');
  const headers = {
    authorization: `Bearer ${(await kubectl('create token default')).trim()}`,
    'accept-encoding': 'gzip',
  };
  const agent = new Agent({ keepAlive: true, rejectUnauthorized: false });
  const scrape = async (): Promise<void> => {
    const sent = get({ host: ADDRESS, port: KUBELET_PORT, path: '/metrics/cadvisor', headers, agent });
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    const body = await buffer(response);
    if (response.statusCode !== 200)
      throw new Error(`the scrape failed with ${response.statusCode}: ${body}`);
    const found = String(gunzipSync(body)).match(/^container_memory_rss\{container="main"/gm)?.length ?? 0;
    if (found !== pods) throw new Error(`the scrape has ${found} of ${pods} containers`);
  };
  const intervalMs = Math.max(MIN_INTERVAL_MS, scaled(INTERVAL_MS));
  const phase = async (work: () => Promise<void>): Promise<number> => {
    const cpuSince = startCpuMeter();
    for (let count = 0; count < SCRAPES; count += 1) await Promise.all([work(), sleep(intervalMs)]);
    return cpuSince('scrape', SCRAPES, 'scrape').reduce((sum, { value }) => sum + value, 0);
  };
  await sleep(scaled(SETTLE_MS));
  await scrape();
  const idleMs = await phase(async () => {});
  const busyMs = await phase(scrape);
  agent.destroy();
  return [{ name: 'scrape-100-cpu', value: busyMs - idleMs, unit: 'ms' }];
}
