// Each way in which the store of a user's own nats-server can go back, with replicas of `serve` stopped and running.
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { loadSnapshot, takeSnapshot } from '../../daemon/store/snapshot.ts';
import { connectNats, silentTrace, startCluster, systemClock, systemRandom } from '../../index.ts';
import { defineHandlers, serve } from '../../library/actors/index.ts';
import { NatsAdmin } from '../../messaging/nats/admin.ts';
import { add, Journal, STREAMS } from '../support/journal.ts';
import { waitLimit } from '../support/load.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

jest.setTimeout(60_000);

const OBJECTS = 'KV_troupe_dev';
const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace, name: 'spec' };
const Customer = defineHandlers({ kind: 'Customer', state: {}, handlers: { pay: ({ key }) => key } });

describe.each([
  ['nats', () => process.env],
  ['newer nats', () => newerServer],
])('on %s', (_, environment) => {
  async function fixture() {
    const nats = await userNats(JETSTREAM, {}, environment());
    const admin = (servers: string) => NatsAdmin.connect({ ...ports, servers });
    const cleanups: AsyncDisposable[] = [nats];
    const lines: string[] = [];
    const log = (...parts: unknown[]) => void lines.push(JSON.stringify(parts));
    const logger = { debug() {}, info() {}, warn: log, error: log };
    const start = async () => {
      const app = await serve({ nats: nats.url, kinds: [Journal, Customer], streams: STREAMS, logger });
      cleanups.push(app);
      return app;
    };
    const withStore = async <T>(work: (access: any) => Promise<T>) => {
      const connection = await connectNats({ ...ports, servers: nats.url });
      return work({ ...ports, ...connection, cluster: 'dev' }).finally(() => connection.close());
    };
    const files = async (path: string) => {
      const [folder, copy] = [
        join(nats.directory, 'store/jetstream/$G/streams', path),
        join(nats.directory, 'copy'),
      ];
      await nats.restart(() => cpSync(folder, copy, { recursive: true }));
      return () =>
        nats.restart(() => {
          rmSync(folder, { recursive: true });
          cpSync(copy, folder, { recursive: true });
        });
    };
    /** Each saves the store, and resolves to the function that puts it back. */
    const ways = {
      'troupe restore': async () => {
        const snapshot = await withStore(takeSnapshot);
        return () => withStore((access) => loadSnapshot(access, snapshot!));
      },
      'a stream restore': async () => {
        const shelf = await userNats(JETSTREAM, {}, environment());
        const [here, there] = [await admin(nats.url), await admin(shelf.url)];
        cleanups.push(shelf, here, there);
        await here.copyStream(OBJECTS, there);
        return () => here.deleteIfExists(OBJECTS, 10_000).then(() => there.copyStream(OBJECTS, here));
      },
      'the loss of its end': () => files(OBJECTS),
      'a copied directory': () => files(''),
    };
    const close = async () => {
      for (const one of cleanups.reverse()) await one[Symbol.asyncDispose]();
    };
    return { nats, start, ways, files, withStore, lines, [Symbol.asyncDispose]: close };
  }

  type App = Awaited<ReturnType<typeof serve>>;
  const pay = (app: App, requestId?: string) => Customer.of(app, 'ada').pay(undefined, { requestId });
  const itemsOf = async (app: App) => (await app.actor(Journal, 'a').get()).status.context.items;
  async function publish(app: App, ...items: number[]) {
    // A list waits for the connection.
    await app.resource(Journal).list();
    for (const item of items) await app.streams.publish('items.a', add(item));
    const hasAll = ({ status }: any) => status.context.items.at(-1) === items.at(-1);
    await app.actor(Journal, 'a').until(hasAll, waitLimit(30_000));
    await app.streams.drained();
  }

  test.each([
    ['troupe restore', 'stopped'],
    ['a stream restore', 'stopped'],
    ['a stream restore', 'running'],
    ['the loss of its end', 'stopped'],
    ['the loss of its end', 'running'],
    ['a copied directory', 'stopped'],
    ['a copied directory', 'running'],
  ] as const)(
    'after %s with the replica %s, no message is skipped and no key is reused',
    async (way, state) => {
      await using spec = await fixture();
      let app = await spec.start();
      const keys = [await pay(app)];
      await publish(app, 1);
      const goBack = await spec.ways[way]();
      await publish(app, 2, 3);
      keys.push(await pay(app), await pay(app, 'order-7'), await Customer.of(app, 'lost').pay());
      const kept = way === 'a copied directory' ? [1] : [1, 2, 3];
      const reports = () => spec.lines.filter((line) => line.includes('the store went back:'));
      expect(reports()).toEqual([]);
      if (state === 'stopped') {
        await app.close();
        await goBack();
        app = await spec.start();
        await app.streams.drained();
        expect(await itemsOf(app)).toEqual(kept);
      } else {
        const watch = app.resource(Customer).watch()[Symbol.asyncIterator]();
        await watch.next();
        await goBack();
        let event = await watch.next();
        while (event.value.type !== 'DELETED') event = await watch.next();
        expect(event.value.object.metadata.name).toBe('lost');
        await watch.return!(undefined);
      }
      await publish(app, 4);
      expect(await itemsOf(app)).toEqual([...kept, 4]);
      expect(keys).not.toContain(await pay(app, 'order-8'));
      expect(await pay(app, 'order-7')).toBe(keys[2]);
      expect(keys).not.toContain(await pay(app));
      expect(reports()).toHaveLength(state === 'running' || way === 'a stream restore' ? 1 : 0);
    },
  );

  test('a stream that has lost its end delivers the new messages that its consumer has passed', async () => {
    await using spec = await fixture();
    const app = await spec.start();
    await publish(app, 1);
    const goBack = await spec.files('ITEMS/msgs');
    await publish(app, 2, 3, 4);
    await goBack();
    await publish(app, 5);
    await publish(app, 6, 7, 8);
    expect(await itemsOf(app)).toEqual([1, 2, 3, 4, 5, 6, 7, 8]);
  });

  test('a replica reports a deleted bucket, and writes nothing to an empty one until a replica starts on it', async () => {
    await using spec = await fixture();
    const app = await spec.start();
    await publish(app, 1, 2);
    const key = await pay(app);
    await spec.withStore(({ store }) => store.destroy('troupe_dev'));
    await until('the report', () => spec.lines.find((line) => line.includes('restore a backup')));
    await spec.withStore(({ store }) => store.bucket('troupe_dev'));
    const sent = app.actor(Journal, 'b').send(add(1));
    const response = await app.handler({ authorize: () => true })(
      new Request('http://spec/actors/journals/a'),
    );
    expect(response.status).toBe(503);
    await spec.start();
    await sent;
    await publish(app, 3);
    expect(await itemsOf(app)).toEqual([1, 2, 3]);
    expect(await pay(app)).not.toBe(key);
  });

  test('a restored value is not taken for one that was removed after the backup', async () => {
    await using spec = await fixture();
    await spec.withStore(async ({ store }) => {
      const bucket = await store.bucket('troupe_dev');
      const revision = await bucket.put('a', Buffer.from('kept'));
      const goBack = await spec.ways['a stream restore']();
      await bucket.put('a', Buffer.from('lost'));
      await bucket.trim('a', revision);
      await bucket.recordRemovals(revision, new Set());
      await bucket.get('a');
      await goBack();
      expect(await bucket.get('a')).toMatchObject({ revision });
    });
  });

  test('a follower over HTTP gets the restored state, and none before it', async () => {
    await using spec = await fixture();
    const app = await spec.start();
    await publish(app, 1, 2);
    const goBack = await spec.ways['a stream restore']();
    await app.actor(Journal, 'a').send(add(3));
    const handler = app.handler({ authorize: () => true });
    const follow = (headers = {}) => handler(new Request('http://spec/actors/journals/a/watch', { headers }));
    const first = (await follow()).text();
    await goBack();
    const id = /^id: (\d+)/m.exec(await first)![1]!;
    const { metadata } = await app.actor(Journal, 'a').get();
    await app.resource(Journal).list();
    const reader = (await follow({ 'last-event-id': id })).body!.getReader();
    expect(Buffer.from((await reader.read()).value!).toString()).toContain(
      `id: ${metadata.resourceVersion}\n`,
    );
    expect(Number(metadata.resourceVersion)).toBeGreaterThan(Number(id));
    await reader.cancel();
  });

  test('stored facts show that the store went back, and continue without a gap or a repetition', async () => {
    await using spec = await fixture();
    const run = async (...names: string[]) => {
      await using cluster = await startCluster({
        nats: { servers: spec.nats.url },
        nodes: 0,
        factRetention: {},
      });
      for (const name of names)
        await cluster.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } });
      const found: string[] = [];
      for await (const { subject } of cluster.facts('configmaps.default.*', { since: 1 }))
        if (found.push(subject.split('.')[2]!) && found.at(-1) === names.at(-1)) break;
      return found;
    };
    await run('a');
    const goBack = await spec.files(OBJECTS);
    await run('b', 'c', 'd');
    await goBack();
    expect(await run('e')).toEqual(['a', 'b', 'c', 'd', 'e']);
  });
});
