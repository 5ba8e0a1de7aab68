// Readiness gates: conditions that clients write to a pod's status, and their effect on its readiness.
import { podStatus } from '../../../actors/pod/status.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';

const GATE = 'example.com/traffic';
const ready = { type: 'Ready', status: 'True', lastTransitionTime: '2026-01-01T00:00:00Z' };
const RUNNING = { phase: 'Running', conditions: [ready, { ...ready, type: 'ContainersReady' }] };

/** Creates a pod with a readiness gate, whose node has reported its containers as ready. */
async function gated(more: object = { readinessGates: [{ conditionType: GATE }] }) {
  const world = new KernelWorld().withKinds(POD_KINDS);
  // The fake agent sends no heartbeats, so use a long timeout.
  await world.host('h1', { liveness: { silentMs: 3_600_000 } });
  const agent = await world.agent('n1', false);
  const client = world.client();
  const facts = world.facts();
  const pod = await world.clock.until(client.create(podNamed('web', more)));
  await world.clock.advance(1_000);
  await world.clock.until(agent.report(pod, RUNNING));
  const now = async () => (await world.clock.until(client.get('pods', 'default/web'))) as KubeObject;
  const conditions = async () => ((await now()).status as { conditions: any[] }).conditions;
  const write = (status: object, name = 'default/web', kind = 'pods') =>
    world.clock.until(client.patch(kind, name, { status }, { subresource: 'status' }));
  const set = (status: string) => write({ conditions: [{ type: GATE, status }] });
  return { world, agent, client, facts, pod, now, conditions, write, set };
}

const named = (list: any[], type: string) => list.find((one) => one.type === type);

test('a pod with ready containers is not Ready until its gates are True, and the message names the gate', async () => {
  const { conditions, set, facts, now, world } = await gated();
  expect(named(await conditions(), 'ContainersReady').status).toBe('True');
  expect(named(await conditions(), 'Ready')).toMatchObject({
    status: 'False',
    reason: 'ReadinessGatesNotReady',
    message: `corresponding condition of pod readiness gate "${GATE}" does not exist.`,
  });
  const before = await now();
  await world.clock.advance(60_000);
  await set('False');
  expect(named(await conditions(), 'Ready').message).toBe(
    `the status of pod readiness gate "${GATE}" is not "True", but False`,
  );
  await world.clock.advance(60_000);
  await set('True');
  const after = await conditions();
  expect(named(after, 'Ready')).toMatchObject({ status: 'True', lastTransitionTime: '2026-01-01T00:02:01Z' });
  expect(named(after, GATE)).toMatchObject({ status: 'True', lastTransitionTime: '2026-01-01T00:02:01Z' });
  expect((await now()).metadata.generation).toBe(before.metadata.generation);
  await set('False');
  expect(facts.filter((fact) => /ready$/.test(fact))).toEqual([
    'pods.default.web.ready',
    'pods.default.web.unready',
  ]);
});

test('gate conditions survive node reports, and unready containers override the gates', async () => {
  const { agent, pod, conditions, set } = await gated();
  await set('True');
  const unready = { ...ready, status: 'False', reason: 'ContainersNotReady' };
  await agent.report(pod, { ...RUNNING, conditions: [unready] });
  expect(named(await conditions(), 'Ready')).toMatchObject({ status: 'False', reason: 'ContainersNotReady' });
  expect(named(await conditions(), GATE).status).toBe('True');
  await agent.report(pod, RUNNING);
  expect(named(await conditions(), 'Ready').status).toBe('True');
});

test('an unchanged condition keeps its lastTransitionTime after an agent restart', async () => {
  const { agent, pod, conditions } = await gated({});
  const later = { ...ready, lastTransitionTime: '2026-05-05T00:00:00Z' };
  await agent.report(pod, { ...RUNNING, conditions: [later, { ...later, type: 'ContainersReady' }] });
  for (const type of ['Ready', 'ContainersReady']) {
    expect(named(await conditions(), type).lastTransitionTime).toBe('2026-01-01T00:00:00Z');
  }
});

test.each([
  [
    'one condition twice',
    {
      conditions: [
        { type: 'a', status: 'True' },
        { type: 'a', status: 'False' },
      ],
    },
    'status.conditions[1].type: Duplicate value: "a"',
  ],
  [
    'an invalid condition status',
    { conditions: [{ type: 'a', status: 'Maybe' }] },
    /status\.conditions\[0\]\.status: /,
  ],
])('rejects a status write of %s', async (_what, status, message) => {
  const { write, now } = await gated();
  const before = await now();
  await expect(write(status)).rejects.toMatchObject({
    code: 'INVALID',
    message: expect.stringMatching(
      typeof message === 'string' ? message.replace(/[[\].]/g, '\\$&') : message,
    ),
  });
  expect(await now()).toEqual(before);
});

test('an empty status patch changes nothing', async () => {
  const { write, now, client, world } = await gated();
  const before = await now();
  await write({});
  const wrong = client.patch('pods', 'default/web', {}, { subresource: 'scale' as 'status' });
  await expect(world.clock.until(wrong)).rejects.toMatchObject({ code: 'UNSUPPORTED' });
  expect(await now()).toEqual(before);
});

test("a condition of the node that a host of 0.11 has stored as a client's is shown only as the node reports it", () => {
  const throttled = { type: 'troupe.dev/throttled', status: 'True' };
  const typesWith = (conditions: object[]) => {
    const clientConditions = [throttled, { type: GATE, status: 'True' }];
    const context = { object: podNamed('web'), reported: { conditions }, clientConditions };
    return (podStatus({ context } as never).conditions as any[]).map(({ type }) => type);
  };
  expect([typesWith([throttled]), typesWith([])]).toEqual([[throttled.type, GATE], [GATE]]);
});
