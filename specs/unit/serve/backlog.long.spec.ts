// Lists and watches continue through the cleaner's copies and through slow reads of the store.
import { seededRandom } from '../../../messaging/memory/index.ts';
import { copyAll } from '../../support/copies.ts';
import { meteredService } from '../../support/growth/service.ts';
import { CARTS, Cart, cartNames } from '../../support/idle-actors.ts';

const ALL = { plural: CARTS, namespace: 'default', name: '' };
const byName = (items: readonly any[]) =>
  items.toSorted((a, b) => a.metadata.name.localeCompare(b.metadata.name));

type Service = Awaited<ReturnType<typeof start>>;

async function start(count: number, limits: object = { watchBacklog: 20 }) {
  const service = meteredService(undefined, limits);
  const { client, run } = service;
  await run(service.start([Cart]));
  const raw = await service.world('tool').store.bucket('troupe_dev');
  const cart = (name: string): any => client.actor(Cart, name);
  const names = cartNames(count);
  await run(Promise.all(names.map((name) => cart(name).send({ type: 'pay' }))));
  const page = async (limit: number, token?: string) =>
    (await run(client.raw.list(ALL, { limit, continue: token }))).list;
  const replaceReplica = () => run(service.stop()).then(() => run(service.start([Cart])));
  return { ...service, raw, cart, names, page, replaceReplica };
}

test.each([1, 2, 3, 4, 5, 6])(
  'a list is a snapshot through more copies than a backlog has changes: seed %i',
  async (seed) => {
    const { raw, run, cart, names, page, replaceReplica } = await start(seed === 1 ? 400 : 40);
    const random = seededRandom(seed);
    const expected = byName((await page(0)).items);
    const limit = Math.ceil(names.length / 6);
    const changesReplica = seed > 4;
    const disturb = async () => {
      for (const name of names) {
        const stored = (await raw.get(`${CARTS}.default.${name}`))!;
        if (random.below(8) === 0) continue;
        const position = await raw.copy!(stored);
        // Only a version that no list needs is removed, since the store keeps the others as history.
        const isFirstCopy = stored.revision <= Number(first.metadata.resourceVersion);
        if (isFirstCopy && random.below(2) === 0) await raw.trim(stored.key, position - 1);
      }
      const one = cart(names[random.below(names.length)]!);
      await one.send({ type: 'add' });
      if (random.below(3) === 0) await one.delete();
    };
    const first = await page(limit);
    const listed = [...first.items];
    for (let token = first.metadata.continue; token; ) {
      await run(disturb());
      if (changesReplica) await replaceReplica();
      const { items, metadata } = await page(limit, token);
      listed.push(...items);
      token = metadata.continue;
    }
    expect(expected).toHaveLength(names.length);
    expect(byName(listed)).toEqual(expected);
  },
);

/** The type and name of the first event. A watch that had to list again starts with `ADDED`. */
async function firstEvent({ client, run }: Service, resourceVersion?: string) {
  const read = async () => {
    for await (const { type, object } of client.watch('carts', { resourceVersion }))
      if (type !== 'BOOKMARK') return `${type} ${object.metadata.name}`;
    return 'the watch has ended';
  };
  return run(read());
}

test.each(['the same', 'a new'])(
  'a watch resumes on %s replica after all actors were copied',
  async (replica) => {
    const service = await start(40);
    const { raw, run, cart, page } = service;
    const { resourceVersion } = (await page(1)).metadata;
    await run(copyAll(raw, `${CARTS}.>`));
    await run(cart('c107').send({ type: 'add' }));
    if (replica === 'a new') await service.replaceReplica();
    expect(await firstEvent(service, resourceVersion)).toBe('MODIFIED c107');
  },
);

/** Delays each event of the replica's reads that match. Returns the options of those reads. */
function slowDown(
  { replicas, clock }: Service,
  matches: (options: any) => boolean,
  delayMs: (at: number) => number,
) {
  const { bucket } = (replicas[0]!.replica.source.view as any).options.selection;
  const watch = bucket.watch.bind(bucket);
  const slowed: unknown[] = [];
  bucket.watch = async function* (options: any) {
    if (!matches(options)) return yield* watch(options);
    slowed.push(options);
    let at = 0;
    for await (const event of watch(options)) {
      await clock.sleep(delayMs(at++), options.signal);
      if (options.signal.aborted) return;
      yield event;
    }
  };
  return slowed;
}

test.each([
  ['takes 3 s for each entry', () => 3_000, /^MODIFIED c100/],
  ['takes 10 s to start', (at: number) => (at === 0 ? 10_000 : 0), /^MODIFIED c100/],
  ['stalls after every second entry', (at: number) => (at === 2 ? 600_000 : 0), /^MODIFIED c100/],
  ['never starts', () => 600_000, /^ADDED/],
])('a watch continues on a new replica whose read of the recent changes %s', async (_, delayMs, expected) => {
  const service = await start(16);
  const { clock, raw, cart, names, page } = service;
  const { resourceVersion } = (await page(1)).metadata;
  for (const name of names) await clock.until(cart(name).send({ type: 'add' }));
  await service.replaceReplica();
  const last = await raw.lastRevision();
  const isHistory = ({ filters, fromRevision }: any) => filters?.[0] === `${CARTS}.>` && fromRevision < last;
  const slowed = slowDown(service, isHistory, delayMs);
  expect(await firstEvent(service, resourceVersion)).toMatch(expected);
  expect(slowed).not.toEqual([]);
});

test('a watch waits for a load of its kind that takes longer than a request may', async () => {
  const service = await start(16);
  await service.replaceReplica();
  const slowed = slowDown(
    service,
    ({ filter }) => filter === `${CARTS}.>`,
    () => 4_000,
  );
  expect(await firstEvent(service)).toMatch(/^ADDED/);
  expect(slowed).toHaveLength(1);
});
