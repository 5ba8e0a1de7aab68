// Pods without spread constraints are spread over nodes and zones by their controller or their Services.

import { podInfoOf } from '../../../../actors/pod/scheduling/parse-pod.ts';
import {
  nodeObject,
  type PodParts,
  podObject,
  SchedulingFixture,
} from '../../../support/scheduling-fixture.ts';

const requests = { cpu: '50m', memory: '64Mi' };
const ownedBy = (kind: string, uid = 'owner') => ({
  metadata: { ownerReferences: [{ kind, uid, name: 'web', controller: true }] },
});

/** By resources alone, n2 is the better node. */
function uneven(): SchedulingFixture {
  const fixture = new SchedulingFixture(nodeObject('n1'), nodeObject('n2'));
  fixture.bind(podObject('tenant', { requests: { cpu: '300m', memory: '1Gi' } }), 'n1');
  return fixture;
}

function place(fixture: SchedulingFixture, count: number, parts: PodParts): string[] {
  return Array.from({ length: count }, () => {
    const pod = podObject(`web-${fixture.revision}`, { requests, ...parts });
    const [best] = fixture.ranked(pod);
    fixture.bind(pod, best!);
    return best!;
  });
}

test.each(['ReplicaSet', 'StatefulSet', 'ReplicationController'])('spreads the pods of a %s', (kind) => {
  expect(place(uneven(), 4, ownedBy(kind))).toEqual(['n2', 'n1', 'n2', 'n1']);
});

test('does not spread the pods of a Job, or pods with constraints of their own', () => {
  expect(place(uneven(), 2, ownedBy('Job'))).toEqual(['n2', 'n2']);
  const own = { maxSkew: 9, topologyKey: 'kubernetes.io/hostname', whenUnsatisfiable: 'DoNotSchedule' };
  const spec = { topologySpreadConstraints: [own] };
  expect(place(uneven(), 2, { ...ownedBy('ReplicaSet'), spec })).toEqual(['n2', 'n2']);
});

test('spreads the backends of a Service while it exists', () => {
  const fixture = uneven();
  const labels = { app: 'web' };
  const metadata = { name: 'web', namespace: 'default' };
  const service = { apiVersion: 'v1', kind: 'Service', metadata, spec: { selector: labels } };
  fixture.add(service);
  expect(place(fixture, 3, { labels })).toEqual(['n2', 'n1', 'n2']);
  fixture.remove(service);
  expect(place(fixture, 1, { labels })).toEqual(['n2']);
});

test('counts replicas that are being offered, but not terminating ones or those of other owners', () => {
  const fixture = uneven();
  const { metadata } = ownedBy('ReplicaSet');
  const terminating = { ...metadata, deletionTimestamp: '2026-01-01T00:00:00Z' };
  fixture.bind(podObject('ending', { requests, metadata: terminating }), 'n2');
  fixture.bind(podObject('other', { requests, ...ownedBy('ReplicaSet', 'other') }), 'n2');
  const [first, second] = ['first', 'second'].map((name) => podObject(name, { requests, metadata }));
  expect(fixture.ranked(second!)[0]).toBe('n2');
  fixture.table.assume(
    { namespace: 'default', name: 'first' },
    podInfoOf(first!),
    'n2',
    fixture.revision + 1,
  );
  expect(fixture.ranked(second!)[0]).toBe('n1');
});

test('spreads over zones', () => {
  const nodes = ['a1', 'a2', 'a3', 'a4', 'a5', 'b1', 'c1'].map((name) =>
    nodeObject(name, { labels: { 'topology.kubernetes.io/zone': name[0]! } }),
  );
  const placed = place(new SchedulingFixture(...nodes), 3, ownedBy('ReplicaSet'));
  expect(placed.map((name) => name[0]).sort()).toEqual(['a', 'b', 'c']);
});
