// A host's record of node usage as pods are assumed, bound and deleted, including during scheduling.

import { podInfoOf } from '../../../actors/pod/scheduling/parse-pod.ts';
import { nodeObject, podObject, SchedulingFixture } from '../../support/scheduling-fixture.ts';

const web = podObject('web', { requests: { cpu: '500m' } });
const id = { namespace: 'default', name: 'web' };

function used(fixture: SchedulingFixture): number[][] {
  return [...fixture.table.nodes].map((node) => [node.used.cpuMillis, node.used.pods]);
}

test('an assumed pod counts until the view shows its binding, and is not counted twice', () => {
  const fixture = new SchedulingFixture(nodeObject('n1'), web);
  fixture.table.assume(id, podInfoOf(web), 'n1', fixture.revision);
  expect(used(fixture)).toEqual([[500, 1]]);
  fixture.bind(web, 'n1');
  expect(used(fixture)).toEqual([[500, 1]]);
  fixture.remove(web);
  expect(used(fixture)).toEqual([[0, 0]]);
});

test('undoing an assumption frees its resources, unless the pod has been bound since', () => {
  const fixture = new SchedulingFixture(nodeObject('n1'), web);
  fixture.table.assume(id, podInfoOf(web), 'n1', fixture.revision)();
  expect(used(fixture)).toEqual([[0, 0]]);
  const undo = fixture.table.assume(id, podInfoOf(web), 'n1', fixture.revision);
  fixture.bind(web, 'n1');
  undo();
  expect(used(fixture)).toEqual([[500, 1]]);
});

test('does not count an assumed pod that was deleted or replaced during scheduling', () => {
  const fixture = new SchedulingFixture(nodeObject('n1'), web);
  fixture.remove(web);
  fixture.table.assume(id, podInfoOf(web), 'n1', fixture.revision);
  expect(used(fixture)).toEqual([[0, 0]]);
  fixture.add(podObject('web', { metadata: { uid: 'another' } }));
  fixture.table.assume(id, podInfoOf(web), 'n1', fixture.revision);
  expect(used(fixture)).toEqual([[0, 0]]);
});

test('keeps an assumption when the record being scheduled reaches the view late', () => {
  const fixture = new SchedulingFixture(nodeObject('n1'));
  // The record is stored as the next revision, and the host acts before its view has it.
  fixture.table.assume(id, podInfoOf(web), 'n1', fixture.revision + 1);
  expect(used(fixture)).toEqual([[500, 1]]);
  fixture.add(web);
  expect(used(fixture)).toEqual([[500, 1]]);
  // A later unbound record means that the offer was not granted.
  fixture.add(web);
  expect(used(fixture)).toEqual([[0, 0]]);
});

test('emits requeue triggers only for changes that can help a pending pod', () => {
  const fixture = new SchedulingFixture(nodeObject('n1'), web);
  const triggers: object[] = [];
  const off = fixture.table.onRequeueTrigger((trigger) => triggers.push(trigger));
  const after = (change: () => void) => {
    change();
    return triggers.splice(0);
  };
  expect(after(() => fixture.add(nodeObject('n2')))).toEqual([{ hint: 'node', node: 'n2' }]);
  // Heartbeat and image changes trigger nothing.
  const images = [{ names: ['docker.io/library/nginx:latest'], sizeBytes: 1 }];
  const heartbeat = { conditions: [{ type: 'Ready', status: 'True', lastHeartbeatTime: 'later' }] };
  expect(after(() => fixture.add(nodeObject('n2', { status: { images, ...heartbeat } })))).toEqual([]);
  const undo = fixture.table.assume(id, podInfoOf(web), 'n1', fixture.revision);
  expect(after(undo)).toEqual([{ hint: 'offerRefused', node: 'n1' }]);
  expect(after(() => fixture.bind(web, 'n1'))).toEqual([{ hint: 'pods' }]);
  expect(after(() => fixture.bind(web, 'n1'))).toEqual([]);
  expect(after(() => fixture.remove(web))).toEqual([{ hint: 'room', node: 'n1' }, { hint: 'pods' }]);
  off();
  expect(after(() => fixture.add(nodeObject('n3')))).toEqual([]);
});

test('an updated node keeps its usage, and a deleted node is not a candidate', () => {
  const fixture = new SchedulingFixture(nodeObject('n1'));
  fixture.bind(web, 'n1');
  fixture.add(nodeObject('n1', { allocatable: { cpu: '8' } }));
  expect(used(fixture)).toEqual([[500, 1]]);
  expect(fixture.table.node('n1')!.allocatable.cpuMillis).toBe(8_000);
  fixture.remove(nodeObject('n1'));
  expect(used(fixture)).toEqual([]);
  fixture.add(nodeObject('n1'));
  expect(used(fixture)).toEqual([[500, 1]]);
});
