// The baseline for starting a real pod: three direct CRI calls (run sandbox, create, start) to the same containerd.
import { performance } from 'node:perf_hooks';
import { removeCgroup } from '../actors/node/drivers/runtime/cgroups.ts';
import { IMAGE, type RealTestbed } from './real-testbed.ts';
import { repeat } from './repeat.ts';

export const COMMAND = ['sleep', '1000000'];

export interface BareSandbox {
  readonly tookMs: number;
  remove(): Promise<void>;
}

export async function startBareSandbox(
  { runtime, cgroupRoot }: RealTestbed,
  index: number,
): Promise<BareSandbox> {
  const name = `bare${index}`;
  const cgroupParent = `${cgroupRoot}/${name}`;
  const sandbox = {
    name,
    namespace: 'default',
    uid: name,
    attempt: 0,
    hostname: name,
    logDirectory: `/tmp/troupe-bench-${process.pid}`,
    cgroupParent,
  };
  const since = performance.now();
  const sandboxId = await runtime.runPodSandbox(sandbox);
  const container = { name: 'main', attempt: 0, image: IMAGE, command: COMMAND, logPath: '' };
  const id = await runtime.createContainer(sandboxId, container, sandbox);
  await runtime.startContainer(id);
  const tookMs = performance.now() - since;
  const remove = async () => {
    await runtime.stopContainer(id, 0);
    await runtime.stopPodSandbox(sandboxId);
    await runtime.removePodSandbox(sandboxId);
    await removeCgroup(cgroupParent);
  };
  return { tookMs, remove };
}

/** Starts `count` sandboxes, `inFlight` at a time, then removes them. Returns the start times and the total, in ms. */
export async function startBareSandboxes(testbed: RealTestbed, count: number, inFlight: number) {
  const started: BareSandbox[] = [];
  const since = performance.now();
  await repeat(count, inFlight, async (index) => started.push(await startBareSandbox(testbed, index)));
  const totalMs = performance.now() - since;
  for (const { remove } of started) await remove();
  return { samples: started.map(({ tookMs }) => tookMs), totalMs };
}
