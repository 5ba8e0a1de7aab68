// Control plane faults: kill -9 of nats-server during 200 creates, and kill -9 of the host at each stage of a pod's
// start. No acknowledged write is lost, no pod starts twice, and the cluster converges.
import { decode } from '../../messaging/envelope.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { waitLimit } from '../support/load.ts';
import { busybox, containerPids, type RealCluster, startRealCluster } from '../support/real-cluster.ts';

const WITHIN = waitLimit(60_000);
const running = ({ status }: Pod) => status?.phase === 'Running' && Boolean(status.podIP);

test('every acknowledged pod exists and runs after kill -9 of nats-server during 200 creates', async () => {
  const cluster = await startRealCluster({ runtime: 'simulated' });
  try {
    const { client } = cluster;
    const acknowledged = new Map<string, string>();
    const refused: string[] = [];
    let killed: Promise<number> | undefined;
    const names = Array.from({ length: 200 }, (_, index) => `pod-${index}`);
    const work = async () => {
      for (let name = names.shift(); name !== undefined; name = names.shift()) {
        try {
          const { metadata } = await client.create(busybox(name, ['sleep', '3600']));
          acknowledged.set(name, metadata.uid!);
        } catch (error) {
          if (!(error instanceof TroupeError)) throw error;
          refused.push(`${name}: ${error.code}`);
        }
        if (acknowledged.size >= 60) killed ??= cluster.kill('nats-server');
      }
    };
    await Promise.all(Array.from({ length: 8 }, work));
    expect(await cluster.restarted('nats-server', await killed!)).toBeGreaterThan(0);
    // The client retries each request with the same ID until it gets a reply, so a short outage causes no errors.
    expect(refused).toEqual([]);
    for (const name of acknowledged.keys()) await client.pod(name).until(running, WITHIN);
    const { items } = await client.list('pods');
    const uids = new Map(items.map(({ metadata }) => [metadata.name, metadata.uid]));
    expect(uids).toEqual(acknowledged);
    expect(acknowledged.size).toBe(200);
    const addresses = items.map((pod) => (pod as Pod).status?.podIP);
    expect(new Set(addresses).size).toBe(200);
  } finally {
    expect(await cluster.remove()).toEqual([]);
  }
}, 180_000);

type BusMessage = { subject: string; body: any };

/** Stages of a pod's start, each recognized by a message on the bus. */
const START_STAGES: Readonly<Record<string, (message: BusMessage, name: string) => boolean>> = {
  'it was created': ({ subject }, name) => subject.endsWith(`.fact.pods.default.${name}.created`),
  'it is offered to the node': ({ subject, body }, name) => subject.endsWith('.offer') && body?.name === name,
  'it was scheduled': ({ subject }, name) => subject.endsWith(`.fact.pods.default.${name}.scheduled`),
  'the node is requested to run it': ({ subject, body }, name) =>
    subject.endsWith('.run') && body?.pod?.metadata?.name === name,
  'the node reports for the first time': ({ subject, body }, name) =>
    subject.endsWith(`.pods.default.${name}`) && body?.type === 'node.reported',
  'the node reports that it runs': ({ subject, body }, name) =>
    subject.endsWith(`.pods.default.${name}`) && body?.status?.phase === 'Running',
};

describe('kill -9 of the host', () => {
  let cluster: RealCluster;
  beforeAll(async () => {
    cluster = await startRealCluster({ runtime: 'containerd' });
  }, 60_000);
  afterAll(async () => {
    expect(await cluster?.remove()).toEqual([]);
  }, 60_000);

  test.each(Object.keys(START_STAGES).map((stage, index) => [stage, `start-${index}`] as const))(
    'when %s: the pod starts exactly once',
    async (stage, name) => {
      const { client, nats, directory } = cluster;
      const host = await cluster.pidOf('host');
      let wasKilled = false;
      const subscription = nats.bus.subscribe(subjectsOf('spec').all, ({ subject, data }) => {
        if (wasKilled || !START_STAGES[stage]!({ subject, body: decode(data) }, name)) return;
        wasKilled = true;
        process.kill(host, 'SIGKILL');
      });
      await nats.bus.flush();
      const { metadata } = await client.create(busybox(name, ['sleep', '3600']));
      await cluster.restarted('host', host);
      const pod = await client.pod(name).until(running, WITHIN);
      subscription.unsubscribe();
      expect(wasKilled).toBe(true);
      expect(pod.metadata.uid).toBe(metadata.uid);
      expect(pod.status!.containerStatuses![0]!.restartCount).toBe(0);
      const pids = await containerPids(directory, metadata.uid!);
      // The sandbox process and the container process.
      expect(pids.length).toBe(2);
      await client.pod(name).delete({ gracePeriodSeconds: 0 });
      await client.pod(name).untilGone(WITHIN);
    },
    120_000,
  );
});
