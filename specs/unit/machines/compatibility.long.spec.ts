// A kind's `compatibility`, and crashes that must not stop a machine.
import { createMachine, fromCallback, fromPromise } from 'xstate';
import { defineKind, startCluster, withRetry } from '../../../index.ts';
import { CHECKED_RELEASE } from '../../../schemas/custom/definition.ts';
import { DIFFERENCES, resultOf } from '../../support/former-behaviour.ts';
import { MachineHost } from '../../support/machine-host.ts';

test.each(DIFFERENCES)("$title is as in 0.3.0 only with compatibility '0.3'", async (difference) => {
  expect(await resultOf(difference, { compatibility: '0.3' })).toEqual(difference.former);
  expect(await resultOf(difference, {})).toEqual(difference.current);
});

test("compatibility '0.4' has none of these behaviours, and an unknown value is refused", async () => {
  expect(await resultOf(DIFFERENCES[0]!, { compatibility: '0.4' })).toBe(DIFFERENCES[0]!.current);
  await expect(resultOf(DIFFERENCES[0]!, { compatibility: 0.3 })).rejects.toThrow(
    /compatibility.*0\.3.*0\.4/,
  );
});

test.each([
  [undefined, 1],
  ['0.3', 0],
  ['0.4', 0],
] as const)(
  'with compatibility %s, two starts of a kind of 0.3.0 warn %d times',
  async (compatibility, count) => {
    const warn = jest
      .spyOn(process, 'emitWarning')
      .mockImplementation(() => {})
      .mockClear();
    const host = await MachineHost.start(
      defineKind({ kind: 'Cart', machine: createMachine({}), compatibility }),
    );
    const crd = host.api.resource('customresourcedefinitions').ref('carts.actors.troupe.dev');
    const { digest, version, states } = JSON.parse(
      (await host.run(crd.get())).metadata.annotations![CHECKED_RELEASE]!,
    );
    await host.run(host.service.stop());
    await host.run(
      crd.patch({
        metadata: { annotations: { [CHECKED_RELEASE]: JSON.stringify({ digest, version, states }) } },
      }),
    );
    await host.serve();
    await host.serve();
    expect(warn.mock.calls.map(([text]) => text)).toEqual(
      Array(count).fill(expect.stringMatching(/^Cart .*compatibility: '0.3'/)),
    );
  },
);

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
