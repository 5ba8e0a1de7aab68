// A cluster's service stores a large context once, which neither its machine nor its upgrades can tell.
import { assign, createMachine, fromCallback } from 'xstate';
import { requestRollback } from '../../../client/actor-rollback.ts';
import { defineKind } from '../../../index.ts';
import { MachineHost } from '../../support/machine-host.ts';

const text = 'x'.repeat(10_000);

async function start() {
  const inputs: unknown[] = [];
  const machine = createMachine({
    context: { text, views: 0 },
    invoke: {
      src: fromCallback(({ input }) => void inputs.push(input)),
      input: ({ context }) => context.text,
    },
    on: { view: { actions: assign({ views: ({ context }) => context.views + 1 }) } },
  });
  const started = await MachineHost.of(machine);
  const { host } = started;
  const Thing = defineKind({ kind: 'Thing', machine });
  const bucket = await host.run(host.world.network.store('reader').bucket('troupe_spec'));
  const copies = async () =>
    Math.floor((await host.run(bucket.get(`${Thing.kind.plural}.default.a`)))!.value.length / text.length);
  return { ...started, Thing, machine, inputs, copies };
}

test('an upgrade, a restarted invocation and an operator get whole values', async () => {
  const { host, actor, machine, inputs, copies } = await start();
  expect(await copies()).toBe(1);
  expect((await host.run<any>(actor.edit({}))).context).toEqual({ text, views: 0 });
  const up = jest.fn((record) => record);
  await host.crash([
    defineKind({ kind: 'Thing', machine, upgrades: [{ name: 'convert', up, down: (record) => record }] }),
  ]);
  const [[record]] = up.mock.calls as any;
  expect([Object.keys(record), record.actor.version, record.actor.context]).toEqual([
    ['object', 'actor'],
    undefined,
    { text, views: 0 },
  ]);
  expect(inputs).toEqual([text, text]);
});

test('a rollback has nothing to wait for, since every release that may run reads format 5', async () => {
  const { host, Thing, send, inputs, copies } = await start();
  const count = async (version: number) =>
    (await host.run(host.api.resource(Thing).list({ fieldSelector: `recordVersion=${version}` }))).items
      .length;
  // The command of 0.5.0 waits until no record has version 501.
  expect([await count(1), await count(501)]).toEqual([1, 0]);
  expect(await host.run(requestRollback(host.api, Thing.kind, {}))).toMatchObject({ newer: [] });
  await host.clock.advance(500);
  await send({ type: 'view' });
  expect([await copies(), inputs.length]).toEqual([1, 1]);
});
