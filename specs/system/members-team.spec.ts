// A NATS service under steady traffic goes from one machine and one person to three members, with a colleague and
// backups, by the commands of the guides. Each step reports what it has cost the callers. The steps depend on their order.
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { readBackup } from '../../daemon/store/backup-file.ts';
import { StoreAccounts } from '../../daemon/store/inventory.ts';
import { UNIT_PATH } from '../../daemon/supervision/systemd-unit.ts';
import { powerOff } from '../../lab/machines/power.ts';
import { inParallel } from '../../messaging/parallel.ts';
import { systemClock } from '../../messaging/system/index.ts';
import type { Node } from '../../schemas/node.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { slowdown } from '../support/load.ts';
import { type BareMachines, startBareMachines } from '../support/members/bare-machines.ts';
import { type Machine, WAIT } from '../support/members/machine.ts';
import { troupe, until } from '../support/real-cluster.ts';
import { step } from '../support/steps.ts';
import {
  type Cost,
  callerLog,
  callerManifest,
  costSince,
  saveImages,
  serviceManifest,
} from '../support/team/shop.ts';

jest.setTimeout(600_000);

/** The limits of a gap on an idle machine. The client waits 2 s before it reconnects. */
const UNNOTICED_MS = 1_500;
const RECONNECTION_MS = 3_000;
const COPY_MS = 12_000;

const GUIDE = readFileSync('docs/guides/access-control.md', 'utf8');
const [, DEPLOYER] = /as `deployer\.yaml`:\n\n```yaml\n(.*?)```/s.exec(GUIDE)!;

const folder = mkdtempSync('/tmp/troupe-team-');
const costs: Record<string, Cost> = {};
const callers: string[] = [];
let lab: BareMachines;
let n1: Machine;
let n2: Machine;
let n3: Machine;

const logs = () => callers.map((node) => callerLog(node, folder));
const admin = (...args: string[]) =>
  n1.must(['--context-file', statePaths(n1.directory).context, ...args], {}, '');
const inShop = (...args: string[]) => admin('-n', 'shop', ...args);
const list = async <T>(...words: string[]): Promise<T[]> =>
  JSON.parse(await admin('get', ...words, '-o', 'json')).items;

function saved(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

/** Waits until every caller has had several replies and acknowledgements from now on. */
async function untilServed(): Promise<void> {
  const since = Date.now();
  const isServed = (kind: string) =>
    logs().every((log) => log.filter((entry) => entry.kind === kind && entry.at > since).length >= 10);
  await until('all callers are served', () => ['reply', 'ack'].every(isServed) || undefined, 90_000);
}

async function addCallers(...machines: Machine[]): Promise<void> {
  const manifests = machines.map(({ name }) => callerManifest(name, folder));
  await inShop('apply', '-f', saved('callers.yaml', manifests.join('---\n')));
  callers.push(...machines.map(({ name }) => name));
  await untilServed();
}

/** What identifies each pod's running container. */
async function containers(): Promise<Record<string, unknown>> {
  const pods = (await list<Pod>('pods', '-n', 'shop')).filter(({ metadata }) => !metadata.deletionTimestamp);
  return Object.fromEntries(
    pods.map(({ metadata, status }) => {
      const [{ containerID, restartCount }] = status!.containerStatuses as [any];
      expect([metadata.name, restartCount]).toEqual([metadata.name, 0]);
      return [metadata.name, { uid: metadata.uid, podIP: status!.podIP, containerID }];
    }),
  );
}

let running: Record<string, unknown>;

/** Makes a change, and checks that the pods which ran before it have the same containers. */
async function costOf(title: string, change: () => Promise<unknown>): Promise<Cost> {
  const since = Date.now();
  await change();
  await untilServed();
  costs[title] = costSince(since, logs());
  const now = await containers();
  expect(now).toMatchObject(running);
  running = now;
  return costs[title];
}

function expectGaps({ replyGapMs, ackGapMs }: Cost, replyMs: number, ackMs = replyMs): void {
  expect(replyGapMs).toBeLessThan(replyMs * slowdown());
  expect(ackGapMs).toBeLessThan(ackMs * slowdown());
}

function expectUnnoticed(cost: Cost): void {
  expect(cost).toMatchObject({ disconnects: 0, failures: [] });
  expectGaps(cost, UNNOTICED_MS);
}

/** Waits for a scheduled backup on the machine. Resolves to the number of orders in it. */
async function ordersInBackup(machine: Machine): Promise<number> {
  const { backups } = statePaths(machine.directory);
  mkdirSync(backups, { recursive: true });
  const find = () => readdirSync(backups).find((name) => name.endsWith('.backup'));
  const file = join(backups, await until(`${machine.name} has a backup`, find, 60_000));
  await machine.must(['backup', 'verify', file]);
  const { streams = [] } = await readBackup(file, undefined);
  return streams.find(({ name }) => name === 'ORDERS')!.state.messages;
}

const acknowledged = (): [number, string][] =>
  logs().flatMap((log) => log.filter(({ kind }) => kind === 'ack').map(({ value }) => value));

beforeAll(async () => {
  [lab] = await Promise.all([startBareMachines(3), saveImages(folder, ['v1', 'v2'])]);
  [n1, n2, n3] = lab.machines as [Machine, Machine, Machine];
});

afterAll(async () => {
  const rows = Object.entries(costs).map(
    ([title, { replyGapMs, ackGapMs, disconnects }]) =>
      `${title}: longest gap ${replyGapMs} ms in replies, ${ackGapMs} ms in acknowledgements; ${disconnects} reconnections`,
  );
  process.stderr.write(`${rows.join('\n')}\nslowdown: ${slowdown().toFixed(1)}\n`);
  const left = await lab?.remove();
  rmSync(folder, { recursive: true, force: true });
  expect(left).toEqual([]);
});

step('one machine runs the service', async () => {
  await n1.must(['up', '--detach', ...WAIT]);
  await admin('create', 'namespace', 'shop');
  await admin('image', 'import', join(folder, 'v1.tar'));
  await inShop('apply', '-f', saved('shop.yaml', serviceManifest('v1')));
  await inShop('rollout', 'status', 'deployment/prices');
  await addCallers(n1);
  running = await containers();
  expect(Object.keys(running)).toHaveLength(3);
});

step('--listen costs one reconnection', async () => {
  const cost = await costOf('--listen', () =>
    n1.must(['up', '--detach', '--listen', `${n1.address}:4222`, ...WAIT]),
  );
  expect(cost.disconnects).toBe(1);
  expectGaps(cost, RECONNECTION_MS);
});

step('a backup schedule and --api-listen fail no request, and the backup has the orders', async () => {
  const before = acknowledged().length;
  const cost = await costOf('a backup schedule and --api-listen', async () => {
    await n1.must(['up', '--detach', '--backup-interval', '6h', ...WAIT]);
    await n1.must(['up', '--detach', ...n1.apiListen, ...WAIT]);
    expect(await ordersInBackup(n1)).toBeGreaterThanOrEqual(before);
  });
  expectUnnoticed(cost);
});

step('two nodes join, get the image and call the service', async () => {
  const cost = await costOf('two nodes', async () => {
    for (const machine of [n2, n3]) {
      const token = saved('join.token', await n1.must(['token', 'create']));
      const own = ['--node-label', `rack=${machine.name}`, '--max-pods', '42'];
      await machine.must(['node', 'join', '--token-file', token, ...own, ...WAIT]);
    }
    await addCallers(n2, n3);
  });
  expect(cost.disconnects).toBe(0);
  expectGaps(cost, UNNOTICED_MS);
});

step("a colleague deploys a release with the developer's role and one copied file", async () => {
  await admin('label', 'namespace', 'shop', 'pod-security.kubernetes.io/enforce=baseline');
  await inShop('apply', '-f', saved('deployer.yaml', DEPLOYER!));
  const kubeconfig = await n1.must(['kubeconfig', 'create', 'alice', '--role', 'deployer', '-n', 'shop']);
  const home = join(folder, 'alice');
  mkdirSync(home);
  cpSync(saved('alice.yaml', kubeconfig), join(home, 'shop.yaml'));
  const alice = async (...args: string[]) => {
    const result = await troupe(args, () => {}, { HOME: home, KUBECONFIG: join(home, 'shop.yaml') });
    expect([args, result]).toMatchObject([args, { code: 0 }]);
  };
  const replaced = Object.keys(running).filter((name) => name.startsWith('prices-'));
  for (const name of replaced) delete running[name];
  const cost = await costOf('a release', async () => {
    await alice('image', 'import', join(folder, 'v2.tar'));
    await alice('apply', '-f', saved('shop.yaml', serviceManifest('v2')));
    await alice('rollout', 'status', 'deployment/prices');
  });
  expect(Object.keys(running).filter((name) => replaced.includes(name))).toEqual([]);
  expect(logs().map((log) => log.findLast(({ kind }) => kind === 'reply')!.value)).toEqual([
    'v2',
    'v2',
    'v2',
  ]);
  expect(cost.disconnects).toBe(0);
  expectGaps(cost, UNNOTICED_MS);
});

step('both nodes become members, and keep their identity, flags, volumes and images', async () => {
  const nodes = async () =>
    (await list<Node>('nodes')).map(({ metadata: { name, uid, labels }, spec, status }) => {
      return { name, uid, labels, podCIDR: spec!.podCIDR, pods: status!.capacity!.pods };
    });
  const volume = ({ name }: Machine) =>
    inShop('exec', `caller-${name}`, '--', 'node', '-p', 'fs.readFileSync("/data/since", "utf8")');
  const blobs = [statePaths(n2.directory).node, '-path', '*/blobs/sha256/*', '-printf', '%f %i %T@\n'];
  const state = async () => {
    return { nodes: await nodes(), volume: await volume(n2), images: String(execFileSync('find', blobs)) };
  };
  const before = await state();
  const [variable] = (await n1.must(['member', 'invite'])).split(' ');
  const TROUPE_TOKEN = variable!.split('=')[1];
  const promote = (machine: Machine, how: string) =>
    machine.must(['up', how, '--join', ...WAIT], { TROUPE_TOKEN });
  // The third machine has the unit that its user installed, in a folder of its own. Nothing needs systemd to act.
  const onThird = (script: string, input?: string) => {
    const [program, ...words] = [...n3.enter(), 'sh', '-ec', script];
    return String(execFileSync(program!, words, { input }));
  };
  const unit = await n3.must(['systemd-unit']);
  onThird(
    `mkdir -p /run/systemd/system; mount -t tmpfs tmpfs ${dirname(UNIT_PATH)}; cat > ${UNIT_PATH}`,
    unit,
  );

  const second = await costOf('the second member', () => promote(n2, '--detach'));
  expect(second.disconnects).toBe(1);
  expectGaps(second, RECONNECTION_MS, COPY_MS);

  const third = await costOf('the third member', () => promote(n3, '--systemd'));
  expect(onThird(`cat ${UNIT_PATH}`)).toBe(unit);
  expect(third.disconnects).toBe(0);
  expectGaps(third, UNNOTICED_MS, RECONNECTION_MS);

  expect(await n1.untilHealthy(3)).toMatchObject({ failuresTolerated: 1 });
  expect(await state()).toEqual(before);
  expect(before.nodes[1]).toMatchObject({ name: 'n2', labels: { rack: 'n2' }, pods: '42' });
  expect(before.images).not.toBe('');
});

step('a new member takes backups too', async () => {
  expect(await ordersInBackup(n3)).toBeGreaterThan(await ordersInBackup(n1));
});

step('without the first machine, the service goes on and has every order that was acknowledged', async () => {
  const clock = systemClock();
  await powerOff(n1.directory, clock);
  const orders = acknowledged();
  callers.shift();
  await untilServed();
  const store = { directory: statePaths(n3.directory).nats, cluster: 'dev', clock };
  await using accounts = new StoreAccounts(store, [`tls://${n3.address}:4222`]);
  const stream = await accounts.admin('Application');
  const lost: string[] = [];
  await inParallel(orders, 32, async ([sequence, order]) => {
    const message = await stream.nextMessage('ORDERS', sequence);
    if (message?.sequence !== sequence || Buffer.from(message.data).toString() !== order) lost.push(order);
  });
  expect(lost).toEqual([]);
  expect(orders.length).toBeGreaterThan(100);
});
