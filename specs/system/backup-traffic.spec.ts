// Backups that are taken while actors consume streams and publish to others, on a real nats-server of each version.
// Each item passes from IN through a Relay to OUT, and from there to a Sink.
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { assign, createMachine } from 'xstate';
import { startNatsServer } from '../../daemon/nats-server/index.ts';
import { BackupAccounts } from '../../daemon/store/backup-accounts.ts';
import { type Backup, readBackup } from '../../daemon/store/backup-file.ts';
import { pauseActors, queuesOfActors } from '../../daemon/store/backup-queues.ts';
import { withConnection } from '../../daemon/store/maintenance.ts';
import { restoreStore } from '../../daemon/store/private-store.ts';
import { restoreMissingStreams } from '../../daemon/store/restore-streams.ts';
import { loadSnapshot } from '../../daemon/store/snapshot.ts';
import { takeBackup } from '../../daemon/store/take-backup.ts';
import { defineKind, publish, serve } from '../../library/actors/index.ts';
import { supports } from '../../messaging/nats/features.ts';
import { installedVersion } from '../../messaging/nats-server/binary.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { type AccountClient, accountClient } from '../support/application-client.ts';
import { eventually } from '../support/members/bare-members.ts';
import { newerServer } from '../support/newer-server.ts';

jest.setTimeout(180_000);
const cluster = 'dev';
const clock = systemClock();
const root = mkdtempSync('/tmp/troupe-traffic-');
afterAll(() => rmSync(root, { recursive: true }));
const newPath = () => join(root, randomBytes(6).toString('hex'));
const warnings: string[] = [];
// The number of later messages depends on the timing, and restore-publications.spec.ts checks its report. The timing
// also decides if a consumer is ahead of the messages in a snapshot of nats-server before 2.15.
const BY_TIMING = /is restored without|"troupe_dev_\w+" .* to keep its position$/;
const warn = (text: string) => void (BY_TIMING.test(text) || warnings.push(text));
const transfer = { clock, warn };
beforeEach(() => void warnings.splice(0));
const WINDOW_MS = 2_000;

/** The ways to publish, by the remainder of the item. */
const publication = (item: number, hasOwnIds: boolean) => ({
  subject: 'OUT.x',
  data: { type: 'add', item },
  ...(item % 5 !== 0 && { stream: 'OUT' }),
  ...(item % 3 === 0 && hasOwnIds && { headers: { 'Nats-Msg-Id': `item-${item}` } }),
});
const relay = publish(({ event }: any) => publication(event.item, event.hasOwnIds));
const remember = assign({ items: ({ context, event }: any) => [...context.items, event.item] });
const context = { items: [] };
const from = (subject: string) => [
  { stream: subject.split('.')[0]!, subject, actor: ({ tokens }: any) => tokens.at(-1) },
];
const Relay = defineKind({
  kind: 'Relay',
  machine: createMachine({ context, on: { add: { actions: [remember, relay] } } } as any),
  subscribes: from('IN.relay.*'),
});
/** Is deleted as soon as it has relayed its only item. */
const Once = defineKind({
  kind: 'Once',
  machine: createMachine({
    initial: 'new',
    states: { new: { on: { add: { target: 'done', actions: relay } } }, done: { type: 'final' } },
  } as any),
  subscribes: from('IN.once.*'),
  expireAfter: { final: 1 },
});
const Sink = defineKind({
  kind: 'Sink',
  machine: createMachine({ context, on: { add: { actions: remember } } } as any),
  subscribes: from('OUT.*'),
});

interface Shape {
  readonly input?: object;
  readonly output?: object;
  /** The subject of an item's input. Default: one of three relays. */
  readonly subjectOf?: (item: number) => string;
  readonly hasOwnIds?: boolean;
  readonly hasSink?: boolean;
}

async function itemsIn({ streams }: AccountClient, stream: string): Promise<number[]> {
  const { first_seq, last_seq } = (await streams.info(stream)).state;
  const items: number[] = [];
  for (let seq = Math.max(1, first_seq); seq <= last_seq; seq += 1) {
    const message = await streams.getMessage(stream, { seq });
    if (message) items.push(message.json<{ item: number }>().item);
  }
  return items;
}

const sorted = (items: number[]) => items.toSorted((a, b) => a - b);

describe.each([
  ['installed', process.env],
  ['newer', newerServer],
])('on the %s server', (_, environment) => {
  const canPause = async () => supports((await installedVersion(environment))!, 'consumerPause');
  async function start(directory = newPath()) {
    const store = { directory, cluster, clock, environment };
    const server = await startNatsServer({ ...store, cluster: undefined, trust: { cluster, members: [] } });
    const client = await accountClient(directory, [server.url], 'Cluster');
    const logger = { debug() {}, info() {}, warn() {}, error() {} };
    const run = ({ hasSink = true }: Shape) =>
      serve({
        nats: { servers: server.url, ...server.credentials },
        kinds: [Relay, Once, ...(hasSink ? [Sink] : [])],
        logger,
      });
    const stop = () => client[Symbol.asyncDispose]().finally(() => server.stop());
    return { store, server, client, run, [Symbol.asyncDispose]: stop };
  }

  /** Sends items without a pause, and takes a backup meanwhile. */
  async function backUp(shape: Shape): Promise<Backup> {
    const { subjectOf = (item) => `IN.relay.r${item % 3}`, hasOwnIds = false } = shape;
    await using site = await start();
    await site.client.create('IN', '', shape.input);
    await site.client.create('OUT', '', { duplicate_window: WINDOW_MS * 1e6, ...shape.output });
    await using app = await site.run(shape);
    let sent = 0;
    let isOver = false;
    const traffic = (async () => {
      for (; !isOver; await clock.sleep(8)) {
        sent += 1;
        await app.streams.publish(subjectOf(sent), { type: 'add', item: sent, hasOwnIds });
      }
    })();
    await eventually('items arrive', async () => (await site.client.streams.info('OUT')).state.last_seq > 20);
    const file = newPath();
    await takeBackup(file, { cluster, servers: site.server, withStreams: true, ...transfer }).finally(() => {
      isOver = true;
    });
    await traffic;
    return await readBackup(file);
  }

  async function restore(backup: Backup) {
    const directory = newPath();
    await clock.sleep(WINDOW_MS);
    await restoreStore({ directory, cluster, clock, environment }, backup, transfer);
    return start(directory);
  }

  /** Resolves to the items of each actor, once none has anything left to do. */
  async function finish(site: Awaited<ReturnType<typeof start>>, shape: Shape) {
    await using app = await site.run(shape);
    const itemsOf = async (kind: any) =>
      (await app.resource(kind).list()).items.map((one: any) => one.status.context.items as number[]);
    let last = -1;
    await eventually('the streams are still', async () => {
      const before = last;
      await app.streams.drained({ withinMs: 60_000 });
      await clock.sleep(500);
      last = (await site.client.streams.info('OUT')).state.last_seq;
      return last === before;
    });
    return {
      relays: await itemsOf(Relay),
      sunk: shape.hasSink === false ? [] : sorted((await itemsOf(Sink)).flat()),
    };
  }

  const anyActor = (item: number) =>
    [`IN.relay.r${item % 3}`, `IN.relay.new${item}`, `IN.once.o${item}`, 'IN.relay.r0'][item % 4]!;

  test('each item is published and applied once, by old, new and deleted actors, with any ID', async () => {
    const shape = { subjectOf: anyActor, hasOwnIds: true, output: { deny_delete: true } };
    await using site = await restore(await backUp(shape));
    const { sunk } = await finish(site, shape);
    const items = await itemsIn(site.client, 'IN');
    expect(sorted(await itemsIn(site.client, 'OUT'))).toEqual(items);
    expect(sunk).toEqual(items);
    expect((await site.client.streams.info('OUT')).config.deny_delete).toBe(true);
    expect(warnings).toEqual([]);
  });

  test('an ID of your own is accepted again by a server that keeps running, within the duplicate window', async () => {
    const shape = { hasOwnIds: true, output: { duplicate_window: 600e9 } };
    const saved = await backUp(shape);
    await using site = await start();
    await using accounts = new BackupAccounts(site.store, site.server);
    const backup = await restoreMissingStreams(accounts, saved, transfer);
    await withConnection(site.store, site.server, (access) => loadSnapshot(access, backup));
    const { sunk } = await finish(site, shape);
    expect(sunk).toEqual(await itemsIn(site.client, 'IN'));
    expect((await site.client.streams.info('OUT')).config.duplicate_window).toBe(600e9);
  });

  test('no actor misses an item of a work queue, and another queue gets each of them once', async () => {
    const shape = { input: { retention: 'workqueue' }, output: { retention: 'workqueue' }, hasSink: false };
    await using site = await restore(await backUp(shape));
    // Its sequence was used before the restore, if the actors are ahead of the queue.
    await site.client.js.publish('IN.relay.last', JSON.stringify({ type: 'add', item: 1e6 }));
    const { relays } = await finish(site, shape);
    expect(relays).toContainEqual([1e6]);
    for (const items of relays) expect(items).toEqual(items.map((_, index) => items[0]! + 3 * index));
    expect(sorted(await itemsIn(site.client, 'OUT'))).toEqual(sorted(relays.flat()));
    expect(warnings).toEqual([]);
  });

  test.each(['workqueue', 'interest'])(
    'a stream with %s retention between two actors loses nothing, or the backup warns',
    async (retention) => {
      const shape = { output: { retention } };
      const backup = await backUp(shape);
      if (!(await canPause()) && warnings.length > 0)
        return expect(warnings).toEqual([expect.stringMatching(/"OUT".*nats-server 2\.11/)]);
      await using site = await restore(backup);
      const { sunk } = await finish(site, shape);
      expect(sunk).toEqual(await itemsIn(site.client, 'IN'));
      expect(warnings).toEqual([]);
    },
  );

  test('a pause ends with the backup, and an acknowledgement during it is reported', async () => {
    await using site = await start();
    const { client } = site;
    await client.create('JOBS', 'ab', { retention: 'workqueue' }, { troupe_dev_jobs: {} });
    await using accounts = new BackupAccounts(site.store, site.server);
    const backup = { ...transfer, cluster, accounts };
    const queues = await queuesOfActors(backup, (await accounts.list()).streams);
    const message = await (await client.js.consumers.get('JOBS', 'troupe_dev_jobs')).next();
    const isPaused = async () => (await client.consumers.info('JOBS', 'troupe_dev_jobs')).paused === true;
    {
      await using pause = await pauseActors(backup, queues);
      expect([await isPaused(), await pause.breaches()]).toEqual([await canPause(), []]);
      await message!.ackAck();
      const reason = (await canPause()) ? 'did not pause in time' : 'nats-server 2.11';
      await eventually('the warning', async () => (await pause.breaches()).join().includes(reason));
    }
    expect(await isPaused()).toBe(false);
  });
});
