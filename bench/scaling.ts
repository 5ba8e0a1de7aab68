// Measures how a host's CPU time per pod changes with more hosts.
import type { ChildProcess } from 'node:child_process';
import type { World } from '../messaging/ports.ts';
import type { Figure } from './figures.ts';
import { createPods } from './load.ts';
import { cpuSeconds } from './process-usage.ts';
import { openTestbed } from './testbed.ts';

/** Requests in flight. Creations do not wait for pods to start, so they can outrun the hosts. */
const IN_FLIGHT = 200;
const BATCH = 5_000;
/** Per host, so that each has JIT-compiled as much code as a single host. The nodes have room for 22,000 pods. */
const WARM_UP_PODS = 2_500;
/** Time for the hosts to balance the shards. */
const BALANCE_MS = 5_000;

/** `host-scaling`: the busiest of three hosts, and of six. The baseline is a single host. */
export async function hostScaling(): Promise<Figure[]> {
  const baseline = await measureBusiestHost(1);
  const figures: Figure[] = [];
  for (const count of [3, 6]) {
    const value = await measureBusiestHost(count);
    figures.push({ name: `host-scaling-${count}`, value, unit: 'CPU ms/pod', baseline });
  }
  return figures;
}

async function measureBusiestHost(count: number): Promise<number> {
  await using testbed = await openTestbed();
  const hosts: ChildProcess[] = [];
  while (hosts.length < count) hosts.push(await testbed.spawn('host', `h${hosts.length}`));
  await testbed.spawn('nodes', '200');
  const world = await testbed.connect('load');
  await world.clock.sleep(BALANCE_MS);
  await cpuPerPod(world, hosts, 'warm', WARM_UP_PODS * count);
  return await cpuPerPod(world, hosts, 'p', BATCH);
}

/** CPU milliseconds per pod on the busiest host, including all its threads. */
async function cpuPerPod(
  world: World,
  hosts: readonly ChildProcess[],
  prefix: string,
  count: number,
): Promise<number> {
  const before = hosts.map(({ pid }) => cpuSeconds(pid!));
  for (let done = 0; done < count; done += BATCH) {
    await createPods(world, {
      count: Math.min(BATCH, count - done),
      prefix: `${prefix}${done}-`,
      inFlight: IN_FLIGHT,
    });
  }
  return (Math.max(...hosts.map(({ pid }, index) => cpuSeconds(pid!) - before[index]!)) * 1_000) / count;
}
