// A deploy of a large kind reads its actors only if one of them may have data that the release does not declare.
import { z } from 'zod';
import { defineHandlers } from '../../../library/actors/index.ts';
import { range } from '../../support/growth/application.ts';
import { meteredService } from '../../support/growth/service.ts';

const [COUNT, TEXT] = [140, 'x'.repeat(10_000)];

/** Each `edition` changes only the name of a query. */
const release = (edition: number, { state = {}, ...options }: any = {}): any =>
  defineHandlers({
    kind: 'Order',
    state: { text: TEXT, ...state },
    mutations: { set: ({ state }: any, fields: object) => void Object.assign(state, fields) },
    queries: { [`read${edition}`]: () => 0 },
    ...options,
  });

async function startOrders() {
  const { client, run, start, stop, cost, replicas } = meteredService();
  const first = release(0);
  const set = (name: string, fields = {}) => first.of(client, name).set(fields);
  await run(start([first]));
  await run(Promise.all(range(COUNT).map((at) => set(`o${at}`))));
  /** Resolves to whether the kind was read. */
  async function deploy(next: any) {
    if (replicas.length > 0) await run(stop());
    return (await cost(() => start([next]))).bytes > COUNT * TEXT.length;
  }
  return { deploy, set: (name: string, fields: object) => run(set(name, fields)) };
}

test('a changed release reads no actor until one has an undeclared field', async () => {
  const { deploy, set } = await startOrders();
  expect(await deploy(release(1))).toBe(false);
  await set('odd', { since: 1 });
  expect(await deploy(release(1))).toBe(false);
  await expect(deploy(release(2))).rejects.toThrow(/declare the field "since" \(.*\.odd\)/);
  await expect(deploy(release(1, { kind: 'Purchase' }))).rejects.toThrow('drops orders.actors.troupe.dev');
});

test('after a rollback, a changed release looks for the fields of the later one', async () => {
  const { deploy, set } = await startOrders();
  await deploy(release(1, { state: { tip: undefined } }));
  await set('odd', { tip: 1 });
  expect([await deploy(release(0)), await deploy(release(0))]).toEqual([false, false]);
  await expect(deploy(release(2))).rejects.toThrow('declare the field "tip"');
});

test('with a schema, only a changed release reads the actors', async () => {
  const { deploy } = await startOrders();
  const stateSchema = z.object({ text: z.string() });
  const starts = [1, 1, 2].map((edition) => release(edition, { stateSchema }));
  const reads = [];
  for (const next of starts) reads.push(await deploy(next));
  expect(reads).toEqual([true, false, true]);
});
