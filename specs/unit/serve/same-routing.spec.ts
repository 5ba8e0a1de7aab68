// `serve`, virtual time and `explore` run the same routing and the same view.
import { defineHandlers, serve } from 'troupe/actors';
import { explore } from 'troupe/lab';
import { MemoryBucket } from '../../../messaging/memory/bucket.ts';
import { MemoryBus } from '../../../messaging/memory/bus.ts';
import { SILENT } from '../http/site.ts';

const Counter = defineHandlers({
  kind: 'Counter',
  state: { n: 0 },
  mutations: { add: ({ state }) => ++state.n },
});
const kinds = [Counter];

async function addTwice(time: 'real' | 'virtual') {
  await using app = await serve({ kinds, time });
  await Counter.of(app, 'a').add();
  await Counter.of(app, 'a').add();
}

afterEach(() => jest.restoreAllMocks());

test.each<[string, () => Promise<unknown>]>([
  ['serve', () => addTwice('real')],
  ['virtual time', () => addTwice('virtual')],
  ['explore', () => explore({ kinds, ids: { Counter: ['a'] }, events: { Counter: ['add'] } }, { runs: 3 })],
])("%s sends to the owner's address, and does not follow a user's kind", async (_, run) => {
  const subscribe = jest.spyOn(MemoryBus.prototype, 'subscribe');
  const request = jest.spyOn(MemoryBus.prototype, 'request');
  const watch = jest.spyOn(MemoryBucket.prototype, 'watch');
  await run();
  const forms = (calls: [string, ...unknown[]][], part: string) =>
    new Set(
      calls
        .flatMap(([subject]) => subject.split('.mail.')[1] ?? [])
        .filter((rest) => rest.includes(part))
        .map((rest) => rest.replace(/^r[0-9a-f]{12}/, 'ADDRESS').replace(/\bk\d+/, 'SHARD')),
    );
  const { plural } = Counter.kind;
  expect(forms(subscribe.mock.calls, '')).toEqual(new Set(['ADDRESS.*.*.*.*', '*.*.*.*']));
  expect(forms(request.mock.calls, `.${plural}.default.`)).toEqual(
    new Set([`ADDRESS.${plural}.default.a.SHARD`]),
  );
  const followed = watch.mock.calls.flatMap(([options]) => options?.filters ?? []);
  expect(new Set(followed.map((filter) => filter.split(/[._]/)[0]))).toEqual(
    new Set([
      'clusters',
      'compactions',
      'reserves',
      'customresourcedefinitions',
      'deadletters',
      'bulkoperations',
    ]),
  );
});

test('a seed gives the UID that it gave in 0.6.0', async () => {
  await using app = await serve({ kinds, time: 'virtual', seed: 1 });
  await Counter.of(app, 'a').add();
  expect((await app.actor(Counter, 'a').get()).metadata.uid).toBe('373795ee-48ac-4464-ac32-5ff64ad83124');
});

test('skipped hours remove a tombstone, and no view takes that for a missed change', async () => {
  const warn = jest.fn();
  const remove = jest.spyOn(MemoryBucket.prototype, 'delete');
  await using app = await serve({ kinds, time: 'virtual', logger: { ...SILENT, warn } });
  await Counter.of(app, 'a').add();
  await app.resource(Counter).list();
  await app.actor(Counter, 'a').delete();
  const at = remove.mock.calls.findIndex(([key]) => key.startsWith(Counter.kind.plural));
  const [bucket, [key]] = [remove.mock.contexts[at] as MemoryBucket, remove.mock.calls[at]!];
  const stored = async () => (await Promise.all([bucket.get(key), app.advance(0)]))[0];
  expect(await stored()).toMatchObject({ operation: 'delete' });
  for (let hours = 0; hours < 250; hours += 1) await app.advance('1h');
  expect(await stored()).toBeUndefined();
  expect(await Counter.of(app, 'a').add()).toBe(1);
  expect(warn).not.toHaveBeenCalled();
});
