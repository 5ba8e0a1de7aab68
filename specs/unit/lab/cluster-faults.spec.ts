// `cluster.faults` on an embedded cluster: each fault has its effect, and the cluster recovers when it is healed.
import { type Cluster, startCluster } from 'troupe';

let cluster: Cluster;
beforeEach(async () => {
  cluster = await startCluster({ nodes: 2, hosts: 2, time: 'virtual', seed: 1 });
});
afterEach(() => cluster.close());

const createPod = (name: string) =>
  cluster.apply({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name },
    spec: { nodeName: 'n2', containers: [{ name: 'main', image: 'nginx' }] },
  });
const phaseAfter = async (duration: string) => {
  await cluster.advance(duration);
  return (await cluster.pod('web').get()).status?.phase;
};
const readinessAfter = async (duration: string) => {
  await cluster.advance(duration);
  const { status } = await cluster.resource('nodes').ref('n2').get();
  return status?.conditions?.find(({ type }) => type === 'Ready')?.status;
};

test.each(['both', 'out'] as const)(
  'a partition (%s) lasts until the end of its scope',
  async (direction) => {
    {
      await using cut = await cluster.faults.partition('n2', { direction });
      expect(await readinessAfter('90s')).toBe('Unknown');
      expect(cut.hits).toBeGreaterThan(0);
    }
    expect(await readinessAfter('30s')).toBe('True');
  },
);

test.each([
  ['an inbound partition', () => cluster.faults.partition('n2', { direction: 'in' })],
  ['message loss', () => cluster.faults.dropMessages({ subject: 'node.n2.>' })],
  ['message delay', () => cluster.faults.delayMessages(20_000, { subject: 'node.*.>' })],
])('%s keeps a pod from starting', async (_name, inject) => {
  const fault = await inject();
  await createPod('web');
  expect(await phaseAfter('5s')).toBe('Pending');
  await fault.heal();
  expect(await phaseAfter('1m')).toBe('Running');
});

test('overlapping faults are healed separately, and closing the cluster ends the remaining ones', async () => {
  const first = await cluster.faults.partition('n2');
  await cluster.faults.partition('n2');
  const crash = await cluster.faults.crashHost('h2');
  await first.heal();
  expect(await readinessAfter('2m')).toBe('Unknown');
  await cluster.close();
  await crash.heal();
  expect(cluster.hosts[1]!.kernel.stopped.aborted).toBe(true);
});

test('a killed node loses its containers, and restarts them when it boots', async () => {
  await createPod('web');
  await cluster.advance('5s');
  const kill = await cluster.faults.killNode('n2');
  await expect(cluster.faults.killNode('n2')).rejects.toThrow('n2 is already down');
  expect(await readinessAfter('90s')).toBe('Unknown');
  await kill.heal();
  expect(await readinessAfter('1m')).toBe('True');
  expect((await cluster.pod('web').get()).status?.containerStatuses).toMatchObject([
    { restartCount: 1, ready: true },
  ]);
});

test('a crashed host serves again when it is healed', async () => {
  await cluster.faults.crashHost('h1');
  const crash = await cluster.faults.crashHost('h2');
  await expect(createPod('web')).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  await crash.heal();
  await createPod('web');
  expect(await phaseAfter('1m')).toBe('Running');
});

test('writes fail during a store outage, and survive lost acks and duplicates', async () => {
  const outage = await cluster.faults.storeOutage();
  await expect(createPod('other')).rejects.toThrow();
  await outage.heal();
  const faults = [
    await cluster.faults.loseWriteAcks({ percent: 20 }),
    await cluster.faults.duplicateMessages(),
  ];
  await createPod('web');
  expect(await phaseAfter('1m')).toBe('Running');
  expect(faults.map(({ hits }) => hits > 0)).toEqual([true, true]);
});

test('refuses unknown targets and options', async () => {
  await expect(cluster.faults.killNode('h1')).rejects.toThrow('supported targets: n1, n2');
  await expect(cluster.faults.dropMessages({ percent: 0 })).rejects.toThrow(
    'faults.dropMessages.percent: must be',
  );
});
