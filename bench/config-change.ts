// How long a change to a ConfigMap takes to appear in a running container. Baseline: the same write and read when the
// mounted key does not change.
import { type Figure, quantile } from './figures.ts';
import { openRealTestbed, realPod } from './real-testbed.ts';

const ROUNDS = 20;
const LIMIT_MS = 60_000;

export async function configChange(): Promise<Figure[]> {
  await using testbed = await openRealTestbed();
  const { client, runtime } = testbed;
  const write = (value: string, other: string) =>
    client.apply({
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name: 'live' },
      data: { value, other },
    });
  await write('0', '');
  const pod = realPod('reader', { volumeMounts: [{ name: 'live', mountPath: '/live' }] });
  await client.create({
    ...pod,
    spec: { ...pod.spec, volumes: [{ name: 'live', configMap: { name: 'live' } }] },
  });
  const { status } = await client
    .pod('reader')
    .until((now) => now.status?.phase === 'Running', { withinMs: LIMIT_MS });
  const id = status!.containerStatuses![0]!.containerID!.split('//').at(-1)!;
  const timed = async (value: string, other: string): Promise<number> => {
    const since = performance.now();
    await write(value, other);
    while (performance.now() - since < LIMIT_MS) {
      const { stdout } = await runtime.execSync(id, ['cat', '/live/value'], 10);
      if (Buffer.from(stdout).toString() === value) return performance.now() - since;
    }
    throw new Error(`the container did not see the change within ${LIMIT_MS} ms`);
  };
  const changed: number[] = [];
  const unchanged: number[] = [];
  for (let round = 1; round <= ROUNDS; round += 1) {
    changed.push(await timed(String(round), 'a'));
    unchanged.push(await timed(String(round), 'b'));
  }
  return [0.5, 0.99].map((share) => ({
    name: `config-change-p${share * 100}`,
    value: quantile(changed, share),
    unit: 'ms',
    baseline: quantile(unchanged, share),
  }));
}
