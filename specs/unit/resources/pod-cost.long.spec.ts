// Guards the throughput of the control plane with counts per pod. Raise a budget only with a benchmark run.
import { ManualClock } from '../../../messaging/memory/index.ts';
import { countedCluster } from '../../support/counted-cluster.ts';
import { deployment, template } from '../../support/workloads.ts';

const PODS = 100;
const IMAGE = 'nginx:1.27';

async function start() {
  const clock = new ManualClock();
  const { client, take } = await clock.until(countedCluster(clock, { nodes: 4 }));
  const names = (prefix: string) => Array.from({ length: PODS }, (_, index) => `${prefix}${index}`);
  const create = (prefix: string, more = {}) =>
    Promise.all(
      names(prefix).map((name) =>
        client.create({
          apiVersion: 'v1',
          kind: 'Pod',
          metadata: { name },
          spec: { ...template(IMAGE).spec, ...more },
        } as never),
      ),
    );
  const perPod = async (work: () => Promise<unknown>, waitMs = 3_000) => {
    take();
    await clock.until(work());
    await clock.advance(waitMs);
    return Object.entries(take()).map(([name, count]) => [name, count / PODS] as const);
  };
  const expectAtMost = async (budget: Record<string, number>, ...run: Parameters<typeof perPod>) => {
    const counts = await perPod(...run);
    expect(counts.filter(([name, count]) => count > (budget[name] ?? Number.POSITIVE_INFINITY))).toEqual([]);
  };
  const phases = async (labelSelector?: string) =>
    (await clock.until(client.list('pods', { labelSelector }))).items.map(({ status }) => status?.phase);
  // Every node pulls the image once.
  await perPod(() => create('first'), 10_000);
  return { client, names, create, perPod, expectAtMost, phases };
}

test('starting and deleting a pod stays within its budget of writes and messages', async () => {
  const { client, names, create, expectAtMost, phases } = await start();
  await expectAtMost(
    { writes: 3.1, writtenBytes: 5_700, events: 1, reads: 0.1, messages: 8.3, messageBytes: 3_800 },
    () => create('p'),
  );
  expect(await phases()).toEqual(Array(2 * PODS).fill('Running'));
  await expectAtMost(
    { writes: 2.1, writtenBytes: 3_500, events: 0, reads: 0.1, messages: 6.3, messageBytes: 3_900 },
    () => Promise.all(names('p').map((name) => client.delete('pods', name))),
  );
  expect(await phases()).toHaveLength(PODS);
});

test('scaling and rolling out a Deployment stays within its budget of writes and messages', async () => {
  const { client, expectAtMost, phases } = await start();
  const apply = (version: string) => () =>
    client.apply(deployment(PODS, { template: template(IMAGE, { app: 'web', version }) }));
  await expectAtMost(
    { writes: 3.3, writtenBytes: 7_100, events: 1.2, reads: 0.1, messages: 8.8, messageBytes: 5_300 },
    apply('a'),
  );
  await expectAtMost(
    { writes: 5.7, writtenBytes: 11_600, events: 1.3, reads: 0.1, messages: 15.5, messageBytes: 9_800 },
    apply('b'),
  );
  expect(await phases('version=a')).toEqual([]);
  expect(await phases('version=b')).toEqual(Array(PODS).fill('Running'));
});

test('a pod that waits for a node is not written again', async () => {
  const { create, perPod, expectAtMost, phases } = await start();
  await perPod(() => create('p', { nodeSelector: { disk: 'none' } }));
  await expectAtMost({ writes: 0.1 }, async () => {}, 600_000);
  expect((await phases()).filter((phase) => phase === 'Pending')).toHaveLength(PODS);
});
