// Request IDs are remembered for 24 hours, through a deletion and the compaction of history, and are then removed.
import { assign, createMachine } from 'xstate';
import { defineKind, startCluster } from '../../../index.ts';

const HOUR_MS = 3_600_000;

test('IDs outlive their actor for 24 hours, and no longer', async () => {
  const Counter = defineKind({
    kind: 'Counter',
    machine: createMachine({
      context: { count: 0 },
      on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
    }),
    replies: { add: ({ context }) => context.count },
  });
  await using cluster = await startCluster({ definitions: [Counter], nodes: 0, time: 'virtual' });
  const counter = cluster.actor(Counter, 'c');
  const add = (id: number) => counter.ask({ type: 'add' }, { requestId: `id-${id}` });
  for (let id = 0; id < 200; id += 1) await add(id);
  await counter.delete();
  await cluster.clock.sleep(23.9 * HOUR_MS);
  expect([await add(0), await add(199)]).toEqual([1, 200]);
  await expect(counter.get()).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await cluster.clock.sleep(0.5 * HOUR_MS);
  expect([await add(0), await add(199)]).toEqual([1, 2]);
});
