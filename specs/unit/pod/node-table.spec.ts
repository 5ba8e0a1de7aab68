// A host's record of node usage as pods are assumed, bound and deleted, including during scheduling.
import { wantedOf } from '../../../actors/pod/scheduling/wanted.ts';
import { nodeObject, podObject, SpecScene } from '../../support/scene.ts';

const web = podObject('web', { requests: { cpu: '500m' } });
const id = { namespace: 'default', name: 'web' };

function used(scene: SpecScene): number[][] {
  return [...scene.table.nodes].map((node) => [node.used.cpuMillis, node.used.pods]);
}

test("an assumed pod counts until the view shows its binding, and is not counted twice", () => {
  const scene = new SpecScene(nodeObject('n1'), web);
  scene.table.expect(id, wantedOf(web), 'n1', scene.revision);
  expect(used(scene)).toEqual([[500, 1]]);
  scene.bind(web, 'n1');
  expect(used(scene)).toEqual([[500, 1]]);
  scene.remove(web);
  expect(used(scene)).toEqual([[0, 0]]);
});

test("undoing an assumption frees its resources, unless the pod has been bound since", () => {
  const scene = new SpecScene(nodeObject('n1'), web);
  scene.table.expect(id, wantedOf(web), 'n1', scene.revision)();
  expect(used(scene)).toEqual([[0, 0]]);
  const takeBack = scene.table.expect(id, wantedOf(web), 'n1', scene.revision);
  scene.bind(web, 'n1');
  takeBack();
  expect(used(scene)).toEqual([[500, 1]]);
});

test("does not count an assumed pod that was deleted or replaced during scheduling", () => {
  const scene = new SpecScene(nodeObject('n1'), web);
  scene.remove(web);
  scene.table.expect(id, wantedOf(web), 'n1', scene.revision);
  expect(used(scene)).toEqual([[0, 0]]);
  scene.show(podObject('web', { metadata: { uid: 'another' } }));
  scene.table.expect(id, wantedOf(web), 'n1', scene.revision);
  expect(used(scene)).toEqual([[0, 0]]);
});

test("keeps an assumption when the record being scheduled reaches the view late", () => {
  const scene = new SpecScene(nodeObject('n1'));
  // The record is stored as the next revision, and the host acts before its view has it.
  scene.table.expect(id, wantedOf(web), 'n1', scene.revision + 1);
  expect(used(scene)).toEqual([[500, 1]]);
  scene.show(web);
  expect(used(scene)).toEqual([[500, 1]]);
  // A later unbound record means that the offer was not granted.
  scene.show(web);
  expect(used(scene)).toEqual([[0, 0]]);
});

test("emits requeue triggers only for changes that can help a pending pod", () => {
  const scene = new SpecScene(nodeObject('n1'), web);
  const stirs: object[] = [];
  const off = scene.table.onStir((stir) => stirs.push(stir));
  const after = (change: () => void) => {
    change();
    return stirs.splice(0);
  };
  expect(after(() => scene.show(nodeObject('n2')))).toEqual([{ help: 'node', node: 'n2' }]);
  // Heartbeat and image changes trigger nothing.
  const images = [{ names: ['docker.io/library/nginx:latest'], sizeBytes: 1 }];
  const heard = { conditions: [{ type: 'Ready', status: 'True', lastHeartbeatTime: 'later' }] };
  expect(after(() => scene.show(nodeObject('n2', { status: { images, ...heard } })))).toEqual([]);
  const takeBack = scene.table.expect(id, wantedOf(web), 'n1', scene.revision);
  expect(after(takeBack)).toEqual([{ help: 'promise', node: 'n1' }]);
  expect(after(() => scene.bind(web, 'n1'))).toEqual([{ help: 'pods' }]);
  expect(after(() => scene.bind(web, 'n1'))).toEqual([]);
  expect(after(() => scene.remove(web))).toEqual([{ help: 'room', node: 'n1' }, { help: 'pods' }]);
  off();
  expect(after(() => scene.show(nodeObject('n3')))).toEqual([]);
});

test("an updated node keeps its usage, and a deleted node is not a candidate", () => {
  const scene = new SpecScene(nodeObject('n1'));
  scene.bind(web, 'n1');
  scene.show(nodeObject('n1', { allocatable: { cpu: '8' } }));
  expect(used(scene)).toEqual([[500, 1]]);
  expect(scene.table.node('n1')!.allocatable.cpuMillis).toBe(8_000);
  scene.remove(nodeObject('n1'));
  expect(used(scene)).toEqual([]);
  scene.show(nodeObject('n1'));
  expect(used(scene)).toEqual([[500, 1]]);
});
