// Multi-machine fault scenarios in the lab. Three nodes, three hosts and three nats-servers are killed, paused,
// partitioned and given wrong clocks, one scenario at a time, while clients create and delete pods. The cluster must
// converge after each scenario: pods and containers match, no address is allocated twice, and no acknowledged write is
// lost.
// Faults are injected into nats-server only from 2.11 on, which `npm run test:system` installs. Older versions can lose
// acknowledged writes. `FAULT_SCENARIOS=all npx jest specs/exclusive/fault-scenarios` applies every fault to every machine and
// process, and takes half an hour.
import { execFileSync } from 'node:child_process';
import { type Client, clientOf } from '../../client/index.ts';
import { compareVersions } from '../../messaging/nats/index.ts';
import { systemRandom } from '../../messaging/system/index.ts';
import { clock } from '../conformance/worlds.ts';
import { Churn } from '../support/churn.ts';
import { ConvergenceCheck } from '../support/convergence-check.ts';
import { faultScenarios, healAll } from '../support/fault-scenarios.ts';
import { type SpecLab, startLab } from '../support/lab.ts';
import { newerServer } from '../support/newer-server.ts';

const MACHINE_FLAGS = ['--nodes', '3', '--hosts', '3', '--nats', '3'];
/** A short grace period detects a lost node quickly. Each node has capacity for all pods. */
const NODE_FLAGS = ['--node-monitor-grace-period', '5s', '--cpu', '8', '--memory', '8Gi'];
const LONG_LIVED_PODS = 6;
const USERS = 2;
const isExhaustive = process.env.FAULT_SCENARIOS === 'all';
/**
 * Requests to acknowledge during each scenario, two for each pod. The chance that none of 20 pods has its actor on a
 * given host is 1 in 3,000. Each pod costs about a second of CPU time.
 */
const REQUESTS_PER_SCENARIO = isExhaustive ? 100 : 40;
/** Twice the grace period, so that a lost node is detected and its host's leases expire during the fault. */
const MIN_FAULT_MS = 10_000;
/** Unanswered attempts after which the cluster counts as unavailable. */
const UNANSWERED_ATTEMPTS = 4;
/**
 * Timeout that only guards against hangs. It is longer than any scenario, and than the servers need to form a cluster.
 */
const HANG_MS = 120_000;

const version = execFileSync(newerServer.NATS_SERVER, ['--version'], { encoding: 'utf8' }).split(' ').at(-1)!;
const servers = compareVersions(version, '2.11.0') >= 0;

let lab: SpecLab;
let client: Client;
let convergence: ConvergenceCheck;
let churn: Churn;
let unanswered = 0;
/**
 * The scenario after which the cluster did not converge. Later scenarios fail at once, since they would start from a
 * broken cluster.
 */
let failedScenario: string | undefined;

beforeAll(async () => {
  lab = await startLab(...MACHINE_FLAGS, ...NODE_FLAGS);
  client = clientOf({
    bus: lab.nats.bus,
    clock,
    random: systemRandom(),
    cluster: lab.name,
    requestTimeoutMs: HANG_MS,
    onRetry: () => {
      unanswered += 1;
    },
  });
  convergence = new ConvergenceCheck(lab);
  churn = new Churn(client, { users: USERS, hangMs: HANG_MS });
  await Promise.all(
    Array.from({ length: LONG_LIVED_PODS }, (_, index) => churn.createPod(`resident-${index + 1}`)),
  );
  await convergence.untilSettled(churn.expectedPods, HANG_MS);
}, 3 * HANG_MS);

afterAll(async () => {
  convergence?.close();
  await client?.close();
  expect(await lab?.remove()).toEqual([]);
}, HANG_MS);

test.each(faultScenarios({ servers, isExhaustive }))(
  '$name: the cluster converges',
  async ({ name, inject, causesOutage }) => {
    if (failedScenario !== undefined)
      throw new Error(`not tried, since not all settled after "${failedScenario}"`);
    failedScenario = name;
    churn.start();
    try {
      await inject(lab.plan);
      if (causesOutage) await untilUnanswered();
      else await Promise.all([churn.awaitAcknowledged(REQUESTS_PER_SCENARIO), clock.sleep(MIN_FAULT_MS)]);
    } finally {
      await healAll(lab.plan);
      await churn.stop();
    }
    await convergence.untilSettled(churn.expectedPods, HANG_MS);
    failedScenario = undefined;
  },
  4 * HANG_MS,
);

test(
  'after more than a hundred pods were created and deleted, every node reaches each remaining pod by its IP',
  async () => {
    await convergence.untilReachable(churn.expectedPods, HANG_MS);
    expect(churn.acknowledged).toBeGreaterThan(8 * REQUESTS_PER_SCENARIO);
  },
  2 * HANG_MS,
);

async function untilUnanswered(): Promise<void> {
  const wanted = unanswered + UNANSWERED_ATTEMPTS;
  for (const until = clock.monotonic() + HANG_MS; unanswered < wanted; await clock.sleep(20)) {
    if (clock.monotonic() > until) throw new Error('requests are still answered');
  }
}
