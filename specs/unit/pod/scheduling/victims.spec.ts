// Preemption victim selection: as few pods as possible, with the lowest priority, on the node where it costs least.

import fc from 'fast-check';
import { planPreemption } from '../../../../actors/pod/preemption.ts';
import { podInfoOf } from '../../../../actors/pod/scheduling/parse-pod.ts';
import { victimsOn } from '../../../../actors/pod/scheduling/victims.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import {
  nodeObject,
  type PodParts,
  podObject,
  SchedulingFixture,
} from '../../../support/scheduling-fixture.ts';

const ranked = (name: string, priority: number, cpu: string, more: PodParts = {}): Pod =>
  podObject(name, { ...more, requests: { cpu }, spec: { priority, ...more.spec } });

const startedAt = (hour: number) => ({ status: { startTime: `2026-01-01T0${hour}:00:00Z` } });

function plan(fixture: SchedulingFixture, pod: Pod) {
  const podInfo = podInfoOf(pod);
  const { refused } = fixture.choose(pod);
  const { nominated, victims, preemptionMessage } = planPreemption(
    podInfo,
    { priority: 0, preemptionPolicy: 'PreemptLowerPriority', ...pod.spec },
    refused,
    fixture.table,
    fixture.view,
  );
  return { nominated, victims: victims?.map(({ uid }) => uid.slice(4)), preemptionMessage };
}

test('selects the fewest victims, with the lowest priorities', () => {
  const fixture = new SchedulingFixture(nodeObject('n'));
  fixture.bind(ranked('a', 5, '1'), 'n');
  fixture.bind(ranked('b', 1, '1'), 'n');
  fixture.bind(ranked('c', 3, '1'), 'n');
  fixture.bind(ranked('d', 2, '1'), 'n');
  expect(plan(fixture, ranked('high', 10, '2'))).toEqual({
    nominated: 'n',
    victims: ['d', 'b'],
    preemptionMessage: undefined,
  });
});

test('preempts one large low-priority pod instead of also a higher-priority one', () => {
  const fixture = new SchedulingFixture(nodeObject('n'));
  fixture.bind(ranked('large', 1, '3'), 'n');
  fixture.bind(ranked('small', 2, '1'), 'n');
  expect(plan(fixture, ranked('high', 10, '2')).victims).toEqual(['large']);
});

test.each([
  ['pods of equal priority', 5],
  ['pods of higher priority', 6],
])('never preempts %s', (_what, priority) => {
  const fixture = new SchedulingFixture(nodeObject('n'));
  fixture.bind(ranked('a', priority, '4'), 'n');
  expect(plan(fixture, ranked('high', 5, '2'))).toEqual({
    nominated: undefined,
    victims: undefined,
    preemptionMessage: undefined,
  });
});

test('finds a victim on the last of many nodes when all other pods have a higher priority', () => {
  const names = Array.from({ length: 200 }, (_, index) => `n${index}`);
  const fixture = new SchedulingFixture(...names.map((name) => nodeObject(name)));
  for (const name of names) fixture.bind(ranked(`on-${name}`, name === 'n199' ? 1 : 20, '4'), name);
  expect(plan(fixture, ranked('high', 10, '2')).victims).toEqual(['on-n199']);
});

test('does not preempt on a node that is too small or has an untolerated taint', () => {
  const fixture = new SchedulingFixture(
    nodeObject('small', { allocatable: { cpu: '1' } }),
    nodeObject('tainted', { spec: { taints: [{ key: 'gpu', effect: 'NoSchedule' }] } }),
  );
  for (const node of ['small', 'tainted']) fixture.bind(ranked(`on-${node}`, 1, '1'), node);
  expect(plan(fixture, ranked('high', 10, '2')).nominated).toBeUndefined();
});

test('picks the node by the lowest victim priority, then the fewest victims, then the latest start', () => {
  const fixture = new SchedulingFixture(...['x', 'y', 'z'].map((name) => nodeObject(name)));
  fixture.bind(ranked('x1', 3, '4'), 'x');
  fixture.bind(ranked('y1', 2, '2'), 'y');
  fixture.bind(ranked('y2', 2, '2'), 'y');
  fixture.bind(ranked('z1', 2, '4', startedAt(1)), 'z');
  expect(plan(fixture, ranked('high', 10, '4')).nominated).toBe('z');
  fixture.add(nodeObject('w'));
  fixture.bind(ranked('w1', 2, '4', startedAt(2)), 'w');
  expect(plan(fixture, ranked('high', 10, '4')).nominated).toBe('w');
});

test('keeps the longer-running of two pods with equal priority', () => {
  const fixture = new SchedulingFixture(nodeObject('n'));
  fixture.bind(ranked('old', 1, '2', startedAt(1)), 'n');
  fixture.bind(ranked('young', 1, '2', startedAt(2)), 'n');
  expect(plan(fixture, ranked('high', 10, '2')).victims).toEqual(['young']);
});

const budget = (app: string, disruptionsAllowed: number): KubeObject =>
  ({
    apiVersion: 'policy/v1',
    kind: 'PodDisruptionBudget',
    metadata: { name: app, namespace: 'default' },
    spec: { selector: { matchLabels: { app } } },
    status: { disruptionsAllowed },
  }) as KubeObject;

test('avoids violating a disruption budget if possible, and violates it otherwise', () => {
  const fixture = new SchedulingFixture(nodeObject('n'), budget('kept', 0));
  fixture.bind(ranked('kept', 1, '2', { labels: { app: 'kept' } }), 'n');
  fixture.bind(ranked('free', 2, '2'), 'n');
  expect(plan(fixture, ranked('high', 10, '2')).victims).toEqual(['free']);
  expect(plan(fixture, ranked('high', 10, '4')).victims).toEqual(['free', 'kept']);
  fixture.add(nodeObject('other'));
  fixture.bind(ranked('more', 5, '4'), 'other');
  expect(plan(fixture, ranked('high', 10, '4')).nominated).toBe('other');
  fixture.add(budget('kept', 1));
  expect(plan(fixture, ranked('high', 10, '2')).victims).toEqual(['kept']);
});

test('preempts pods whose anti-affinity excludes the new pod', () => {
  const term = { topologyKey: 'kubernetes.io/hostname', labelSelector: { matchLabels: { app: 'web' } } };
  const spec = { affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term] } } };
  const fixture = new SchedulingFixture(nodeObject('n'));
  fixture.bind(ranked('shy', 1, '1', { spec }), 'n');
  fixture.bind(ranked('other', 1, '1'), 'n');
  expect(plan(fixture, ranked('high', 10, '1', { labels: { app: 'web' } })).victims).toEqual(['shy']);
});

test('selects no more victims while they terminate, and reserves their resources against pods of no higher priority', () => {
  const fixture = new SchedulingFixture(nodeObject('n'), nodeObject('m'));
  fixture.bind(ranked('a', 1, '4'), 'm');
  fixture.bind(ranked('b', 2, '4', { metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } }), 'n');
  const high = ranked('high', 10, '3', { status: { nominatedNodeName: 'n' } });
  fixture.add(high);
  expect(plan(fixture, high)).toEqual({
    nominated: 'n',
    victims: ['b'],
    preemptionMessage: 'not eligible due to a terminating pod on the nominated node.',
  });
  fixture.remove(ranked('b', 2, '4'));
  expect(fixture.ranked(high)).toEqual(['n']);
  expect(fixture.refused(ranked('low', 1, '2'))).toMatchObject({ n: ['Insufficient cpu'] });
  expect(fixture.refused(ranked('equal', 10, '2'))).toMatchObject({ n: ['Insufficient cpu'] });
  expect(fixture.ranked(ranked('higher', 11, '2'))).toEqual(['n']);
  fixture.bind(high, 'n');
  fixture.remove(high);
  expect(fixture.ranked(ranked('low', 1, '2'))).toEqual(['n']);
});

test('does not preempt with preemptionPolicy Never', () => {
  const fixture = new SchedulingFixture(nodeObject('n'));
  fixture.bind(ranked('a', 1, '4'), 'n');
  expect(plan(fixture, ranked('high', 10, '2', { spec: { preemptionPolicy: 'Never' } }))).toMatchObject({
    preemptionMessage: 'not eligible due to preemptionPolicy=Never.',
  });
});

test('the victims are always sufficient and minimal', () => {
  const pods = fc.array(
    fc.record({ cpu: fc.integer({ min: 1, max: 40 }), priority: fc.integer({ min: 0, max: 9 }) }),
    { maxLength: 8 },
  );
  fc.assert(
    fc.property(
      pods,
      fc.integer({ min: 1, max: 40 }),
      fc.integer({ min: 1, max: 9 }),
      (existing, cpu, priority) => {
        const fixture = new SchedulingFixture(nodeObject('n'));
        let used = 0;
        for (const [index, one] of existing.entries()) {
          if (used + one.cpu > 40) continue;
          used += one.cpu;
          fixture.bind(ranked(`p${index}`, one.priority, `${one.cpu}00m`), 'n');
        }
        const podInfo = podInfoOf(ranked('high', priority, `${cpu}00m`));
        const found = victimsOn(
          podInfo,
          fixture.table,
          fixture.table.node('n')!,
          [...fixture.table.podsOn('n')],
          [],
        );
        const sum = (some: readonly { requests: { cpuMillis: number } }[]) =>
          some.reduce((total, { requests }) => total + requests.cpuMillis, 0);
        const free = 4_000 - used * 100;
        const lower = [...fixture.table.podsOn('n')].filter((one) => one.priority < priority);
        if (!found) {
          expect(cpu * 100 <= free || cpu * 100 > free + sum(lower)).toBe(true);
          return;
        }
        expect(found.victims.every((one) => one.priority < priority)).toBe(true);
        expect(free + sum(found.victims)).toBeGreaterThanOrEqual(cpu * 100);
        for (const one of found.victims) {
          expect(free + sum(found.victims) - one.requests.cpuMillis).toBeLessThan(cpu * 100);
        }
      },
    ),
  );
});

test('nominates another node when the nominated node becomes unreachable', () => {
  const fixture = new SchedulingFixture(nodeObject('lost'), nodeObject('other'));
  const terminating = { metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } };
  fixture.bind(ranked('gone', 1, '3', terminating), 'lost');
  fixture.bind(ranked('low', 2, '3'), 'other');
  const high = ranked('high', 10, '3', { status: { nominatedNodeName: 'lost' } });
  const preemptionMessage = 'not eligible due to a terminating pod on the nominated node.';
  expect(plan(fixture, high)).toEqual({ nominated: 'lost', victims: ['gone'], preemptionMessage });
  const taints = [{ key: 'node.kubernetes.io/unreachable', effect: 'NoSchedule' }];
  fixture.add(nodeObject('lost', { spec: { taints } }));
  expect(plan(fixture, high)).toEqual({ nominated: 'other', victims: ['low'], preemptionMessage: undefined });
});
