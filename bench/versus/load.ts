// The load that both sides get. Each measurement uses a namespace of its own and leaves its objects in place.
import { setTimeout as sleep } from 'node:timers/promises';
import { quantile } from '../figures.ts';
import { repeat } from '../repeat.ts';
import type { Api, Item } from './api.ts';
import { untilAccepted, waitFor } from './side.ts';

const IN_FLIGHT = 32;
const POD_SPEC = { containers: [{ name: 'main', image: 'nginx:1.27' }] };
const DATA = { value: 'x'.repeat(200) };

export class Load {
  /** Pods that are running now. */
  podCount = 0;
  readonly #api: Api;
  #names = 0;

  constructor(api: Api) {
    this.#api = api;
  }

  /** Creates a namespace, and waits until it admits pods. Returns its path. */
  async namespace(): Promise<string> {
    const name = `load-${this.#names++}`;
    const path = `/api/v1/namespaces/${name}`;
    await this.#api.send('POST', '/api/v1/namespaces', { metadata: { name } });
    await untilAccepted(() =>
      this.#api.send('POST', `${path}/pods?dryRun=All`, { metadata: { name }, spec: POD_SPEC }),
    );
    return path;
  }

  /** Creates pods, at once or at a rate, until a watch has shown all of them Running. */
  async pods(count: number, perSecond?: number): Promise<{ path: string; rate: number; medianMs: number }> {
    const path = `${await this.namespace()}/pods`;
    const created = new Map<string, number>();
    const latencies: number[] = [];
    using _watch = await this.#api.watch(path, (_type, { metadata: { name }, status }) => {
      if (status?.phase !== 'Running' || !created.has(name)) return;
      latencies.push(performance.now() - created.get(name)!);
      created.delete(name);
    });
    const start = performance.now();
    await repeat(count, IN_FLIGHT, async (index) => {
      if (perSecond) await sleep(Math.max(0, start + (index * 1_000) / perSecond - performance.now()));
      created.set(`p${index}`, performance.now());
      await this.#api.send('POST', path, { metadata: { name: `p${index}` }, spec: POD_SPEC });
    });
    await waitFor(`${path} to run`, () => latencies.length === count);
    this.podCount += count;
    return { path, rate: count / secondsSince(start), medianMs: quantile(latencies, 0.5) };
  }

  /** Creates pods and deletes them again. */
  async churn(count: number): Promise<void> {
    const { path } = await this.pods(count);
    const remaining = this.podCount - count;
    using _watch = await this.#api.watch(path, (type) => {
      if (type === 'DELETED') this.podCount -= 1;
    });
    await repeat(count, IN_FLIGHT, (index) => this.#api.send('DELETE', `${path}/p${index}`));
    await waitFor(`${path} to be deleted`, () => this.podCount === remaining);
  }

  /** Creates a Deployment with no replicas and scales it. */
  async deployment(replicas: number): Promise<{ seconds: number; rollOut(): Promise<number> }> {
    const path = `${(await this.namespace()).replace('/api/', '/apis/apps/')}/deployments`;
    const labels = { app: 'web' };
    const spec = {
      replicas: 0,
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: POD_SPEC },
    };
    await this.#api.send('POST', path, { metadata: { name: 'web' }, spec });
    const seconds = await this.#change(path, replicas, { replicas });
    this.podCount += replicas;
    const template = (): object => ({ metadata: { annotations: { version: String(this.#names++) } } });
    return { seconds, rollOut: () => this.#change(path, replicas, { template: template() }) };
  }

  /** Seconds from a patch until `kubectl rollout status` would return. */
  async #change(path: string, replicas: number, spec: object): Promise<number> {
    let status: Item['status'];
    using _watch = await this.#api.watch(path, (_type, deployment) => {
      status = deployment.status;
    });
    const start = performance.now();
    const { metadata } = JSON.parse(String(await this.#api.send('PATCH', `${path}/web`, { spec }))) as Item;
    const counts = ['replicas', 'updatedReplicas', 'availableReplicas'];
    await waitFor(
      `${path} to roll out`,
      () =>
        Number(status?.observedGeneration) >= metadata.generation! &&
        counts.every((count) => status?.[count] === replicas),
    );
    return secondsSince(start);
  }

  /** Creates ConfigMaps and returns the rate per second. */
  async configMaps(namespace: string, count: number, inFlight = IN_FLIGHT): Promise<number> {
    const start = performance.now();
    await repeat(count, inFlight, () =>
      this.#api.send('POST', `${namespace}/configmaps`, {
        metadata: { name: `c${this.#names++}` },
        data: DATA,
      }),
    );
    return count / secondsSince(start);
  }

  /** Events per second that reach `watchers` connections while ConfigMaps are created. */
  async watchEvents(watchers: number, writes: number): Promise<number> {
    const namespace = await this.namespace();
    const path = `${namespace}/configmaps`;
    await untilAccepted(() => this.#api.send('GET', `${path}/kube-root-ca.crt`));
    let events = 0;
    const count = (): void => {
      events += 1;
    };
    const watches = await Promise.all(
      Array.from({ length: watchers }, () => this.#api.watchLines(path, count)),
    );
    await sleep(200);
    const start = performance.now();
    await this.configMaps(namespace, writes);
    await waitFor('all watch events', () => events >= watchers * writes);
    const rate = events / secondsSince(start);
    for (const watch of watches) watch[Symbol.dispose]();
    return rate;
  }

  /** Seconds to the last byte of an unpaged, uncompressed list. */
  async list(namespace: string, count: number): Promise<number> {
    const start = performance.now();
    const body = await this.#api.send('GET', `${namespace}/configmaps`);
    const seconds = secondsSince(start);
    const { items } = JSON.parse(String(body)) as { items: unknown[] };
    if (items.length < count) throw new Error(`the list has ${items.length} of ${count} objects`);
    return seconds;
  }
}

function secondsSince(start: number): number {
  return (performance.now() - start) / 1_000;
}
