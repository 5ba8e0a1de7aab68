// `npm run test:outcomes -- [FAULT…]` runs the history workload on a temporary lab, over HTTPS and the library, and
// checks one history for each fault. It needs root.
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse } from 'yaml';
import { type ApiClient, libraryClient } from '../../../lab/history/api-client.ts';
import { checkHistory, summarize } from '../../../lab/history/check.ts';
import { hasSucceeded, isRefused } from '../../../lab/history/history.ts';
import { Workload } from '../../../lab/history/workload.ts';
import { labPaths } from '../../../lab/machines/plan.ts';
import { decode } from '../../../messaging/envelope.ts';
import { bucketsOf } from '../../../messaging/subjects.ts';
import { systemClock, systemRandom } from '../../../messaging/system/index.ts';
import { compactStore } from '../ageing.ts';
import { type SpecLab, startLab } from '../lab.ts';
import { troupe, until } from '../real-cluster.ts';
import { CounterService } from './counter-service.ts';
import { httpsClient } from './https-client.ts';
import { FAULTS, type FaultContext } from './lab-faults.ts';

const HOLD_MS = 12_000;
const LEADER_MS = 120_000;
const HOSTS = ['h1', 'h2'];
const SERVERS = ['s1', 's2', 's3'];
const clock = systemClock();

async function httpsClientsOf({ plan }: SpecLab): Promise<ApiClient[]> {
  const { clusters, users } = parse((await troupe(['kubeconfig', '--directory', plan.directory])).stdout);
  const fields = { ...clusters[0].cluster, ...users[0].user };
  const pem = (field: string) => Buffer.from(fields[`${field}-data`], 'base64');
  const tls = { ca: pem('certificate-authority'), cert: pem('client-certificate'), key: pem('client-key') };
  return plan.machines
    .filter(({ name }) => HOSTS.includes(name))
    .map(({ name, address }) => httpsClient(name, `https://${address}:6443`, tls));
}

function leaderOf({ nats, plan }: SpecLab): Promise<string> {
  const subject = `$JS.API.STREAM.INFO.KV_${bucketsOf(plan.cluster).objects}`;
  const findLeader = async () => {
    const reply = await nats.bus
      .request(subject, new Uint8Array(0), { timeoutMs: 1_000 })
      .catch(() => undefined);
    const info = reply && (decode(reply.data) as { cluster?: { leader?: string } });
    return SERVERS.find((server) => info?.cluster?.leader?.endsWith(server));
  };
  return until('the bucket of objects has a leader', findLeader, LEADER_MS);
}

/** Resolves to whether the history passed. A history that failed is saved. */
async function runFault(
  lab: SpecLab,
  clients: ApiClient[],
  fault: string,
  round: number,
  services: CounterService[],
) {
  const namespace = `outcomes-${round}`;
  await lab.client.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } });
  const workload = new Workload({
    clients,
    namespace,
    clock,
    random: systemRandom(),
    callers: 200,
    intervalMs: 1_500,
  });
  const leader = await leaderOf(lab);
  const stage: FaultContext = {
    leader,
    followers: SERVERS.filter((server) => server !== leader),
    host: HOSTS[round % 2]!,
    otherHost: HOSTS[1 - (round % 2)]!,
    services,
    lab: lab.lab,
    hold: (factor) => clock.sleep(factor * HOLD_MS),
  };
  await workload.start(() => compactStore({ ...lab.nats, clock }, lab.plan.cluster));
  await stage.hold(0.3);
  await FAULTS[fault]!(stage);
  await stage.hold(1);
  await lab.lab('heal');
  await stage.hold(0.5);
  const history = await workload.finish();
  const findings = checkHistory(history);
  const { operations, watches } = history;
  const [succeeded, refused] = [hasSucceeded, isRefused].map((holds) => operations.filter(holds).length);
  const counts = `${succeeded} succeeded, ${refused} refused, ${operations.length - succeeded! - refused!} unknown`;
  const events = watches.reduce((sum, watch) => sum + watch.events.length, 0);
  console.log(`${findings.length > 0 ? 'FAIL' : 'ok  '} ${fault}: ${counts}, ${events} watch events`);
  if (findings.length === 0) return true;
  const file = join(mkdtempSync(join(tmpdir(), 'troupe-outcomes-')), `${fault}.json`);
  writeFileSync(file, JSON.stringify({ findings, operations, watches }));
  for (const line of [...summarize(findings), `history: ${file}`]) console.log(`       ${line}`);
  return false;
}

async function main(faults: string[]): Promise<number> {
  if (!faults.every((fault) => Object.hasOwn(FAULTS, fault))) {
    console.error(`usage: npm run test:outcomes -- [FAULT…]\nfaults: ${Object.keys(FAULTS).join(' ')}`);
    return 2;
  }
  let isInterrupted = false;
  for (const signal of ['SIGINT', 'SIGTERM']) {
    process.once(signal, () => {
      isInterrupted = true;
      console.log('stopping after this fault');
    });
  }
  const lab = await startLab('--nats', '3', '--hosts', '2', '--nodes', '1');
  const services = [1, 2].map(
    (n) => new CounterService(`counters-${n}`, labPaths(lab.plan.directory).context),
  );
  try {
    for (const service of services) await service.start();
    const clients = [libraryClient('library', lab.client, systemRandom()), ...(await httpsClientsOf(lab))];
    let passed = 0;
    for (const [round, fault] of faults.entries()) {
      if (!isInterrupted && (await runFault(lab, clients, fault, round, services))) passed += 1;
    }
    console.log(`${passed} of ${faults.length} faults passed`);
    return passed === faults.length ? 0 : 1;
  } finally {
    for (const service of services) await service.kill();
    for (const leftover of await lab.remove()) console.log(`left behind: ${leftover}`);
  }
}

void main(process.argv.length > 2 ? process.argv.slice(2) : Object.keys(FAULTS)).then((code) =>
  process.exit(code),
);
