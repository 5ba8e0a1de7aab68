// A bad week for three members that run Traefik, a web server and PostgreSQL, under traffic: the machine with the
// database and the site's address loses power, is removed and replaced, the volume is restored, and all are upgraded.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { killMachine } from '../../lab/machines/lab.ts';
import { addressIn, registryUrl } from '../../lab/machines/plan.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { type SpecLab, startLab } from '../support/lab.ts';
import { postgresPrograms } from '../support/postgres.ts';
import { until } from '../support/real-cluster.ts';
import { PASSWORD, restic } from '../support/restic.ts';
import { step } from '../support/steps.ts';
import { pushTraefik } from '../support/traefik.ts';

jest.setTimeout(600_000);

const MEMBERS = ['n1', 'n2', 'n3'];
const FAILOVER_MS = 15_000;
const RECOVERY_MS = 90_000;
const INTERVAL_MS = 200;
/** A page that takes longer has failed. */
const PAGE_MS = 5_000;
/** An order also waits for a snapshot's pause, or for a repeated DNS query. */
const ORDER_MS = 20_000;
const UP = 'up --detach --wait 240s';

let home: string;
let lab: SpecLab;
let lost: string;
let survivor: string;
let isRunning = true;
let traffic: Promise<unknown> | undefined;
const pages: { sentAt: number; response: Promise<string> }[] = [];
/** The failed pages of each stage. They are judged last, so that they do not end the week. */
const failures: Record<string, { atMs: number; body: string }[]> = {};
const acknowledged: number[] = [];
const failedOrders: string[] = [];
let beforeSnapshot: number[];
/** The number of orders that the lost database had acknowledged. */
let beforeRestore: number;

const siteAddress = () => addressIn(lab.plan.segments[0]!, 100);

/** Resolves to the body, or to the error. Traefik serves its default certificate. */
function request(path: string, timeoutMs: number): Promise<string> {
  const target = { host: siteAddress(), path, headers: { host: 'shop.example.com' } };
  const options = { agent: false, rejectUnauthorized: false, signal: AbortSignal.timeout(timeoutMs) };
  return new Promise<string>((resolve, reject) => {
    get({ ...target, ...options }, (response) => resolve(text(response))).on('error', reject);
  }).then((body) => body.trim(), String);
}

const sql = (query: string) => request(`/cgi-bin/sql?${encodeURIComponent(query)}`, ORDER_MS);

async function browse(): Promise<void> {
  for (; isRunning; await sleep(INTERVAL_MS))
    pages.push({ sentAt: performance.now(), response: request('/', PAGE_MS) });
}

async function order(): Promise<void> {
  for (let id = 1; isRunning; id += 1) {
    const result = await sql(`INSERT INTO orders VALUES (${id})`);
    if (result === 'INSERT 0 1') acknowledged.push(id);
    else failedOrders.push(result);
    await sleep(INTERVAL_MS);
  }
}

/** The pages that have failed since the last call. Their times count from `since`. */
async function failedPages(since = pages[0]!.sentAt) {
  const results = pages
    .splice(0)
    .map(async ({ sentAt, response }) => ({ atMs: Math.round(sentAt - since), body: await response }));
  return (await Promise.all(results)).filter(({ body }) => body !== 'shop');
}

async function untilOrdersSucceed(): Promise<void> {
  const wanted = acknowledged.length + 10;
  await until('orders succeed', () => acknowledged.length >= wanted || undefined, RECOVERY_MS).catch(
    async (error) => {
      throw new Error(`${error.message}: ${failedOrders.at(-1)}\n${await troupe('describe pod db-0')}`);
    },
  );
}

async function troupe(line: string): Promise<string> {
  const { code, stdout, stderr } = await lab.troupe(...line.split(' '));
  if (code !== 0) throw new Error(`troupe ${line}: ${code}\n${stdout}${stderr}`);
  return stdout;
}

const read = (plural: string, name: string): Promise<any> => lab.client.get(plural, name);
const untilHealthy = () =>
  until(
    'all members are healthy',
    () => lab.onMember(survivor, 'member list').catch(() => undefined),
    RECOVERY_MS,
  );

beforeAll(async () => {
  home = mkdtempSync('/tmp/troupe-week-');
  lab = await startLab('--members', '3');
  await pushTraefik(lab.plan);
});

afterAll(async () => {
  isRunning = false;
  await traffic;
  expect(await lab?.remove().finally(() => rmSync(home, { recursive: true }))).toEqual([]);
});

step('the shop takes orders through Traefik', async () => {
  await restic(join(home, 'repository'), ['init']);
  writeFileSync(join(home, 'password'), PASSWORD.RESTIC_PASSWORD);
  const manifest = readFileSync('specs/support/bad-week.yaml', 'utf8')
    .replaceAll('$BIN', postgresPrograms())
    .replaceAll('$REPOSITORY', join(home, 'repository'));
  writeFileSync(join(home, 'shop.yaml'), manifest);
  await troupe(`create secret generic restic -n kube-system --from-file RESTIC_PASSWORD=${home}/password`);
  await troupe(`create configmap load-balancer -n kube-system --from-literal pool=${siteAddress()}/32`);
  await troupe(`apply -f examples/ingress/traefik.yaml -f ${home}/shop.yaml`);
  lost = await until(
    'a node has the address',
    async () => (await read('services', 'traefik/traefik')).status.loadBalancer.announcedBy,
  );
  survivor = MEMBERS.find((name) => name !== lost)!;
  await troupe(`label node ${lost} database=allowed`);
  await troupe('rollout status daemonset/traefik -n traefik --timeout 3m');
  traffic = Promise.all([browse(), order()]);
  await untilOrdersSucceed();
  pages.length = 0;
  failedOrders.length = 0;
});

step('a snapshot fails no request', async () => {
  beforeSnapshot = [...acknowledged];
  await lab.client.create({
    apiVersion: 'snapshot.storage.k8s.io/v1',
    kind: 'VolumeSnapshot',
    metadata: { name: 'monday' },
    spec: { volumeSnapshotClassName: 'offsite', source: { persistentVolumeClaimName: 'data-db-0' } },
  });
  await until(
    'the snapshot is ready',
    async () => (await read('volumesnapshots', 'monday')).status?.readyToUse || undefined,
    RECOVERY_MS,
  );
  await untilOrdersSucceed();
  expect([await failedPages(), failedOrders]).toEqual([[], []]);
});

step('the machine with the database and the address loses power, and `why` names the remedy', async () => {
  const lostAt = performance.now();
  await killMachine(lab.plan, lab.plan.machines[MEMBERS.indexOf(lost)]!, { clock: systemClock() });
  const isUnreachable = async () => {
    const node = await read('nodes', lost).catch(() => undefined);
    return node?.status.conditions.find(({ type, status }: any) => type === 'Ready' && status === 'Unknown');
  };
  await until('the node is unreachable', isUnreachable, RECOVERY_MS);
  failures.loss = await failedPages(lostAt);
  beforeRestore = acknowledged.length;
  expect((await lab.troupe('why', 'pod/db-0')).stdout).toContain('troupe volume restore');
});

step('an empty machine replaces it', async () => {
  await lab.onMember(survivor, `member remove ${lost}`);
  await lab.lab('start', lost);
  await lab.onMember(lost, 'down --volumes --yes');
  writeFileSync(
    join(home, 'token'),
    /TROUPE_TOKEN=(\S+)/.exec(await lab.onMember(survivor, 'member invite'))![1]!,
    { mode: 0o600 },
  );
  const flags = `--registry-mirror ${registryUrl(lab.plan)} --node-label database=allowed`;
  await lab.onMember(lost, `${UP} --join --token-file ${home}/token ${flags}`);
  await untilHealthy();
});

step('one command brings the database back', async () => {
  expect(await troupe('volume restore --yes')).toContain('default/data-db-0 is being restored from monday');
  await untilOrdersSucceed();
  await troupe('rollout status daemonset/traefik -n traefik --timeout 3m');
  failures.repair = await failedPages();
});

// The last release has no snapshots, so this is the procedure with one build. lab-members.spec.ts changes the release.
step('a rolling upgrade restarts no container', async () => {
  const containers = async () =>
    (await lab.client.list('pods')).items.map(({ status }: any) => status.containerStatuses[0].containerID);
  const before = await containers();
  failedOrders.length = 0;
  for (const member of MEMBERS) {
    await lab.onMember(member, 'stop --keep-containers');
    await lab.onMember(member, UP);
    await untilHealthy();
  }
  await untilOrdersSucceed();
  failures.upgrade = await failedPages();
  expect([await containers(), new Set(before).size]).toEqual([before, 7]);
});

step('every order from before the snapshot and from after the restore is there', async () => {
  const expected = [...beforeSnapshot, ...acknowledged.slice(beforeRestore)];
  const stored = (await sql('SELECT id FROM orders')).split('\n').map(Number);
  expect(expected.filter((id) => !stored.includes(id))).toEqual([]);
});

test('no page failed that was requested over 15 s after the power cut', () => {
  console.log(
    `The last page that failed was requested ${failures.loss!.at(-1)!.atMs} ms after the power cut.`,
  );
  expect([failures.loss!.filter(({ atMs }) => atMs > FAILOVER_MS), failures.repair]).toEqual([[], []]);
});

test('the upgrade failed no page and no order', () => {
  expect([failures.upgrade, failedOrders]).toEqual([[], []]);
});
