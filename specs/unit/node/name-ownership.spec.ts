// Which machine holds a node name: the first one, until its heartbeats stop. Also covers the resulting Events and that
// the epoch only increases.

import { Stepper } from '../../../actors/machines/index.ts';
import type { Step } from '../../../actors/machines/xstate/step.ts';
import { nodeActor } from '../../../actors/node/actor.ts';
import type { NodeContext } from '../../../actors/node/context.ts';
import { isContested, NAME_CONFLICT_MS } from '../../../actors/node/holder.ts';
import { nodeMachine } from '../../../actors/node/machine.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import { shardOf } from '../../../messaging/identity.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';

const Node = nodeActor('10.244.0.0/16');
const stepper = new Stepper(nodeMachine);
const object = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1', uid: 'u' }, spec: {} };
const claim = (machine: string, at: number, boot = 'b1') => ({
  type: 'node.claim',
  machine,
  boot,
  address: `10.0.0.${machine}`,
  at,
});
const described = {
  type: 'node.described',
  status: { conditions: [{ type: 'Ready', status: 'True' }] },
  at: 2,
};
const cidr = { type: 'node.cidrClaimed', cidr: '10.244.1.0/24', at: 3 };

function walk(events: object[], from: Step = stepper.start({ object } as never)): Step {
  let state = from;
  for (const event of events) state = stepper.step(state, event as never);
  return state;
}

const ready = () => walk([claim('1', 1_000), described, cidr]);
const silent = () => walk([{ type: 'node.silent', at: 60_000 }], ready());
const contextOf = (step: Step) => step.context as NodeContext;
const eventsOf = (step: Step) =>
  step.effects.filter(({ type }) => type === 'note').map(({ params }) => params as any);
const replyTo = (step: Step, event: object) => Node.reply!(event as never, {} as never, step.context);

test('grants the name to the first machine, without an Event', () => {
  const first = walk([claim('1', 1_000)]);
  expect(contextOf(first)).toMatchObject({
    holder: { machine: '1', boot: 'b1', address: '10.0.0.1' },
    epoch: 1_000,
  });
  expect(eventsOf(first)).toEqual([]);
  expect(replyTo(first, claim('1', 1_000))).toEqual({ granted: true, epoch: 1_000 });
  expect(walk([claim('1', 9_000)], first).changed).toBe(false);
});

test('gives the first machine ten seconds to become ready before another can take the name', () => {
  const first = walk([claim('1', 1_000)]);
  expect(replyTo(walk([claim('2', 11_000)], first), claim('2', 11_000))).toMatchObject({ granted: false });
  const idle = walk([claim('2', 11_001)], first);
  expect(replyTo(idle, claim('2', 11_001))).toEqual({ granted: true, epoch: 11_001 });
});

test('returns the grant in the reply to the first claim', async () => {
  const world = new KernelWorld().withKinds(POD_KINDS);
  await world.host('h1');
  const node = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1' } };
  await world.clock.until(world.client().create(node));
  const id = { plural: 'nodes', namespace: '', name: 'n1' };
  const subject = subjectsOf('spec').fromNode('n1').mail(shardOf(id, 64), id);
  const request = encode({ type: 'node.claim', machine: 'm', boot: '' });
  const bus = world.network.bus('machine');
  const { data } = await world.clock.until(bus.request(subject, request, { timeoutMs: 1_000 }));
  expect(decode(data)).toEqual({ granted: true, epoch: expect.any(Number) });
});

test('refuses another machine while the holder sends heartbeats, and records one Event', () => {
  const contested = walk([claim('2', 5_000)], ready());
  expect(contextOf(contested)).toMatchObject({
    holder: { machine: '1' },
    epoch: 1_000,
    contender: { machine: '2' },
  });
  expect(replyTo(contested, claim('2', 5_000))).toEqual({ granted: false, holder: '10.0.0.1' });
  expect(replyTo(contested, claim('1', 5_000))).toEqual({ granted: true, epoch: 1_000 });
  expect(eventsOf(contested)).toEqual([
    {
      type: 'Warning',
      reason: 'NodeNameConflict',
      message:
        'another machine at 10.0.0.2 cannot register as node n1 while the current one at 10.0.0.1 is sending heartbeats: give it another name',
    },
  ]);
  expect(walk([claim('2', 6_000)], contested).changed).toBe(false);
  expect(walk([claim('2', 5_000 + NAME_CONFLICT_MS)], contested).changed).toBe(true);
  expect(isContested(contextOf(contested), 5_000 + NAME_CONFLICT_MS)).toBe(true);
  expect(isContested(contextOf(contested), 5_001 + NAME_CONFLICT_MS)).toBe(false);
});

test("grants the name to another machine with a higher epoch after the holder's heartbeats stop", () => {
  const taken = walk([claim('2', 70_000)], silent());
  expect(contextOf(taken)).toMatchObject({ holder: { machine: '2' }, epoch: 70_000 });
  expect(taken.value).toBe('silent');
  expect(eventsOf(taken)[0]).toMatchObject({
    reason: 'NodeReplaced',
    message:
      'Node n1 was replaced by another machine at 10.0.0.2; the previous one at 10.0.0.1 stopped sending heartbeats',
  });
  expect(replyTo(taken, claim('1', 70_000))).toEqual({ granted: false, holder: '10.0.0.2' });
  // A host with a slow clock does not lower the epoch.
  expect(contextOf(walk([claim('3', 500)], taken)).epoch).toBe(70_001);
});

test('treats a rebooted machine as a new holder of the node name, and records a Rebooted Event', () => {
  expect(replyTo(ready(), claim('1', 5_000, 'b2'))).toEqual({
    granted: false,
    holder: '10.0.0.1',
    isSameMachine: true,
  });
  const booted = walk([claim('1', 70_000, 'b2')], silent());
  expect(contextOf(booted)).toMatchObject({ holder: { machine: '1', boot: 'b2' }, epoch: 70_000 });
  expect(eventsOf(booted)[0]).toEqual({
    type: 'Warning',
    reason: 'Rebooted',
    message: 'Node n1 has been rebooted, boot id: b2',
  });
});

test('grants an unclaimed node to the first machine, even if the node is already ready', () => {
  const old = walk([described, cidr]);
  expect(old.value).toBe('ready');
  expect(contextOf(walk([claim('1', 5_000)], old))).toMatchObject({ holder: { machine: '1' }, epoch: 5_000 });
});
