// Measures throughput and latency between pods on different lab machines. The baseline is two pods on one computer,
// whose packets only cross veth pairs and a bridge.
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { cgroupFolders } from '../actors/node/drivers/runtime/cgroups/cgroups.ts';
import { Progress } from '../cli/up/progress.ts';
import { type Client, clientOf } from '../client/index.ts';
import { connectWithContext } from '../daemon/connect.ts';
import { nodeResourceNames } from '../daemon/state/state-directory.ts';
import { createLab } from '../lab/machines/creation.ts';
import { type LabTools, startLab } from '../lab/machines/lab.ts';
import { type LabPlan, labPaths } from '../lab/machines/plan.ts';
import { removeLab } from '../lab/machines/removal.ts';
import { silentTrace, systemClock } from '../messaging/system/index.ts';
import type { KubeObject } from '../schemas/object.ts';
import type { Figure } from './figures.ts';
import { nextChildMessage } from './testbed.ts';

const LOAD_MS = 3_000;
const PINGS = 5_000;
const WITHIN_MS = 60_000;

interface Sample {
  readonly megabits: number;
  readonly pingMs: number;
}

interface PodEndpoint {
  readonly address: string;
  /** A process in the pod. */
  readonly pid: number;
}

/** `pod-network-…`: between computers on one segment, and over VXLAN. Baseline: within one computer. */
export async function podNetwork(): Promise<Figure[]> {
  const near = await measureLab(1);
  const far = await measureLab(2);
  return [
    ...figures('pod-network-direct', near.crossNode, near.sameNode),
    ...figures('pod-network-vxlan', far.crossNode, far.sameNode),
  ];
}

function figures(name: string, sample: Sample, baseline: Sample): Figure[] {
  return [
    { name: `${name}-rate`, value: sample.megabits, unit: 'Mbit/s', baseline: baseline.megabits },
    { name: `${name}-p50`, value: sample.pingMs * 1_000, unit: 'µs', baseline: baseline.pingMs * 1_000 },
  ];
}

async function measureLab(segments: number): Promise<{ crossNode: Sample; sameNode: Sample }> {
  const clock = systemClock();
  const directory = mkdtempSync('/tmp/tlab-');
  const name = `bench${process.pid}`;
  const progress = new Progress({ isTty: false, write: () => {}, drained: async () => {} }, clock);
  const tools: LabTools = { clock, progress, signal: new AbortController().signal };
  const labOptions = {
    name,
    cluster: name,
    directory,
    nodes: 2,
    hosts: 1,
    nats: 1,
    segments,
    isShared: false,
  };
  const plan = await createLab(labOptions, clock);
  try {
    await startLab(plan, ['busybox'], tools);
    return await withPods(plan, tools);
  } finally {
    await removeLab({ name, directory, clock });
  }
}

async function withPods(
  plan: LabPlan,
  { clock, signal }: LabTools,
): Promise<{ crossNode: Sample; sameNode: Sample }> {
  const contextFile = labPaths(plan.directory).context;
  const { world, nats } = await connectWithContext({
    contextFile,
    name: 'bench',
    clock,
    trace: silentTrace,
    signal,
  });
  const client = clientOf({ ...world, cluster: plan.cluster });
  try {
    const one = await placePod(client, plan, 'one', 'n1');
    const sameNode = await placePod(client, plan, 'beside', 'n1');
    const otherNode = await placePod(client, plan, 'remote', 'n2');
    return { sameNode: await measureBetween(one, sameNode), crossNode: await measureBetween(one, otherNode) };
  } finally {
    await client.close();
    await nats.close();
  }
}

async function placePod(client: Client, plan: LabPlan, name: string, node: string): Promise<PodEndpoint> {
  const main = {
    name: 'main',
    image: 'busybox',
    imagePullPolicy: 'IfNotPresent',
    command: ['sleep', '3600'],
  };
  const pod = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name },
    spec: { nodeName: node, containers: [main] },
  };
  await client.create(pod as KubeObject);
  const { metadata, status } = await client
    .pod(name)
    .until((now) => now.status?.phase === 'Running' && Boolean(now.status.podIP), { withinMs: WITHIN_MS });
  const machine = labPaths(plan.directory).machine(node);
  const group = `${nodeResourceNames(machine).cgroupRoot}/pod${metadata.uid}`;
  return { address: status!.podIP!, pid: await processIn(group) };
}

/** Returns any process of the pod, since all share its network namespace. */
async function processIn(group: string): Promise<number> {
  for (const folder of await cgroupFolders(group)) {
    for (const entry of readdirSync(folder, { withFileTypes: true })) {
      if (!entry.isDirectory()) continue;
      const [pid] = readFileSync(join(folder, entry.name, 'cgroup.procs'), 'utf8').split('\n');
      if (pid) return Number(pid);
    }
  }
  throw new Error(`nothing runs in ${group}`);
}

async function measureBetween(from: PodEndpoint, to: PodEndpoint): Promise<Sample> {
  const server = traffic(to, 'serve');
  try {
    await nextChildMessage(server, 'traffic');
    const measure = (...args: string[]) =>
      nextChildMessage(traffic(from, ...args), 'traffic') as Promise<number>;
    const pingMs = await measure('ping', to.address, String(PINGS));
    const megabits = await measure('load', to.address, String(LOAD_MS));
    return { megabits, pingMs };
  } finally {
    server.kill('SIGKILL');
  }
}

function traffic({ pid }: PodEndpoint, ...args: string[]): ChildProcess {
  const program = [process.execPath, join(import.meta.dirname, 'traffic.js'), ...args];
  const stdio = ['ignore', 'inherit', 'inherit', 'ipc'] as const;
  return spawn('nsenter', [`--net=/proc/${pid}/ns/net`, '--', ...program], { stdio: [...stdio] });
}
