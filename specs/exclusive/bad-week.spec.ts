// A bad week for three members that run Traefik, a web server and PostgreSQL, under traffic: the machine with the
// database and the site's address loses power, is removed and replaced, the volume is restored, and all are upgraded.
// Then a migration goes wrong, the shop's namespace is deleted, so is that of a chart, and every machine is erased.
// Each of these needs only the first step: -t 'through Traefik|recovery:' runs all four.

import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { type Losses, PodLoad } from '../../bench/patterns/pod-load.ts';
import { namesIn } from '../../daemon/state/state-files.ts';
import { killMachine } from '../../lab/machines/lab.ts';
import { addressIn, labPaths, registryUrl, uplinkAddress } from '../../lab/machines/plan.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { timestamp } from '../../schemas/time.ts';
import { condaProgram } from '../support/conda-programs.ts';
import { type SpecLab, startLab } from '../support/lab.ts';
import { postgresPrograms } from '../support/postgres.ts';
import { MAIN, troupe as runTroupe, until } from '../support/real-cluster.ts';
import { PASSWORD, restic } from '../support/restic.ts';
import { S3_KEYS, type S3Server, startS3 } from '../support/s3-server.ts';
import { step } from '../support/steps.ts';
import { pushTraefik } from '../support/traefik.ts';

jest.setTimeout(600_000);

const HELM = condaProgram('helm');
const MEMBERS = ['n1', 'n2', 'n3'];
const FAILOVER_MS = 15_000;
const NATS_FAILOVER_MS = 8_000;
const RECOVERY_MS = 90_000;
const INTERVAL_MS = 200;
/** A page that takes longer has failed. */
const PAGE_MS = 5_000;
/** An order also waits for a snapshot's pause, or for a repeated DNS query. */
const ORDER_MS = 20_000;
const UP = 'up --detach --wait 240s';
const CLAIM = 'data-db-0 -n shop';
/** A schedule's next minute, and the transfer. */
const SCHEDULED_MS = 180_000;

let home: string;
let lab: SpecLab;
let s3: S3Server;
let lost: string;
let survivor: string;
let isRunning = true;
let traffic: Promise<unknown> | undefined;
const pages: { sentAt: number; response: Promise<string> }[] = [];
/** The failed pages of each stage. They are judged last, so that they do not end the week. */
const failures: Record<string, { atMs: number; body: string }[]> = {};
/** A pod on each of the two other machines: one calls the other over NATS. */
const natsPods = new PodLoad();
const natsLosses: Record<string, Losses> = {};
const acknowledged: number[] = [];
const failedOrders: string[] = [];
let beforeSnapshot: number[];
/** The number of orders that the lost database had acknowledged. */
let beforeRestore: number;

const siteAddress = () => addressIn(lab.plan.segments[0]!, 100);
const databaseFlags = () => `--registry-mirror ${registryUrl(lab.plan)} --node-label database=allowed`;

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

async function untilOrdersSucceed(run = troupe): Promise<void> {
  const wanted = acknowledged.length + 10;
  await until('orders succeed', () => acknowledged.length >= wanted || undefined, RECOVERY_MS).catch(
    async (error) => {
      throw new Error(`${error.message}: ${failedOrders.at(-1)}\n${await run('describe pods,pvc -n shop')}`);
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

async function missingOrders(expected: readonly number[]): Promise<number[]> {
  expect(expected.length).toBeGreaterThanOrEqual(10);
  const stored = new Set((await sql('SELECT id FROM orders')).split('\n').map(Number));
  return expected.filter((id) => !stored.has(id));
}

/** How often PostgreSQL has found an empty volume. */
const emptyStarts = () => readdirSync(join(home, 'empty-starts')).length;

async function install(): Promise<void> {
  await lab.client.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } });
  await troupe(`apply -n shop -f ${home}/shop.yaml`);
}

async function takeSnapshot(namespace: string, claim: string): Promise<void> {
  await lab.client.create({
    apiVersion: 'snapshot.storage.k8s.io/v1',
    kind: 'VolumeSnapshot',
    metadata: { namespace, name: 'monday' },
    spec: { volumeSnapshotClassName: 'offsite', source: { persistentVolumeClaimName: claim } },
  });
  await until(
    'the snapshot is ready',
    async () => (await read('volumesnapshots', `${namespace}/monday`)).status?.readyToUse || undefined,
    RECOVERY_MS,
  );
}

/** Resolves to the orders that the database has now, once a scheduled snapshot has them too. */
async function scheduledSnapshot(): Promise<number[]> {
  const orders = (await sql('SELECT id FROM orders')).split('\n').map(Number);
  const since = Date.now();
  const annotations = { 'troupe.dev/snapshot-schedule': '* * * * *', 'troupe.dev/snapshot-keep': '5' };
  const pairs = Object.entries(annotations).map((pair) => pair.join('='));
  expect(await lab.troupe('annotate', 'pvc', ...CLAIM.split(' '), '--overwrite', ...pairs)).toMatchObject({
    code: 0,
  });
  const isNew = ({ status }: any) => status?.readyToUse && Date.parse(status.creationTime) > since;
  await until(
    'a scheduled snapshot is ready',
    async () => (await lab.client.list('volumesnapshots', { namespace: 'shop' })).items.find(isNew),
    SCHEDULED_MS,
  );
  return orders;
}

/** The current second, which has passed when this resolves. */
async function pastSecond(): Promise<string> {
  const time = timestamp(Date.now());
  await sleep(1_000);
  return time;
}

/** Runs `troupe` in a terminal on the database's machine, and answers its question with yes. */
async function inTerminal(line: string): Promise<string> {
  const script = `echo y | script -qec '${process.execPath} ${MAIN} ${line}' /dev/null`;
  const { name, directory } = lab.plan;
  const { code, stdout, stderr } = await runTroupe([
    'lab',
    'exec',
    '--name',
    name,
    '--directory',
    directory,
    lost,
    '--',
    'sh',
    '-c',
    script,
  ]);
  if (code !== 0) throw new Error(`troupe ${line}: ${code}\n${stdout}${stderr}`);
  return stdout;
}

beforeAll(async () => {
  home = mkdtempSync('/tmp/troupe-week-');
  lab = await startLab('--members', '3');
  await pushTraefik(lab.plan);
  s3 = await startS3(join(home, 's3'), uplinkAddress(lab.plan));
  mkdirSync(join(home, 'empty-starts'));
  chmodSync(join(home, 'empty-starts'), 0o777);
});

afterAll(async () => {
  isRunning = false;
  await traffic;
  await s3?.[Symbol.asyncDispose]();
  using _records = natsPods;
  expect(await lab?.remove().finally(() => rmSync(home, { recursive: true }))).toEqual([]);
});

step('the shop takes orders through Traefik', async () => {
  await restic(s3.repository('volumes'), ['init'], S3_KEYS);
  await s3.onBackups('init');
  const secrets = Object.entries({ ...PASSWORD, ...S3_KEYS }).map(
    (pair) => `--from-literal ${pair.join('=')}`,
  );
  const manifest = readFileSync('specs/support/bad-week.yaml', 'utf8')
    .replaceAll('$BIN', postgresPrograms())
    .replaceAll('$REPOSITORY', s3.repository('volumes'))
    .replaceAll('$STARTS', join(home, 'empty-starts'));
  writeFileSync(join(home, 'shop.yaml'), manifest);
  await troupe(`create secret generic restic -n kube-system ${secrets.join(' ')}`);
  await troupe(`create configmap load-balancer -n kube-system --from-literal pool=${siteAddress()}/32`);
  await troupe('apply -f examples/ingress/traefik.yaml');
  await install();
  lost = await until(
    'a node has the address',
    async () => (await read('services', 'traefik/traefik')).status.loadBalancer.announcedBy,
  );
  survivor = MEMBERS.find((name) => name !== lost)!;
  await troupe(`label node ${lost} database=allowed`);
  await troupe('rollout status daemonset/traefik -n traefik --timeout 3m');
  const other = MEMBERS.findLast((name) => name !== lost)!;
  for (const object of natsPods.pair(survivor, other)) await lab.client.apply(JSON.stringify(object));
  await natsPods.untilCalm();
  traffic = Promise.all([browse(), order()]);
  await untilOrdersSucceed();
  pages.length = 0;
  failedOrders.length = 0;
});

step('a snapshot fails no request', async () => {
  beforeSnapshot = [...acknowledged];
  await takeSnapshot('shop', 'data-db-0');
  await untilOrdersSucceed();
  expect([await failedPages(), failedOrders]).toEqual([[], []]);
});

step('the machine with the database and the address loses power, and `why` names the remedy', async () => {
  const [lostAt, since] = [performance.now(), Date.now()];
  await killMachine(lab.plan, lab.plan.machines[MEMBERS.indexOf(lost)]!, { clock: systemClock() });
  const isUnreachable = async () => {
    const node = await read('nodes', lost).catch(() => undefined);
    return node?.status.conditions.find(({ type, status }: any) => type === 'Ready' && status === 'Unknown');
  };
  await until('the node is unreachable', isUnreachable, RECOVERY_MS);
  failures.loss = await failedPages(lostAt);
  beforeRestore = acknowledged.length;
  natsLosses.loss = await natsPods.lossesSince(since);
  expect((await lab.troupe('why', 'pod/db-0', '-n', 'shop')).stdout).toContain('troupe volume restore');
});

step('an empty machine replaces it', async () => {
  await lab.onMember(survivor, `member remove ${lost} --yes`);
  await lab.lab('start', lost);
  await lab.onMember(lost, 'down --volumes --yes');
  writeFileSync(
    join(home, 'token'),
    /TROUPE_TOKEN=(\S+)/.exec(await lab.onMember(survivor, 'member invite'))![1]!,
    { mode: 0o600 },
  );
  await lab.onMember(lost, `${UP} --join --token-file ${home}/token ${databaseFlags()}`);
  await untilHealthy();
});

step('one command brings the database back', async () => {
  expect(await troupe('volume restore --yes')).toContain('shop/data-db-0 is being restored from monday');
  await untilOrdersSucceed();
  await troupe('rollout status daemonset/traefik -n traefik --timeout 3m');
  failures.repair = await failedPages();
});

// This is the procedure with one build. lab-members.spec.ts changes the release.
step('a rolling upgrade restarts no container', async () => {
  const containers = async () =>
    (await lab.client.list('pods')).items.map(({ status }: any) => status.containerStatuses[0].containerID);
  const [before, since] = [await containers(), Date.now()];
  failedOrders.length = 0;
  for (const member of MEMBERS) {
    const stoppedAt = performance.now();
    await lab.onMember(member, 'stop --keep-containers');
    await lab.onMember(member, UP);
    // After 40 s without a heartbeat, the database leaves its Service.
    console.log(`The restart of ${member} took ${Math.round(performance.now() - stoppedAt)} ms.`);
    await untilHealthy();
  }
  await untilOrdersSucceed();
  failures.upgrade = await failedPages();
  expect([await containers(), new Set(before).size]).toEqual([before, 9]);
  natsLosses.upgrade = await natsPods.lossesSince(since);
  await troupe('delete deployments caller service');
});

step('every order from before the snapshot and from after the restore is there', async () => {
  const expected = [...beforeSnapshot, ...acknowledged.slice(beforeRestore)];
  expect([await missingOrders(expected), emptyStarts()]).toEqual([[], 1]);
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

test('the pods that use NATS lost no request in the power cut, and had replies within 8 s in the upgrade', () => {
  const { loss, upgrade } = natsLosses as { loss: Losses; upgrade: Losses };
  console.log(
    `The upgrade lost ${upgrade.lost.length} of ${upgrade.sent} NATS requests. The longest wait was ${upgrade.waitMs} ms.`,
  );
  expect(loss.lost).toEqual([]);
  expect(Math.max(loss.waitMs, upgrade.waitMs)).toBeLessThan(NATS_FAILOVER_MS);
});

step('recovery: a bad migration is rolled back, although the command is killed', async () => {
  const orders = await scheduledSnapshot();
  const restore = `volume restore ${CLAIM} --at ${await pastSecond()} --yes`;
  expect(await sql('DELETE FROM orders WHERE mod(id, 2) = 0')).toMatch(/^DELETE [1-9]/);
  await scheduledSnapshot();
  const { uid } = (await read('pods', 'shop/db-0')).metadata;
  let kill!: (signal: NodeJS.Signals) => void;
  const context = ['--context-file', labPaths(lab.plan.directory).context];
  const first = runTroupe([...context, ...restore.split(' ')], (send) => (kill = send));
  const isDeleted = async () => {
    const { metadata } = (await read('pods', 'shop/db-0').catch(() => undefined)) ?? {};
    return metadata?.uid !== uid || metadata.deletionTimestamp;
  };
  await until('the command deletes the pod', isDeleted, RECOVERY_MS).finally(() => kill('SIGKILL'));
  expect(await first).toMatchObject({ code: 128 });
  await troupe(restore);
  const since = acknowledged.length;
  await untilOrdersSucceed();
  expect([await missingOrders([...orders, ...acknowledged.slice(since)]), emptyStarts()]).toEqual([[], 1]);
  const { annotations } = (await read('persistentvolumeclaims', 'shop/data-db-0')).metadata;
  expect(annotations['troupe.dev/snapshot-schedule']).toBe('* * * * *');
});

step('recovery: the namespace is deleted and installed again', async () => {
  const orders = await scheduledSnapshot();
  const time = await pastSecond();
  await troupe('delete namespace shop --timeout 3m');
  await install();
  await untilOrdersSucceed();
  await scheduledSnapshot();
  expect([await missingOrders(orders), emptyStarts()]).toEqual([orders, 2]);
  await troupe(`volume restore ${CLAIM} --at ${time} --yes`);
  const since = acknowledged.length;
  await untilOrdersSucceed();
  expect([await missingOrders([...orders, ...acknowledged.slice(since)]), emptyStarts()]).toEqual([[], 2]);
});

step('recovery: a chart comes back with its generated password, while the shop takes orders', async () => {
  const runs = join(home, 'billing-runs');
  mkdirSync(runs);
  chmodSync(runs, 0o777);
  const env = { HOME: home, KUBECONFIG: join(home, 'helm.yaml') };
  const kubeconfig = await lab.onMember(survivor, 'kubeconfig create helm --clusterrole cluster-admin -A');
  writeFileSync(env.KUBECONFIG, kubeconfig, { mode: 0o600 });
  const release = 'billing specs/support/billing-chart -n billing --create-namespace --wait --wait-for-jobs';
  const values = `--set programs=${postgresPrograms()},runs=${runs}`;
  const helm = (verb: string) =>
    promisify(execFile)(HELM, `${verb} ${release} ${values}`.split(' '), { env });
  const psql = 'exec db-0 -n billing -- psql -h 127.0.0.1 -U billing -d postgres -Atc'.split(' ');
  const query = (statement: string) =>
    until(
      statement,
      async () => (await lab.troupe(...psql, statement)).stdout.trim() || undefined,
      RECOVERY_MS,
    );
  writeFileSync(join(home, 'key'), randomBytes(32).toString('base64'), { mode: 0o600 });
  const source = `--repository-config ${s3.writeConfig(join(home, 'backup.env'))} --encryption-key-file ${home}/key`;

  await helm('install');
  await lab.onMember(survivor, `backup ${home}/nightly ${source}`);
  expect(await query('CREATE TABLE invoices AS SELECT generate_series(1, 1000)')).toBe('SELECT 1000');
  await takeSnapshot('billing', 'data');
  await troupe('create secret generic later -n shop --from-literal key=only-copy');
  await troupe('delete namespace billing --timeout 3m');
  const since = acknowledged.length;
  failedOrders.length = 0;

  expect(await lab.onMember(survivor, `restore latest -n billing ${source}`)).toContain('secret/db created');
  expect((await helm('upgrade')).stdout).toContain('REVISION: 2');
  expect(await query('SELECT count(*) FROM invoices')).toBe('1000');
  expect(readdirSync(runs).map((name) => name.split('-')[0])).toEqual(['initdb', 'seed']);
  await untilOrdersSucceed();
  expect([await missingOrders(acknowledged.slice(since)), failedOrders]).toEqual([[], []]);
  expect((await read('secrets', 'shop/later')).data).toEqual({ key: btoa('only-copy') });
  await troupe('delete namespace billing --timeout 3m');
});

step('recovery: every machine is erased, and one file of credentials brings the shop back', async () => {
  const { plan } = lab;
  const directoryOf = labPaths(plan.directory).machine;
  const config = s3.writeConfig(join(home, 'backup.env'));
  const upWithBackups = `${UP} --backup-interval 6h --backup-keys --backup-repository-config ${config}`;
  await lab.onMember(survivor, 'stop --keep-containers');
  await lab.onMember(survivor, upWithBackups);
  const log = join(directoryOf(survivor), 'up.log');
  await until(
    'a backup is uploaded',
    () => readFileSync(log, 'utf8').includes(' uploaded ') || undefined,
    SCHEDULED_MS,
  );
  const orders = await scheduledSnapshot();
  const starts = emptyStarts();
  await Promise.all(plan.machines.map((machine) => killMachine(plan, machine, { clock: systemClock() })));
  for (const member of MEMBERS) {
    await lab.lab('start', member);
    await lab.onMember(member, 'down --volumes --yes');
    rmSync(join(directoryOf(member), 'backups'), { recursive: true, force: true });
    // The lab has mounted a part of the machine's disk on node/agent, so that folder stays.
    const left = ['nats', 'node', 'node/agent'].map((folder) => namesIn(join(directoryOf(member), folder)));
    expect(left).toEqual([[], ['agent'], []]);
  }
  const since = acknowledged.length;

  // The machine has the name of the database's node, so only the missing data keeps the pod from starting.
  const target = `--cluster ${plan.cluster} --directory ${directoryOf(lost)}`;
  const restored = (line: string) => inTerminal(`${line} --context-file ${directoryOf(lost)}/context.json`);
  expect(await inTerminal(`restore latest --repository-config ${config} ${target}`)).toContain(
    'removed the Nodes',
  );
  await lab.onMember(lost, `${upWithBackups} ${databaseFlags()}`);
  expect(await restored('volume restore --yes')).toContain('shop/data-db-0 is being restored');
  await untilOrdersSucceed(restored);
  expect([await missingOrders([...orders, ...acknowledged.slice(since)]), emptyStarts()]).toEqual([
    [],
    starts,
  ]);
});
