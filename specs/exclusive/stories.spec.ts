// The stories of many machines, on the lab's: three nodes, three hosts and three nats-servers are killed, paused, cut off
// and misled, one story after another, while users make pods and delete them. After each all settles: no pod without its
// container, no container without its pod, no address used twice, and nothing that was acknowledged is lost.
// nats-servers are struck from 2.11 on, which `npm test` brings: what older ones have acknowledged can be lost.
// `STORIES=all npx jest specs/exclusive/stories` strikes each machine and each process in each way: half an hour.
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
/** So that a node that is away is soon known to be, and each has room for all. */
const NODES = ['--node-monitor-grace-period', '5s', '--cpu', '8', '--memory', '8Gi'];
const RESIDENTS = 6;
const USERS = 2;
const isWhole = process.env.STORIES === 'all';
/** Requests that are acknowledged while a story lasts: so many that some are about actors of every host. */
const MEANWHILE = 100;
/** Attempts without an answer that show that nothing is answered any more. */
const UNANSWERED = 4;
/** So that nothing hangs for ever: longer than any story, and than servers take to find together. */
const HANG_MS = 120_000;

const version = execFileSync(newerServer.NATS_SERVER, ['--version'], { encoding: 'utf8' }).split(' ').at(-1)!;
const servers = compareVersions(version, '2.11.0') >= 0;

let lab: SpecLab;
let client: Client;
let agreement: Agreement;
let churn: Churn;
let unanswered = 0;
/** The story after which not all settled: what comes next would begin with two misfortunes. */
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
  '$name, and all settles',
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
  'more than a hundred pods have come and gone; each that is left answers every node by its address',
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
