// The Node state machine as a graph: every state is reachable and deletable. Also covers how events change conditions,
// taints and evictions.

import { Stepper } from '../../../actors/machines/index.ts';
import type { Step } from '../../../actors/machines/xstate/step.ts';
import type { NodeContext } from '../../../actors/node/context.ts';
import { nodeMachine } from '../../../actors/node/machine.ts';
import { nodeStatus } from '../../../actors/node/status.ts';
import type { KubeObject } from '../../../schemas/object.ts';

const stepper = new Stepper<NodeContext>(nodeMachine);
const object = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1', uid: 'u' }, spec: {} };
const described = (ready: string, at = 1_000) => ({
  type: 'node.described',
  status: {
    conditions: [
      { type: 'DiskPressure', status: 'False' },
      { type: 'Ready', status: ready, reason: 'Said' },
    ],
  },
  at,
});
const cidr = { type: 'node.cidrClaimed', cidr: '10.244.1.0/24', at: 2_000 };
const silent = { type: 'node.silent', at: 60_000 };
const resumed = { type: 'node.heard', at: 90_000 };
const evict = { type: 'node.evict', at: 70_000 };
const spare = { type: 'node.spare', at: 80_000 };

const PATHS: Record<string, object[]> = {
  undescribed: [],
  claiming: [described('True')],
  ready: [described('True'), cidr],
  silent: [described('True'), cidr, silent],
  gone: [described('True'), cidr, { type: 'object.deleted', at: 1 }],
};

function walk(events: object[]): Step<NodeContext> {
  let state: Step<NodeContext> = stepper.start({ object } as never);
  for (const event of events) state = stepper.step(state, event as never);
  return state;
}

const node = (step: Step<NodeContext>) => step.context.object as KubeObject<{ taints?: any[] }>;
const taints = (step: Step<NodeContext>) =>
  (node(step).spec?.taints ?? []).map(
    ({ key, effect }) => `${key.replace('node.kubernetes.io/', '')}:${effect}`,
  );

test('adds valid, permitted CSI topology labels without overwriting existing labels', () => {
  const labels = { 'example.com/rack': '1' };
  const created = { ...object, metadata: { ...object.metadata, labels } };
  const topology = {
    'example.com/rack': '2',
    'example.com/zone': 'a',
    'topology.kubernetes.io/zone': 'a',
    'node-restriction.kubernetes.io/zone': 'a',
    'example.com/region': 'not a label',
  };
  const step = stepper.step(stepper.start({ object: created } as never), {
    ...described('True'),
    topology,
  } as never);
  expect(node(step).metadata.labels).toEqual({
    'example.com/rack': '1',
    'example.com/zone': 'a',
    'topology.kubernetes.io/zone': 'a',
  });
});

test('the test paths cover every state of the machine', () => {
  expect(Object.keys(PATHS).sort()).toEqual(Object.keys(nodeMachine.states).sort());
});

test.each(Object.entries(PATHS))('%s is reachable and can be deleted', (state, events) => {
  const reached = walk(events);
  expect(reached.value).toBe(state);
  expect(stepper.step(reached, { type: 'object.deleted', at: 2 } as never).value).toBe('gone');
});

test('a new node has the not-ready taint until its agent reports Ready and it has a pod CIDR', () => {
  expect(taints(walk([{ type: 'object.created', at: 1 }]))).toEqual(['not-ready:NoSchedule']);
  expect(taints(walk([described('True')]))).toEqual(['not-ready:NoSchedule']);
  expect(taints(walk(PATHS.ready!))).toEqual([]);
  expect(taints(walk([described('False'), cidr]))).toEqual(['not-ready:NoSchedule']);
});

test("sets the agent's conditions to Unknown when heartbeats stop", () => {
  const status = nodeStatus(walk(PATHS.silent!)) as { conditions: any[] };
  expect(status.conditions.map(({ type, status: value }) => `${type}:${value}`)).toEqual([
    'MemoryPressure:Unknown',
    'DiskPressure:Unknown',
    'PIDPressure:Unknown',
    'Ready:Unknown',
  ]);
  expect(status.conditions[3]).toMatchObject({ lastTransitionTime: '1970-01-01T00:01:00Z' });
});

test('node.evict adds NoExecute, node.spare removes it, and a recovered node is not evicted', () => {
  const lost = walk([...PATHS.silent!, evict]);
  expect(taints(lost)).toEqual(['unreachable:NoSchedule', 'unreachable:NoExecute']);
  expect((lost.context as NodeContext).evictedAt).toBe(70_000);
  expect(stepper.step(lost, evict as never).changed).toBe(false);
  const spared = stepper.step(lost, spare as never);
  expect(taints(spared)).toEqual(['unreachable:NoSchedule']);
  expect(stepper.step(spared, spare as never).changed).toBe(false);
  for (const back of [resumed, described('True', 95_000)]) {
    const ready = stepper.step(lost, back as never);
    expect([ready.value, taints(ready)]).toEqual(['ready', []]);
    expect((ready.context as NodeContext).evictedAt).toBe(70_000);
  }
  expect(stepper.step(walk(PATHS.ready!), evict as never).changed).toBe(false);
});

test('evicts a NotReady node too, and switches its taints to unreachable when heartbeats stop', () => {
  const unready = walk([...PATHS.ready!, described('False', 5_000), evict]);
  expect(taints(unready)).toEqual(['not-ready:NoSchedule', 'not-ready:NoExecute']);
  expect(taints(stepper.step(unready, silent as never))).toEqual([
    'unreachable:NoSchedule',
    'unreachable:NoExecute',
  ]);
  expect(taints(stepper.step(unready, described('True', 9_000) as never))).toEqual([]);
});

test('restores condition taints after a user replaces the taints', () => {
  const lost = walk(PATHS.silent!);
  const mine = { key: 'mine', effect: 'NoSchedule' as const };
  const edited = {
    ...lost,
    context: { ...lost.context, object: { ...node(lost), spec: { taints: [mine] } } },
  };
  const after = stepper.step(edited, { type: 'object.changed', at: 3 } as never);
  expect(taints(after)).toEqual(['mine:NoSchedule', 'unreachable:NoSchedule']);
});

test('ignores a status report that arrives after a newer one, but not that of a restarted agent', () => {
  const report = (ready: string, agentStartedAt: number, counter: number) => ({
    ...described(ready),
    report: { agentStartedAt, counter },
  });
  const late = [report('True', 5, 2), cidr, report('False', 5, 1)];
  expect(taints(walk(late))).toEqual([]);
  expect(taints(walk([...late, report('False', 9, 1)]))).toEqual(['not-ready:NoSchedule']);
});
