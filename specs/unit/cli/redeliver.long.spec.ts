// `troupe actor redeliver`.
import { assign, createMachine } from 'xstate';
import { startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { defineKind } from '../../../index.ts';
import { defineHandlers } from '../../../library/actors/index.ts';
import { Rig } from './rig.ts';

test('lists dead letters, sends them again in order, and keeps those that are refused or were forbidden', async () => {
  const add: any = assign(({ context, event }: any) => ({ items: [...context.items, event.item] }));
  const Inbox: any = defineKind({
    kind: 'Inbox',
    machine: createMachine({ context: { items: [] }, on: { add: { actions: add } } }),
  });
  const rig = await Rig.start();
  const world = { ...rig.host.kernel.world, bus: rig.network.bus('s1'), store: rig.network.store('s1') };
  const service = await startKindHosts({ world, cluster: 'dev', name: 's1', definitions: [Inbox] });
  try {
    const kind = 'inboxes.actors.troupe.dev';
    for (const [name, type, code] of [
      ['z', 'add', 'CONFLICT'],
      ['y', 'other', 'CONFLICT'],
      ['x', 'add', 'FORBIDDEN'],
      ['w', 'add', 'CONFLICT'],
    ]) {
      const receiver = { kind, namespace: 'default', name: 'main' };
      const spec = {
        kind,
        origin: 'actor',
        code,
        message: 'no\nroom',
        receiver,
        type,
        event: JSON.stringify({ type, item: name }),
      };
      await rig.client.create({
        apiVersion: 'messaging.troupe.dev/v1',
        kind: 'DeadLetter',
        metadata: { name },
        spec,
      } as any);
    }
    expect((await rig.run('actor redeliver --field-selector spec.type=other')).out).toMatch(
      /^NAME +RECEIVER +TYPE +CODE +AGE +MESSAGE\ny +inboxes\/main +other +CONFLICT +\w+ +no\S*.*\n$/,
    );
    expect(await rig.run('actor redeliver --all')).toEqual({
      code: 1,
      out: 'deadletter.messaging.troupe.dev/z redelivered\ndeadletter.messaging.troupe.dev/w redelivered\n',
      err: expect.stringMatching(
        /^Warning: skipped x, .*\ny: Error from server \(Conflict\): .* does not handle "other"/,
      ),
    });
    expect((await rig.run('actor redeliver deadletter/x')).code).toBe(0);
    expect(await rig.client.actor(Inbox, 'main').get()).toMatchObject({
      status: { context: { items: ['z', 'w', 'x'] } },
    });
    expect((await rig.run('get deadletters -o name')).out).toBe('deadletter.messaging.troupe.dev/y\n');
    expect((await rig.run('actor redeliver y --all')).err).toContain('but not both');
  } finally {
    await service.stop();
    await rig.stop();
  }
});

test('--all skips a handler whose state is gone, or that a deletion has cancelled', async () => {
  const Payout: any = defineHandlers({
    kind: 'Payout',
    state: {},
    handlers: { pay: () => new Promise(() => {}) },
    mutations: { note: () => {} },
  });
  const rig = await Rig.start();
  const world = { ...rig.host.kernel.world, bus: rig.network.bus('s1'), store: rig.network.store('s1') };
  const service = await startKindHosts({ world, cluster: 'dev', name: 's1', definitions: [Payout] });
  try {
    const actor: any = rig.client.actor(Payout, 'a');
    await actor.send({ type: 'pay' });
    expect((await rig.run('actor retry payout a')).err).toContain('after five minutes');
    const { uid } = (await actor.get()).metadata;
    const kind = 'payouts.actors.troupe.dev';
    for (const [name, id, run, fields] of [
      ['same', 'a', { uid, hadState: true }],
      ['initial', 'b', { stateDigest: 'd' }],
      ['gone', 'b', { hadState: true }],
      ['replaced', 'a', { stateDigest: 'd' }],
      ['cancelled', 'b', {}, { code: 'UNREACHABLE', final: 'Reported' }],
    ] as [string, string, object, object?][]) {
      const spec = {
        kind,
        origin: 'actor',
        code: 'STEP_FAILED',
        message: 'down',
        receiver: { kind, namespace: 'default', name: id },
        event: '{"type":"note"}',
        run: JSON.stringify({ ref: 1, uid: 'former', ...run }),
        ...fields,
      };
      await rig.client.create({
        apiVersion: 'messaging.troupe.dev/v1',
        kind: 'DeadLetter',
        metadata: { name },
        spec,
      });
    }
    const { out, err } = await rig.run('actor redeliver --all');
    expect(out.match(/\w+(?= redelivered)/g)).toEqual(['same', 'initial']);
    expect(err.match(/(?<=skipped )\w+/g)).toEqual(['gone', 'replaced', 'cancelled']);
    await actor.forceDelete();
  } finally {
    await service.stop();
    await rig.stop();
  }
});
