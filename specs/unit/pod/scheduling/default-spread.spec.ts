// Pods without spread constraints are spread over nodes and zones by their controller or their Services.
import { wantedOf } from '../../../../actors/pod/scheduling/wanted.ts';
import { nodeObject, type PodParts, podObject, SpecScene } from '../../../support/scene.ts';

const requests = { cpu: '50m', memory: '64Mi' };
const ownedBy = (kind: string, uid = 'owner') => ({
  metadata: { ownerReferences: [{ kind, uid, name: 'web', controller: true }] },
});

/** By resources alone, n2 is the better node. */
function uneven(): SpecScene {
  const scene = new SpecScene(nodeObject('n1'), nodeObject('n2'));
  scene.bind(podObject('tenant', { requests: { cpu: '300m', memory: '1Gi' } }), 'n1');
  return scene;
}

function place(scene: SpecScene, count: number, parts: PodParts): string[] {
  return Array.from({ length: count }, () => {
    const pod = podObject(`web-${scene.revision}`, { requests, ...parts });
    const [best] = scene.ranked(pod);
    scene.bind(pod, best!);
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
  const scene = uneven();
  const labels = { app: 'web' };
  const metadata = { name: 'web', namespace: 'default' };
  const service = { apiVersion: 'v1', kind: 'Service', metadata, spec: { selector: labels } };
  scene.show(service);
  expect(place(scene, 3, { labels })).toEqual(['n2', 'n1', 'n2']);
  scene.remove(service);
  expect(place(scene, 1, { labels })).toEqual(['n2']);
});

test('counts replicas that are being offered, but not terminating ones or those of other owners', () => {
  const scene = uneven();
  const { metadata } = ownedBy('ReplicaSet');
  const ending = { ...metadata, deletionTimestamp: '2026-01-01T00:00:00Z' };
  scene.bind(podObject('ending', { requests, metadata: ending }), 'n2');
  scene.bind(podObject('other', { requests, ...ownedBy('ReplicaSet', 'other') }), 'n2');
  const [first, second] = ['first', 'second'].map((name) => podObject(name, { requests, metadata }));
  expect(scene.ranked(second!)[0]).toBe('n2');
  scene.table.expect({ namespace: 'default', name: 'first' }, wantedOf(first!), 'n2', scene.revision + 1);
  expect(scene.ranked(second!)[0]).toBe('n1');
});

test('spreads over zones', () => {
  const nodes = ['a1', 'a2', 'a3', 'a4', 'a5', 'b1', 'c1'].map((name) =>
    nodeObject(name, { labels: { 'topology.kubernetes.io/zone': name[0]! } }),
  );
  const placed = place(new SpecScene(...nodes), 3, ownedBy('ReplicaSet'));
  expect(placed.map((name) => name[0]).sort()).toEqual(['a', 'b', 'c']);
});
