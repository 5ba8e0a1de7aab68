// Every sort of data that users store has an entry in DATA, which writes some more and compares it with the model.
import { setTimeout as sleep } from 'node:timers/promises';
import type { JetStreamManager } from '@nats-io/jetstream';
import type { Random } from '../../../messaging/ports.ts';
import type { Service } from './child.ts';
import { FAILED_WORK, noFailedWork } from './failed-work.ts';
import { HANDLER_CALLS } from './handler-calls.ts';
import { type Clients, eventually, STORE } from './site.ts';

/** More than the 64 values that the store keeps for a key. */
const MANY_WRITES = 70;
/** nats-server confirms an acknowledgement at once, and writes the consumer's position up to 100 ms later. */
const POSITION_WRITTEN_MS = 1_000;
const ALARM_MS = 8_000;
const YEAR_MS = 365 * 86_400_000;
const LABEL = 'lifecycle';

export const emptyModel = () => ({
  /** What every restore takes back. */
  records: {
    configmaps: {} as Record<string, object>,
    secrets: {} as Record<string, object>,
    storage: {} as Record<string, object>,
    accounts: {} as Record<string, number>,
    replies: {} as Record<string, number>,
    ...noFailedWork(),
    erased: [] as string[],
    bulkOperations: [] as string[],
    outcomes: {} as Record<string, unknown>,
    calls: 0,
    answers: 0,
    lines: [] as string[],
    input: '',
    logged: [] as string[],
    saved: 0,
    rings: 0,
    reminders: [] as string[],
    distantTimer: undefined as unknown,
  },
  /** What a restore takes back if the backup has the streams. */
  streams: {
    /** The ConfigMaps whose creation is a stored fact. */
    facts: [] as string[],
    orders: [] as string[],
    acknowledged: 0,
    carts: {} as Record<string, string>,
  },
  usage: [] as number[],
  /** The outside world, which never goes back. */
  paymentKeys: [] as string[],
  projected: {} as Record<string, { total: number }>,
  isDeclared: false,
});
export type Model = ReturnType<typeof emptyModel>;

export interface Round extends Clients {
  /** Unique, also across restores. */
  readonly number: number;
  readonly model: Model;
  readonly random: Random;
  readonly service: Service;
  readonly members: number;
}

export interface Data {
  /** A service without a cluster cannot store it. */
  readonly needsCluster?: true;
  write(round: Round): Promise<void>;
  compare(round: Round): Promise<void>;
}

const sum = (numbers: number[]) => numbers.reduce((total, one) => total + one, 0);

async function totals({ troupe }: Round, plural: string, options = {}) {
  const { items } = await troupe.list(`${plural}.actors.troupe.dev`, options);
  return Object.fromEntries(items.map(({ metadata, status }: any) => [metadata.name, status.context.total]));
}

async function messagesOf({ streams }: JetStreamManager, stream: string, subject = '>') {
  const messages = [];
  for (let seq = 1; ; ) {
    const message = await eventually(() => streams.getMessage(stream, { seq, next_by_subj: subject } as any));
    if (!message) return messages;
    messages.push(message);
    seq = message.seq + 1;
  }
}

/** Creates an object, changes one, and deletes one that was written many times. */
function objects(kind: string, plural: 'configmaps' | 'secrets'): Data {
  const comparable = ({ metadata, data }: any) => ({ uid: metadata.uid, data });
  return {
    needsCluster: true,
    async write({ troupe, model, random, number }) {
      const stored = model.records[plural];
      const put = async (name: string) => {
        const metadata = { name, namespace: 'default', labels: { [LABEL]: 'yes' } };
        await troupe.apply({ apiVersion: 'v1', kind, metadata, data: { value: btoa(random.token(12)) } });
      };
      for (let count = 0; count < MANY_WRITES; count++) await put(`gone-${number}`);
      await troupe.delete(plural, `gone-${number}`);
      for (const name of [`kept-${number}`, 'changed']) {
        await put(name);
        stored[name] = comparable(await troupe.get(plural, name));
      }
    },
    async compare({ troupe, model }) {
      const { items } = await eventually(() => troupe.list(plural, { labelSelector: LABEL }));
      const found = Object.fromEntries(items.map((one) => [one.metadata.name, comparable(one)]));
      expect(found).toEqual(model.records[plural]);
    },
  };
}

async function distantTimer({ cluster }: Round) {
  const last_by_subj = '$KV.troupe_dev.alarms_actors_troupe_dev.default.distant';
  const record = await eventually(() => cluster.streams.getMessage(STORE, { last_by_subj }));
  return Object.values(record!.json<any>().actor.deadlines);
}

const DECLARED = [
  ['NatsStream', 'orders', { name: 'ORDERS', subjects: ['orders.>'] }],
  ['NatsConsumer', 'billing', { stream_name: 'ORDERS' }],
  ['NatsBucket', 'carts', {}],
] as const;

/** No other condition holds, such as one that reports lost data. */
async function expectOnlyReady({ troupe }: Round) {
  for (const [kind, name] of DECLARED) {
    const { conditions } = (await troupe.get(kind, name)).status as any;
    expect(conditions.filter(({ status }: any) => status === 'True')).toMatchObject([{ type: 'Ready' }]);
  }
}

function expectReplicated({ streams }: JetStreamManager, name: string, members: number) {
  return eventually(async () => {
    const followers = (await streams.info(name)).cluster?.replicas ?? [];
    expect(1 + followers.filter(({ current }) => current).length).toBe(Math.max(members, 1));
  });
}

/** The number of logs that have a page. */
async function storedLogs({ streams }: JetStreamManager): Promise<number> {
  const { subjects = {} } = (await streams.info(STORE, { subjects_filter: '$KV.troupe_dev.*._.*' })).state;
  const logs = new Set<string>();
  for (const last_by_subj of Object.keys(subjects)) {
    const [log] = /logpages-[0-9a-f]{24}/.exec(last_by_subj) ?? [];
    if (log && (await streams.getMessage(STORE, { last_by_subj }))?.data.length) logs.add(log);
  }
  return logs.size;
}

export const DATA: Record<string, Data> = {
  objects: objects('ConfigMap', 'configmaps'),
  Secrets: objects('Secret', 'secrets'),

  actors: {
    async write({ service, model, random, number }) {
      const { accounts } = model.records;
      for (let count = 0; count < MANY_WRITES; count++)
        await service.call('Account', `gone-${number}`, 'send', { type: 'add', amount: 1 });
      await service.call('Account', `gone-${number}`, 'send', { type: 'close' });
      await eventually(() =>
        expect(service.call('Account', `gone-${number}`, 'get')).rejects.toThrow('NOT_FOUND'),
      );
      for (const id of [`kept-${number}`, 'main']) {
        const amount = 1 + random.below(1_000);
        accounts[id] = (accounts[id] ?? 0) + amount;
        expect(await service.call('Account', id, 'ask', { type: 'add', amount })).toBe(accounts[id]);
      }
    },
    async compare(round) {
      expect(await eventually(() => totals(round, 'accounts'))).toEqual(round.model.records.accounts);
      const accounts = Object.entries(round.model.records.accounts);
      for (const total of new Set(accounts.map(([, one]) => one))) {
        const options = { fieldSelector: `status.context.total=${total}` };
        const expected = Object.fromEntries(accounts.filter(([, one]) => one === total));
        expect(await eventually(() => totals(round, 'accounts', options))).toEqual(expected);
      }
    },
  },

  'request IDs': {
    async write({ service, cluster, model: { records }, number }) {
      // The first round has enough of them to move the older ones out of the actor's record.
      for (let count = 0; count < (number === 1 ? 150 : 10); count++) {
        const requestId = `request-${number}-${count}`;
        await service.call('Account', 'main', 'ask', { type: 'add', amount: 1 }, { requestId });
        records.accounts.main! += 1;
        if (count % 10 === 0) records.replies[requestId] = records.accounts.main!;
      }
      const pages = await cluster.streams.info(STORE, { subjects_filter: '$KV.troupe_dev.requestids.>' });
      expect(pages.state.subjects).toBeDefined();
    },
    async compare({ service, model: { records } }) {
      const replies: Record<string, number> = {};
      for (const requestId of Object.keys(records.replies))
        replies[requestId] = await eventually(() =>
          service.call('Account', 'main', 'ask', { type: 'add', amount: 1 }, { requestId }),
        );
      expect(replies).toEqual(records.replies);
      // The last release, which writes the first round, stores no digest of the input.
      for (const requestId of Object.keys(replies).filter((one) => !one.startsWith('request-1-')))
        await eventually(async () => {
          const other = service.call('Account', 'main', 'ask', { type: 'add', amount: 2 }, { requestId });
          await expect(other).rejects.toThrow('this request ID was used with another input');
        });
    },
  },

  projections: {
    write(round) {
      return this.compare(round);
    },
    async compare({ service, model }) {
      const table = await service.call('Account', 'main', 'project', model.projected);
      if (!table) return;
      model.projected = table;
      const totals = Object.entries(model.projected).map(([id, { total }]) => [id, total]);
      expect(Object.fromEntries(totals)).toEqual(model.records.accounts);
    },
  },

  'logs and large states': {
    async write({ service, cluster, model: { records }, number }) {
      records.lines = Array.from({ length: 45 }, (_, at) => `${number}-${at}`.padEnd(200));
      if (!(await service.call('Diary', 'main', 'write', records.lines))) return;
      records.logged.push(...records.lines);
      const corrected = records.logged.splice(-20).map((line) => `corrected ${line}`);
      await service.call('Diary', 'main', 'correct', corrected);
      records.logged.push(...corrected);
      await service.call('Diary', 'deleted', 'write', records.lines);
      await service.call('Diary', 'deleted', 'delete');
      await eventually(async () => expect(await storedLogs(cluster)).toBe(1));
    },
    async compare({ service, cluster, model: { records } }) {
      expect(await eventually(() => service.call('Diary', 'main', 'lines'))).toEqual(records.lines);
      if (records.logged.length === 0) return;
      const entries = records.logged.map((value, at) => ({ position: at + 1, value })).slice(-100);
      expect(await eventually(() => service.call('Diary', 'main', 'readLog'))).toMatchObject({ entries });
      expect(await storedLogs(cluster)).toBe(1);
    },
  },

  'large inputs': {
    async write({ service, model: { records }, number }) {
      records.input = `input ${number}`;
      await service.call('Import', 'main', 'send', { type: 'start', text: records.input.padEnd(9_000) });
      await service.call('Import', 'main', 'send', { type: 'check' });
    },
    async compare({ service, model: { records } }) {
      const how = { until: 'running.ready', withinMs: 10_000 };
      const check = () => service.call('Import', 'main', 'ask', { type: 'check' }, how);
      if (records.input) expect(await eventually(check)).toBe(records.input);
    },
  },

  ...HANDLER_CALLS,

  outboxes: {
    // The receiver is paused, so the messages are in the outbox during the operation.
    async write({ service, model, random }) {
      await service.call('Vault', 'main', 'send', { type: 'add', amount: 0 });
      await service.call('Vault', 'main', 'pause');
      for (const amount of [1 + random.below(1_000), 1 + random.below(1_000)]) {
        await service.call('Account', 'main', 'send', { type: 'save', amount });
        model.records.saved += amount;
      }
    },
    async compare(round) {
      await eventually(() => round.service.call('Vault', 'main', 'resume'));
      await eventually(async () =>
        expect(await totals(round, 'vaults')).toEqual({ main: round.model.records.saved }),
      );
    },
  },

  'bulk operations': {
    // At one actor a second, it is still running when the next operation begins.
    async write({ service, troupe, model, number }) {
      const name = `bulk-${number}`;
      for (const id of ['a', 'b', 'c']) {
        await service.call('Payer', `${name}-${id}`, 'pay');
        await service.call('Payer', `${name}-${id}`, 'patch', { metadata: { labels: { bulk: name } } });
      }
      const spec = {
        kind: 'payers.actors.troupe.dev',
        verb: 'delete',
        labelSelector: `bulk=${name}`,
        rate: 1,
      };
      const type = { apiVersion: 'messaging.troupe.dev/v1', kind: 'BulkOperation' };
      await eventually(() => troupe.apply({ ...type, metadata: { name }, spec }));
      model.records.bulkOperations.push(name);
    },
    async compare({ troupe, model }) {
      const status = { phase: 'Succeeded', actors: 3, succeeded: 3 };
      for (const name of model.records.bulkOperations)
        await eventually(async () =>
          expect(await troupe.get('bulkoperations', name)).toMatchObject({ status }),
        );
    },
  },

  'erased actors': {
    async write({ service, model, number }) {
      const name = `erased-${number}`;
      await service.call('Diary', name, 'write', Array(40).fill(name));
      await eventually(() => service.call('Diary', name, 'erase'));
      model.records.erased.push(name);
    },
    async compare({ troupe, model }) {
      for (const name of model.records.erased)
        await eventually(() =>
          expect(troupe.history('diaries', name)).rejects.toMatchObject({ code: 'NOT_FOUND' }),
        );
    },
  },

  members: {
    // An operation can end the process of the last round's member, or restore an earlier one.
    write(round) {
      return this.compare(round);
    },
    async compare({ service, number }) {
      await eventually(async () => {
        await service.call('Lounge', 'main', 'follow', `user-${number}`);
        const { status }: any = await service.call('Lounge', 'main', 'get');
        expect(status.context.online).toEqual([`user-${number}`]);
      });
    },
  },

  ...FAILED_WORK,
  'stored facts': {
    needsCluster: true,
    async write({ model, number }) {
      model.streams.facts.push(`kept-${number}`);
    },
    async compare({ cluster, model }) {
      await eventually(async () => {
        const facts = await messagesOf(
          cluster,
          'troupe_dev_facts',
          'troupe.dev.stored.configmaps.default.*.created',
        );
        const names = facts.map(({ subject }) => subject.split('.')[5]!);
        expect(names.filter((name) => name.startsWith('kept-'))).toEqual(model.streams.facts);
      });
    },
  },

  'declared streams': {
    needsCluster: true,
    async write(round) {
      const { troupe, worker, model, number } = round;
      if (!model.isDeclared) {
        for (const [kind, name, spec] of DECLARED)
          await troupe.apply({ apiVersion: 'jetstream.troupe.dev/v1', kind, metadata: { name }, spec });
        await eventually(() => expectOnlyReady(round));
        model.isDeclared = true;
      }
      for (let count = 0; count < 5; count++) {
        const order = `order-${number}-${count}`;
        const { seq } = await eventually(() => worker.publish('orders.new', order, { msgID: order }));
        expect(seq).toBe(model.streams.orders.push(order));
      }
    },
    async compare(round) {
      const { applications, model, members } = round;
      expect((await messagesOf(applications, 'ORDERS')).map((one) => one.string())).toEqual(
        model.streams.orders,
      );
      await expectReplicated(applications, 'ORDERS', members);
      await eventually(() => expectOnlyReady(round));
    },
  },

  'consumer positions': {
    needsCluster: true,
    async write(round) {
      const { streams } = round.model;
      const consumer = await eventually(() => round.worker.consumers.get('ORDERS', 'billing'));
      for (let count = 0; count < 3; count++) {
        const message = await consumer.next();
        expect(message?.string()).toBe(streams.orders[streams.acknowledged++]);
        await message!.ackAck({ timeout: 30_000 });
      }
      await eventually(() => this.compare(round));
      await sleep(POSITION_WRITTEN_MS);
    },
    async compare({ applications, model: { streams } }) {
      expect(await eventually(() => applications.consumers.info('ORDERS', 'billing'))).toMatchObject({
        ack_floor: { stream_seq: streams.acknowledged },
        num_pending: streams.orders.length - streams.acknowledged,
      });
    },
  },

  buckets: {
    needsCluster: true,
    async write({ worker, model, random, number }) {
      for (const key of [`kept-${number}`, 'changed', 'changed']) {
        const value = random.token(12);
        await eventually(() => worker.publish(`$KV.carts.${key}`, value));
        model.streams.carts[key] = value;
      }
    },
    async compare({ applications, model, members }) {
      const entries = (await messagesOf(applications, 'KV_carts')).map((one) => [
        one.subject.split('.')[2],
        one.string(),
      ]);
      expect(Object.fromEntries(entries)).toEqual(model.streams.carts);
      await expectReplicated(applications, 'KV_carts', members);
    },
  },

  subscriptions: {
    async write({ cluster, model, random, number }) {
      for (let count = 0; count < 3; count++) {
        const event = { type: 'add', amount: 1 + random.below(1_000) };
        const msgID = `usage-${number}-${count}`;
        await eventually(() => cluster.jetstream().publish('usage.main', JSON.stringify(event), { msgID }));
        model.usage.push(event.amount);
      }
    },
    async compare(round) {
      const { cluster, model, members } = round;
      expect((await messagesOf(cluster, 'USAGE')).map((one) => one.json<any>().amount)).toEqual(model.usage);
      await eventually(async () => expect(await totals(round, 'meters')).toEqual({ main: sum(model.usage) }));
      await expectReplicated(cluster, 'USAGE', members);
    },
  },

  // The last to be written, so that one timer comes due during the operation.
  // The distant timer cannot be awaited, so the index must be able to find it.
  'the index': {
    async write() {},
    async compare({ cluster }) {
      const read = async (key: string) =>
        (await cluster.streams.getMessage(STORE, { last_by_subj: `$KV.troupe_dev.${key}` }))!.json<any>();
      await eventually(async () => {
        const { deadlines } = (await read('alarms_actors_troupe_dev.default.distant')).actor;
        const entry = await read('index-wake._.alarms_actors_troupe_dev=2Fdefault=2Fdistant');
        expect([entry.object.spec.at]).toEqual(Object.values(deadlines));
        const { epoch } = (await read('clusters._.dev')).object.spec;
        expect((await read('indexes._.checkpoint')).object.status.epoch).toBe(epoch?.revision ?? 0);
      });
    },
  },

  "named timers and mutations' outcomes": {
    async write({ service, model, number }) {
      const requestId = `reminder-${number}`;
      await service.call('Reminder', 'main', 'set', ALARM_MS, { requestId });
      model.records.reminders.push(requestId);
    },
    async compare({ service, model: { records } }) {
      const numbers = records.reminders.map((_, at) => at + 1);
      for (const [at, requestId] of records.reminders.entries())
        expect(await eventually(() => service.call('Reminder', 'main', 'set', ALARM_MS, { requestId }))).toBe(
          at + 1,
        );
      await eventually(async () => expect(await service.call('Reminder', 'main', 'rung')).toEqual(numbers));
    },
  },

  timers: {
    async write(round) {
      const { service, model } = round;
      if (!model.records.distantTimer) {
        await service.call('Alarm', 'distant', 'send', { type: 'set', ms: YEAR_MS });
        model.records.distantTimer = await distantTimer(round);
        expect(model.records.distantTimer).toEqual([expect.any(Number)]);
      }
      expect(await service.call('Alarm', 'soon', 'send', { type: 'set', ms: ALARM_MS })).toBe(true);
      model.records.rings += 1;
    },
    async compare(round) {
      const { records } = round.model;
      expect(await distantTimer(round)).toEqual(records.distantTimer);
      await eventually(async () =>
        expect(await totals(round, 'alarms')).toEqual({ distant: 0, soon: records.rings }),
      );
    },
  },
};
