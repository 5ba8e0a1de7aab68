// A restore puts no consumer ahead of a volume. specs/system/restore-consumers.spec.ts has a real nats-server.
import '../../../cli/commands/restore.ts';
import '../../../cli/commands/volume.ts';
import { affectedConsumers, withRewinds } from '../../../daemon/store/restored-consumers.ts';
import { volumeChanges } from '../../../daemon/store/restored-volumes.ts';
import { savedObjects } from '../../../daemon/store/saved-objects.ts';
import { MemorySnapshots } from '../../../drivers/storage/memory-snapshots.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import { MemoryJetStream } from '../../../messaging/memory/jetstream.ts';
import { LAST_MOMENT, REWIND_TO } from '../../../schemas/jetstream/positions.ts';
import { originOf } from '../../../schemas/volume/snapshot-tags.ts';
import { Shop } from '../../support/shop-namespace.ts';
import { CLAIM } from '../../support/snapshot-world.ts';

jest.setTimeout(300_000);
afterEach(() => jest.restoreAllMocks());

const BOOKER = { stream: 'ORDERS', consumer: 'booker' };
const OWN = { stream: 'ORDERS', consumer: 'own' };
const ROLL_BACK = `volume restore ${CLAIM} --snapshot six`;
const ENFORCE = { 'pod-security.kubernetes.io/enforce': 'baseline' };
const declared = (kind: string, name: string, spec: object) => ({
  apiVersion: 'jetstream.troupe.dev/v1',
  kind,
  metadata: { name },
  spec,
});

class Orders extends Shop {
  /** The snapshot `six` has six orders while two more wait. The consumer then goes on to 16. */
  async start(spec: object = {}): Promise<this> {
    await this.install();
    await this.patch('namespaces', 'shop', { metadata: { labels: ENFORCE } });
    await this.apply(declared('NatsStream', 'orders', { name: 'ORDERS', subjects: ['orders'] }));
    await this.apply(declared('NatsConsumer', 'booker', { stream_name: 'ORDERS', ...spec }));
    await this.publish(8);
    await this.work(6);
    await this.advanceSeconds(5);
    await this.saveRows('six');
    await this.publish(8);
    await this.work(10);
    await this.backUp();
    return this;
  }

  /** A program creates it, and reads the whole stream. */
  async addOwnConsumer(): Promise<void> {
    const body = { stream_name: 'ORDERS', config: { durable_name: 'own' } };
    await this.manage({ ...OWN, verb: 'DURABLE.CREATE', body });
    await this.work(16, OWN);
  }

  manage(request: any): Promise<unknown> {
    return this.clock.until(jetStreamOf(this.of('worker').store).manage({ account: 'Cluster', ...request }));
  }

  async publish(count: number): Promise<void> {
    const { bus } = this.of('shop');
    for (let left = count; left > 0; left -= 1)
      await this.clock.until(bus.request('orders', new Uint8Array(), { timeoutMs: 1_000 }));
  }

  /** Resolves to the sequences that it has acknowledged. */
  async work(count = 100, consumer = BOOKER): Promise<number[]> {
    const jetStream = jetStreamOf(this.of('worker').store);
    const taken = await this.clock.until(jetStream.fetch(consumer, { count, bytes: 1e6, waitMs: 0 }));
    const receipts = taken.map(({ receipt }) => receipt);
    await this.clock.until(jetStream.ack(consumer, receipts));
    return taken.map(({ sequence }) => sequence);
  }
}

const from = (first: number, last = 16) => Array.from({ length: last - first + 1 }, (_, at) => first + at);

function takeSnapshotsOfEarlierRelease(): void {
  const { take } = MemorySnapshots.prototype;
  jest.spyOn(MemorySnapshots.prototype, 'take').mockImplementation(function (
    this: MemorySnapshots,
    request,
    ...rest
  ) {
    const earlier = request.tags?.filter((tag) => !/^(positions|namespace-labels)=/.test(tag));
    return take.call(this, { ...request, tags: earlier }, ...rest);
  });
}

test.each([{}, { deliver_policy: 'new', deletionPolicy: 'Delete' }, { deliver_policy: 'all' }])(
  'after the restore of a namespace, a consumer with %j gets what the volume lacks',
  async (spec) => {
    const shop = await (await new Orders().start(spec)).deleteShop();
    const said = 'gets the messages of stream "ORDERS" after sequence 6 again';
    expect((await shop.command('restore nightly --dry-run')).text).toContain(said);
    expect(await shop.command()).toMatchObject({ code: 0 });
    // The memory adapter starts a new consumer at the first message, whatever its policy.
    expect(await shop.work()).toEqual(from('deletionPolicy' in spec ? 1 : 7));
    expect(await shop.command()).toMatchObject({ code: 0 });
    await shop.advanceSeconds(15);
    expect(await shop.work()).toEqual([]);
    const { metadata, status } = await shop.get('natsconsumers', 'booker');
    expect(metadata.annotations?.[REWIND_TO]).toBeUndefined();
    expect(status.conditions).toMatchObject([{ type: 'Ready', status: 'True' }]);
  },
);

test('a rollback names the consumers that are ahead and asks, and so does the way back', async () => {
  const shop = await new Orders().start();
  const { volumeName } = (await shop.get('pvc', CLAIM)).spec;
  expect(await shop.command(ROLL_BACK)).toEqual({
    code: 1,
    text: expect.stringMatching(/consumer shop\/booker is ahead.*after sequence 6 again.*pass --yes/s),
  });
  expect(await shop.work()).toEqual([]);
  expect(await shop.command(`${ROLL_BACK} --yes`)).toMatchObject({ code: 0 });
  await shop.publish(2);
  expect(await shop.work()).toEqual(from(7, 18));

  const backup = shop.backup;
  await shop.backUp();
  const affected = affectedConsumers(shop.backup, backup, volumeChanges(shop.backup, backup));
  const [consumer] = savedObjects(withRewinds(backup, affected), 'natsconsumers');
  expect(consumer!.metadata.annotations).toMatchObject({ [REWIND_TO]: '16' });

  expect(await shop.command(`volume restore ${CLAIM} --volume ${volumeName} --yes`)).toMatchObject({
    code: 0,
  });
  expect(await shop.work()).toEqual([17, 18]);
});

test.each([{}, { deliver_policy: 'new' }])(
  'a whole restore starts a consumer with %j again if the earlier volume has no positions',
  async (spec) => {
    const shop = await new Orders().start(spec);
    const { volumeName } = (await shop.get('pvc', CLAIM)).spec;
    const backup = shop.backup;
    await shop.command(`${ROLL_BACK} --yes --keep-consumers`);
    await shop.patch('persistentvolumes', volumeName, { metadata: { annotations: { [LAST_MOMENT]: null } } });
    await shop.advanceSeconds(15);
    await shop.backUp();
    const affected = affectedConsumers(shop.backup, backup, volumeChanges(shop.backup, backup));
    const { annotations } = savedObjects(withRewinds(backup, affected), 'natsconsumers')[0]!.metadata;
    await shop.patch('natsconsumers', 'shop/booker', { metadata: { annotations } });
    await shop.advanceSeconds(15);
    expect(await shop.work()).toEqual(from(1));
    expect((await shop.get('natsconsumers', 'booker')).metadata.annotations?.[REWIND_TO]).toBeUndefined();
  },
);

test('--keep-consumers names them, and leaves them where they are', async () => {
  const shop = await new Orders().start();
  const { code, text } = await shop.command(`${ROLL_BACK} --keep-consumers --yes`);
  expect([code, text]).toEqual([0, expect.stringContaining('does not get the messages of stream "ORDERS"')]);
  expect(await shop.work()).toEqual([]);
});

test("--yes restores nothing while a program's own consumer would skip messages", async () => {
  const shop = await new Orders().start();
  await shop.addOwnConsumer();
  const volume = async () => (await shop.get('pvc', CLAIM)).spec.volumeName;
  const before = await volume();
  expect(await shop.command(`${ROLL_BACK} --yes`)).toEqual({
    code: 1,
    text: expect.stringMatching(/consumer ORDERS\/own may be ahead.*nothing was restored.*--keep-consumers/s),
  });
  expect([await volume(), await shop.work()]).toEqual([before, []]);
  expect(await shop.command(`${ROLL_BACK} --yes --dry-run`)).toMatchObject({ code: 0 });

  await shop.apply(declared('NatsConsumer', 'own', { stream_name: 'ORDERS', adopt: true }));
  await shop.advanceSeconds(15);
  expect(await shop.command(`${ROLL_BACK} --yes`)).toMatchObject({ code: 0 });
  expect([await shop.work(), await shop.work(100, OWN)]).toEqual([from(7), from(1)]);
});

test('--yes restores nothing if the consumers of a stream cannot be listed', async () => {
  const shop = await new Orders().start();
  const { manage } = MemoryJetStream.prototype;
  jest.spyOn(MemoryJetStream.prototype, 'manage').mockImplementation(function (
    this: MemoryJetStream,
    request,
  ) {
    return request.verb === 'LIST' ? Promise.reject(new Error('no answer')) : manage.call(this, request);
  });
  expect(await shop.command(`${ROLL_BACK} --yes`)).toEqual({
    code: 1,
    text: expect.stringMatching(/cannot list the consumers.*no answer.*nothing was restored/s),
  });
  expect(await shop.command(`${ROLL_BACK} --yes --keep-consumers`)).toMatchObject({ code: 0 });
});

test.each([
  [
    'delete the consumer',
    (shop: Orders) => shop.manage({ ...OWN, verb: 'DELETE' }).then(() => shop.command()),
  ],
  ['keep it', (shop: Orders) => shop.command(`${ROLL_BACK} --yes --keep-consumers`)],
])("in the restore of a namespace, a claim waits for a program's own consumer: %s", async (_way, goOn) => {
  const shop = await new Orders().start();
  await shop.addOwnConsumer();
  await shop.deleteShop();
  const mounted = shop.mounts();
  for (const line of ['restore nightly --dry-run', 'restore nightly', 'restore nightly'])
    expect(await shop.command(line)).toEqual({
      code: 1,
      text: expect.stringMatching(/consumer ORDERS\/own may be ahead.*stays Pending.*--keep-consumers/s),
    });
  expect([...mounted]).toEqual([]);
  expect(await goOn(shop)).toMatchObject({ code: 0 });
  await shop.advanceSeconds(30);
  expect([[...mounted], await shop.work()]).toEqual([['six'], from(7)]);
});

test('the restore of a namespace fails if the backup may lack one of its streams', async () => {
  const shop = await (await new Orders().start()).deleteShop();
  Object.assign(shop.backup, { gaps: ['the backup lacks stream "ORDERS"'] });
  expect(await shop.command()).toEqual({
    code: 1,
    text: expect.stringMatching(/created.*namespace "shop" may be incomplete.*lacks stream "ORDERS"/s),
  });
  expect(await shop.command('restore nightly --no-streams')).toMatchObject({ code: 0 });
});

test('--yes restores nothing while a consumer that has lost its object would skip messages', async () => {
  const shop = await (await new Orders().start()).deleteShop();
  expect(await shop.command(`${ROLL_BACK} --yes`)).toEqual({
    code: 1,
    text: expect.stringMatching(/consumer ORDERS\/booker may be ahead.*nothing was restored/s),
  });
  await shop.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } });
  await shop.apply(declared('NatsStream', 'orders', { name: 'ORDERS', subjects: ['orders'] }));
  await shop.apply(declared('NatsConsumer', 'booker', { stream_name: 'ORDERS' }));
  expect(await shop.command(`${ROLL_BACK} --yes`)).toMatchObject({ code: 0 });
  expect(await shop.work()).toEqual(from(7));
});

test('a deleted namespace comes back with its labels if its consumers went with their objects', async () => {
  const shop = await (await new Orders().start({ deletionPolicy: 'Delete' })).deleteShop();
  expect(await shop.command(`${ROLL_BACK} --yes`)).toMatchObject({ code: 0 });
  expect((await shop.read('namespaces', 'shop')).metadata.labels).toMatchObject(ENFORCE);
});

test('a snapshot of an earlier release has no positions, so a consumer starts again, and creates no namespace', async () => {
  takeSnapshotsOfEarlierRelease();
  const shop = await new Orders().start();
  expect((await shop.command(`${ROLL_BACK} --yes`)).text).toContain(
    'records no position of consumer shop/booker',
  );
  expect(await shop.work()).toEqual(from(1));
  await shop.deleteShop();
  expect(await shop.command(`${ROLL_BACK} --yes`)).toEqual({
    code: 1,
    text: expect.stringContaining('create it first, with its labels for Pod Security'),
  });
  expect(await shop.read('namespaces', 'shop')).toBeUndefined();
});

test.each([
  [{ deliver_policy: 'new' }, 1],
  [{ deliver_policy: 'by_start_sequence', opt_start_seq: 3 }, 3],
])('without positions, a consumer with %j skips no message that was waiting', async (spec, first) => {
  takeSnapshotsOfEarlierRelease();
  const shop = await new Orders().start(spec);
  expect(await shop.command(`${ROLL_BACK} --yes`)).toMatchObject({ code: 0 });
  expect(await shop.work()).toEqual(from(first));
});

test.each(['x', btoa('[1]'), btoa('{"a/b":-1}'), btoa('{"a/b":"1"}')])(
  'the positions %s are unknown',
  (text) => {
    expect(originOf([`positions=${text}`]).positions).toBeUndefined();
  },
);
