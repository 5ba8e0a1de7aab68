// Measures throughput and latency between pods on different lab machines. The baseline is two pods on one machine,
// whose packets only cross veth pairs and a bridge.
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { cgroupFolders } from '../actors/node/drivers/runtime/cgroups.ts';
import { Progress } from '../cli/up/progress.ts';
import { connectFrom } from '../daemon/connect.ts';
import { namesOf } from '../daemon/place.ts';
import { foundLab } from '../lab/machines/founding.ts';
import { type LabTools, raiseLab } from '../lab/machines/lab.ts';
import { type LabPlan, placesOf } from '../lab/machines/plan.ts';
import { removeLab } from '../lab/machines/removal.ts';
import { type Client, clientOf } from '../messaging/client/index.ts';
import { silentTrace, systemClock } from '../messaging/system/index.ts';
import type { KubeObject } from '../schemas/object.ts';
import type { Figure } from './figures.ts';
import { answerOf } from './worlds.ts';

const LOAD_MS = 3_000;
const PINGS = 5_000;
const WITHIN_MS = 60_000;

interface Sample {
  readonly megabits: number;
  readonly pingMs: number;
}

interface Place {
  readonly address: string;
  /** A process in the pod. */
  readonly pid: number;
}

/** `pod-network-…`: between machines on one segment, and over VXLAN. Baseline: within one machine. */
export async function podNetwork(): Promise<Figure[]> {
  const near = await measured(1);
  const far = await measured(2);
  return [
    ...figures('pod-network-direct', near.across, near.within),
    ...figures('pod-network-vxlan', far.across, far.within),
  ];
}

function figures(name: string, sample: Sample, baseline: Sample): Figure[] {
  return [
    { name: `${name}-rate`, value: sample.megabits, unit: 'Mbit/s', baseline: baseline.megabits },
    { name: `${name}-p50`, value: sample.pingMs * 1_000, unit: 'µs', baseline: baseline.pingMs * 1_000 },
  ];
}

async function measured(segments: number): Promise<{ across: Sample; within: Sample }> {
  const clock = systemClock();
  const directory = mkdtempSync('/tmp/tlab-');
  const name = `bench${process.pid}`;
  const progress = new Progress({ isTty: false, write: () => {}, drained: async () => {} }, clock);
  const tools: LabTools = { clock, progress, signal: new AbortController().signal };
  const wishes = { name, cluster: name, directory, nodes: 2, hosts: 1, nats: 1, segments, isShared: false };
  const plan = await foundLab(wishes, clock);
  try {
    await raiseLab(plan, ['busybox'], tools);
    return await withPods(plan, tools);
  } finally {
    await removeLab({ name, directory, clock });
  }
}

async function withPods(
  plan: LabPlan,
  { clock, signal }: LabTools,
): Promise<{ across: Sample; within: Sample }> {
  const contextFile = placesOf(plan.directory).context;
  const { world, nats } = await connectFrom({
    contextFile,
    name: 'bench',
    clock,
    trace: silentTrace,
    signal,
  });
  const client = clientOf({ ...world, cluster: plan.cluster });
  try {
    const one = await placePod(client, plan, 'one', 'n1');
    const beside = await placePod(client, plan, 'beside', 'n1');
    const away = await placePod(client, plan, 'away', 'n2');
    return { within: await between(one, beside), across: await between(one, away) };
  } finally {
    await client.close();
    await nats.close();
  }
}

async function placePod(client: Client, plan: LabPlan, name: string, node: string): Promise<Place> {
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
  const machine = placesOf(plan.directory).machine(node);
  const group = `${namesOf(machine).cgroupRoot}/pod${metadata.uid}`;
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

async function between(from: Place, to: Place): Promise<Sample> {
  const server = traffic(to, 'serve');
  try {
    await answerOf(server, 'traffic');
    const ask = (...words: string[]) => answerOf(traffic(from, ...words), 'traffic') as Promise<number>;
    const pingMs = await ask('ping', to.address, String(PINGS));
    const megabits = await ask('load', to.address, String(LOAD_MS));
    return { megabits, pingMs };
  } finally {
    server.kill('SIGKILL');
  }
}

function traffic({ pid }: Place, ...words: string[]): ChildProcess {
  const program = [process.execPath, join(import.meta.dirname, 'traffic.js'), ...words];
  const stdio = ['ignore', 'inherit', 'inherit', 'ipc'] as const;
  return spawn('nsenter', [`--net=/proc/${pid}/ns/net`, '--', ...program], { stdio: [...stdio] });
}
