import { readFile } from 'node:fs/promises';
import type { FaultTarget, Heal, WorldFault } from '../../lab/engine/world.ts';
import { readFaults } from '../../lab/machines/faults.ts';
import { labPaths } from '../../lab/machines/plan.ts';
import { LeaseClient } from '../../lab/machines/scenario/lease-client.ts';
import { MachineWorld } from '../../lab/machines/scenario/machine-world.ts';
import { systemClock, systemRandom } from '../../messaging/system/index.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { type SpecLab, startLab } from './lab.ts';
import { busybox, containerPids, until } from './real-cluster.ts';

const PODS: Record<string, string> = { server: 'n1', near: 'n1', far: 'n2', other: 'n2' };
/** Each pod echoes on port 8080, and pings `server` from its first moment if it is given that address. */
const SCRIPT = '[ -z "$0" ] || ping -q -i 0.02 "$0" & exec nc -ll -p 8080 -e cat';

export const NODE_PORT = 30_080;

export let lab: SpecLab;
export let leases: LeaseClient;
export let world: MachineWorld;
export let clusterIP: string;
export const heals: Heal[] = [];
export const warnings: string[] = [];

export const podOf = (name: string) => world.objects.get('Pod', `default/${name}`)!.object;
export const addressOf = (name: string) =>
  name in PODS ? podOf(name).status!.podIP! : lab.plan.machines.find((one) => one.name === name)!.address;
const targetOf = (name: string): FaultTarget =>
  name in PODS ? { kind: 'Pod', name: `default/${name}`, pod: podOf(name) } : { kind: 'Node', name };

export async function inject(step: object, targets: string[], peers?: string[]) {
  const hits: Record<string, number> = {};
  const target = { kind: targetOf(targets[0]!).kind, name: targets[0] };
  const heal = await world.inject({ direction: 'both', target, count: 1, ...step } as WorldFault, {
    targets: targets.map(targetOf),
    peers: peers?.map(targetOf),
    durationMs: Number.POSITIVE_INFINITY,
    random: systemRandom(),
    hit(what, count = 1) {
      hits[what] = (hits[what] ?? 0) + count;
    },
    warn: (message) => warnings.push(message),
    gap: (message) => warnings.push(message),
  });
  heals.push(heal);
  return { hits, heal };
}

/** The pod's echo server. */
export const pidOf = (pod: string) =>
  until(
    `${pod} runs`,
    async () => {
      const { spec, metadata } = podOf(pod);
      const pids = await containerPids(labPaths(lab.plan.directory).machine(spec!.nodeName!), metadata.uid!);
      for (const pid of pids) {
        const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
        if (/^Name:\s+nc$/m.test(status) && /^NSpid:.*\s1$/m.test(status)) return pid;
      }
      return undefined;
    },
    90_000,
  );

/** Enters the pod's network and files directly, because a fault can block `exec`. */
export async function sh(pod: string, script: string): Promise<string> {
  const { stdout, stderr } = await runProgram('nsenter', [
    '-t',
    `${await pidOf(pod)}`,
    '-n',
    '-m',
    '/bin/sh',
    '-c',
    script,
  ]);
  return `${stdout}${stderr}`.trim();
}

export const echoes = async (from: string, address: string, port = 8080) =>
  (await sh(from, `echo hello | timeout 2 nc ${address} ${port}`)) === 'hello';

/** The pods that get an answer from `server`, which must be the same directly and through each address of its Service. */
export async function clients(): Promise<string[]> {
  const names = ['near', 'far', 'other'];
  const ask = (address: string, port?: number) =>
    Promise.all(names.map((name) => echoes(name, address, port)));
  const nodePorts = ['n1', 'n2'].map((node) => ask(addressOf(node), NODE_PORT));
  const [direct, ...throughService] = await Promise.all([
    ask(addressOf('server')),
    ask(clusterIP),
    ...nodePorts,
  ]);
  expect(throughService).toEqual([direct, direct, direct]);
  return names.filter((_, index) => direct![index]);
}

export async function pingsReceived(pod: string): Promise<number> {
  const lines = (await readFile(`/proc/${await pidOf(pod)}/net/snmp`, 'utf8')).match(/^Icmp:.*/gm)!;
  const [names, values] = lines.map((line) => line.split(' '));
  return Number(values![names!.indexOf('InEchos')]);
}

/** How many packets arrive, whether or not the replies do. */
export async function delivered(from: string, to: string, count = 3): Promise<number> {
  const before = await pingsReceived(to);
  await sh(from, `ping -q -c ${count} -i 0.005 -W 1 ${addressOf(to)}`);
  return (await pingsReceived(to)) - before;
}

/** The shortest round trip, rounded down to 200 ms. */
export async function roundTripMs(from: string, to: string): Promise<number> {
  const output = await sh(from, `ping -q -c 4 -i 0.1 -W 5 ${addressOf(to)}`);
  return Math.floor(Number(/ = ([\d.]+)\//.exec(output)?.[1]) / 200) * 200;
}

export async function createPod(
  name: string,
  nodeName: string,
  pinged = '',
  label = name,
  more = {},
): Promise<void> {
  const spec = { ...more, nodeName, priorityClassName: 'system-node-critical' };
  const pod = busybox(name, ['sh', '-c', SCRIPT, pinged], spec);
  const { metadata } = await lab.client.create({
    ...pod,
    metadata: { ...pod.metadata, labels: { name: label } },
  });
  const isRunning = () =>
    world.objects
      .list('Pod')
      .find((one) => one.metadata.uid === metadata.uid && one.status?.phase === 'Running');
  await until(`${name} is running`, isRunning, 90_000);
}

export async function deletePod(name: string): Promise<void> {
  await lab.client.delete('pods', name);
  await until(`${name} is gone`, () => !world.objects.get('Pod', `default/${name}`) || undefined);
}

export async function replacePod(name: string, nodeName: string, pinged?: string): Promise<void> {
  await deletePod(name);
  await createPod(name, nodeName, pinged);
}

export async function untilServed(...names: string[]): Promise<void> {
  for (const name of names) {
    const isServed = async () => (await echoes(name, clusterIP)) && (await echoes('server', addressOf(name)));
    await until(`${name} reaches the Service`, async () => (await isServed()) || undefined, 90_000);
  }
}

/** Starts the lab for the calling file, and heals its faults after each test. */
export function useLabOfPods(): void {
  beforeAll(async () => {
    // Between segments, the traffic of pods is tunneled.
    lab = await startLab('--nodes', '2', '--hosts', '1', '--segments', '2');
    leases = new LeaseClient(lab.plan, false);
    world = await MachineWorld.open(lab.plan, leases, systemClock(), new AbortController().signal);
    await Promise.all(Object.entries(PODS).map(([name, node]) => createPod(name, node)));
    const service = {
      metadata: { name: 'server' },
      spec: {
        type: 'NodePort' as const,
        selector: { name: 'server' },
        ports: [{ port: 8080, nodePort: NODE_PORT, appProtocol: 'echo' }],
      },
    };
    clusterIP = (await lab.client.resource('services').create(service)).spec!.clusterIP!;
    await untilServed('near', 'far', 'other');
  }, 300_000);

  afterEach(async () => {
    for (const heal of heals.splice(0)) await heal();
    expect(warnings.splice(0)).toEqual([]);
    expect(readFaults(lab.plan).leased ?? []).toEqual([]);
    expect((await lab.on('n1', 'nft', 'list', 'tables')).stdout).not.toContain('troupe-lab');
    await untilServed('near', 'far', 'other');
  });

  afterAll(async () => {
    try {
      await world?.[Symbol.asyncDispose]();
      await leases?.[Symbol.asyncDispose]();
    } finally {
      expect(await lab?.remove()).toEqual([]);
    }
  });
}
