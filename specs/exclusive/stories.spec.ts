// Multi-machine fault scenarios in the lab. Three nodes, three hosts and three nats-servers are killed, paused,
// partitioned and given wrong clocks, one scenario at a time, while clients create and delete pods. The cluster must
// converge after each scenario: pods and containers match, no address is allocated twice, and no acknowledged write is
// lost.
// Faults are injected into nats-server only from 2.11 on, which `npm test` installs. Older versions can lose
// acknowledged writes. `STORIES=all npx jest specs/alone/fault-scenarios` applies every fault to every machine and
// process, and takes half an hour.
import { execFileSync } from 'node:child_process';
import { type Client, clientOf } from '../../messaging/client/index.ts';
import { compareVersions } from '../../messaging/nats/index.ts';
import { systemRandom } from '../../messaging/system/index.ts';
import { clock } from '../conformance/worlds.ts';
import { Agreement } from '../support/agreement.ts';
import { Churn } from '../support/churn.ts';
import { type SpecLab, startLab } from '../support/lab.ts';
import { newerServer } from '../support/newer-server.ts';
import { healAll, storiesOf } from '../support/stories.ts';

const RACKS = ['--nodes', '3', '--hosts', '3', '--nats', '3'];
/** A short grace period detects a lost node quickly. Each node has capacity for all pods. */
const NODES = ['--node-monitor-grace-period', '5s', '--cpu', '8', '--memory', '8Gi'];
const RESIDENTS = 6;
const USERS = 2;
const isWhole = process.env.STORIES === 'all';
/** Requests to acknowledge during each scenario: enough to reach actors on every host. */
const MEANWHILE = 100;
/** Unanswered attempts after which the cluster counts as unavailable. */
const UNANSWERED = 4;
/**
 * Timeout that only guards against hangs. It is longer than any scenario, and than the servers need to form a cluster.
 */
const HANG_MS = 120_000;

const version = execFileSync(newerServer.NATS_SERVER, ['--version'], { encoding: 'utf8' }).split(' ').at(-1)!;
const servers = compareVersions(version, '2.11.0') >= 0;

let lab: SpecLab;
let client: Client;
let agreement: Agreement;
let churn: Churn;
let unanswered = 0;
/**
 * The scenario after which the cluster did not converge. Later scenarios fail at once, since they would start from a
 * broken cluster.
 */
let unsettled: string | undefined;

beforeAll(async () => {
  lab = await startLab(...RACKS, ...NODES);
  client = clientOf({
    bus: lab.nats.bus,
    clock,
    random: systemRandom(),
    cluster: lab.name,
    requestTimeoutMs: HANG_MS,
    onRepeat: () => {
      unanswered += 1;
    },
  });
  agreement = new Agreement(lab);
  churn = new Churn(client, { users: USERS, hangMs: HANG_MS });
  await Promise.all(Array.from({ length: RESIDENTS }, (_, index) => churn.make(`resident-${index + 1}`)));
  await agreement.untilSettled(churn.living, HANG_MS);
}, 3 * HANG_MS);

afterAll(async () => {
  agreement?.close();
  await client?.close();
  expect(await lab?.remove()).toEqual([]);
}, HANG_MS);

test.each(storiesOf({ servers, isWhole }))(
  "$name: the cluster converges",
  async ({ name, strike, stopsAll }) => {
    if (unsettled !== undefined) throw new Error(`not tried, since not all settled after "${unsettled}"`);
    unsettled = name;
    churn.begin();
    try {
      await strike(lab.plan);
      if (stopsAll) await untilUnanswered();
      else await churn.more(MEANWHILE);
    } finally {
      await healAll(lab.plan);
      await churn.rest();
    }
    await agreement.untilSettled(churn.living, HANG_MS);
    unsettled = undefined;
  },
  4 * HANG_MS,
);

test(
  "after more than a hundred pods were created and deleted, every node reaches each remaining pod by its IP",
  async () => {
    await agreement.untilReached(churn.living, HANG_MS);
    expect(churn.acknowledged).toBeGreaterThan(800);
  },
  2 * HANG_MS,
);

async function untilUnanswered(): Promise<void> {
  const wanted = unanswered + UNANSWERED;
  for (const until = clock.monotonic() + HANG_MS; unanswered < wanted; await clock.sleep(20)) {
    if (clock.monotonic() > until) throw new Error('requests are still answered');
  }
}
