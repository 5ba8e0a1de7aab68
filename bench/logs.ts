// Measures the throughput of following a container's log.
import { performance } from 'node:perf_hooks';
import type { Figure } from './figures.ts';
import { createPods } from './load.ts';
import { openRealTestbed, type RealTestbed, realPod } from './real-testbed.ts';

const MEGABYTES = 256;
const PAUSE_SECONDS = 2;
/** Writes 100-byte lines, after a pause that lets the reader connect. */
const WRITER = `sleep ${PAUSE_SECONDS}; yes ${'x'.repeat(99)} | head -c ${MEGABYTES * 1_000_000}`;

/** `logs-follow`: `logs -f` of 256 MB in 100-byte lines. Baseline: writing the same log without a reader. */
export async function logsFollow(): Promise<Figure[]> {
  await using testbed = await openRealTestbed();
  const baseline = MEGABYTES / (await measureWriteSeconds(testbed));
  await createPods(testbed.world, { count: 1, prefix: 'read', pod: writer });
  let bytes = 0;
  let since = 0;
  for await (const chunk of testbed.client.logs('default/read0', { follow: true })) {
    since ||= performance.now();
    bytes += chunk.length;
  }
  if (bytes !== MEGABYTES * 1_000_000) throw new Error(`${bytes} bytes of the log have arrived`);
  const value = bytes / 1e6 / ((performance.now() - since) / 1_000);
  return [{ name: 'logs-follow', value, unit: 'MB/s', baseline }];
}

const writer = (name: string) => {
  const pod = realPod(name, { command: ['sh', '-c', WRITER] });
  return { ...pod, spec: { ...pod.spec, restartPolicy: 'Never' } };
};

/** Seconds from the writer's first byte until the pod has succeeded. */
async function measureWriteSeconds({ world, client }: RealTestbed): Promise<number> {
  await createPods(world, { count: 1, prefix: 'alone', pod: writer });
  const since = performance.now();
  await client.pod('default/alone0').until(({ status }) => status?.phase === 'Succeeded', {
    withinMs: 300_000,
  });
  return (performance.now() - since) / 1_000 - PAUSE_SECONDS;
}
