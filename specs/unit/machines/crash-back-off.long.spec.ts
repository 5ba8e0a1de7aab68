// Crashes that must not stop a machine.
import { createMachine, fromCallback, fromPromise } from 'xstate';
import { defineKind, startCluster, withRetry } from '../../../index.ts';

describe('after repeated crashes, an invocation whose error would stop its machine', () => {
  let starts = 0;
  const callback = fromCallback(() => void ++starts);

  async function crashed(invoke: object) {
    const Thing = defineKind({ kind: 'Thing', machine: createMachine({ invoke, on: { ping: {} } } as any) });
    const cluster = await startCluster({ definitions: [Thing], time: 'virtual', nodes: 0 });
    const crash = async () => {
      await (await cluster.faults.crashHost('h1')).heal();
      await cluster.advance('5s');
    };
    starts = 0;
    await cluster.actor(Thing, 'a').send({ type: 'ping' });
    for (let crashes = 0; crashes < 6; crashes += 1) await crash();
    const startsAfter = (time: string) => cluster.advance(time).then(() => starts);
    return { cluster, crash, startsAfter, actor: cluster.actor(Thing, 'a') };
  }

  test.each([
    ['without onError', { src: callback }],
    ['with a guard that refuses the error', { src: callback, onError: { guard: () => false } }],
    ['in a child machine', { src: createMachine({ invoke: { src: callback } }) }],
    ['in withRetry', { src: withRetry(fromPromise(() => new Promise(() => ++starts))) }],
  ])('waits and starts again: %s', async (_, invoke) => {
    const { cluster, actor, startsAfter } = await crashed(invoke);
    try {
      expect([starts, await startsAfter('30s')]).toEqual([4, 5]);
      expect((await actor.get()).status).not.toHaveProperty('error');
      expect((await cluster.list('events')).items.map(({ reason }) => reason)).toContain('InvocationBackOff');
    } finally {
      await cluster.close();
    }
  });

  test('waits longer if the process dies again, until it has survived', async () => {
    const { cluster, crash, startsAfter } = await crashed({ src: callback });
    try {
      await startsAfter('30s');
      await crash();
      expect([await startsAfter('100s'), await startsAfter('90s')]).toEqual([5, 6]);
      await crash();
      expect(starts).toBe(7);
    } finally {
      await cluster.close();
    }
  });
});
