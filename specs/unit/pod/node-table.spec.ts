// What a host believes its nodes hold, over the life of pods that come, go, and go while they are being placed.
import { wantedOf } from '../../../actors/pod/scheduling/wanted.ts';
import { nodeObject, podObject, SpecScene } from '../../support/scene.ts';

const web = podObject('web', { requests: { cpu: '500m' } });
const id = { namespace: 'default', name: 'web' };

function used(scene: SpecScene): number[][] {
  return [...scene.table.nodes].map((node) => [node.used.cpuMillis, node.used.pods]);
}

test('a promise counts until the view shows the binding, and is not counted twice', () => {
  const scene = new SpecScene(nodeObject('n1'), web);
  scene.table.expect(id, wantedOf(web), 'n1', scene.revision);
  expect(used(scene)).toEqual([[500, 1]]);
  scene.bind(web, 'n1');
  expect(used(scene)).toEqual([[500, 1]]);
  scene.remove(web);
  expect(used(scene)).toEqual([[0, 0]]);
});

test('what a node has refused is taken back, but not what has become of it since', () => {
  const scene = new SpecScene(nodeObject('n1'), web);
  scene.table.expect(id, wantedOf(web), 'n1', scene.revision)();
  expect(used(scene)).toEqual([[0, 0]]);
  const takeBack = scene.table.expect(id, wantedOf(web), 'n1', scene.revision);
  scene.bind(web, 'n1');
  takeBack();
  expect(used(scene)).toEqual([[500, 1]]);
});

test('a promise to a pod that went while it was placed counts for nothing', () => {
  const scene = new SpecScene(nodeObject('n1'), web);
  scene.remove(web);
  scene.table.expect(id, wantedOf(web), 'n1', scene.revision);
  expect(used(scene)).toEqual([[0, 0]]);
  scene.show(podObject('web', { metadata: { uid: 'another' } }));
  scene.table.expect(id, wantedOf(web), 'n1', scene.revision);
  expect(used(scene)).toEqual([[0, 0]]);
});

test('the record that is being placed does not take its promise back when it is shown late', () => {
  const scene = new SpecScene(nodeObject('n1'));
  // The record is stored as the next revision; its host acts before its view shows it.
  scene.table.expect(id, wantedOf(web), 'n1', scene.revision + 1);
  expect(used(scene)).toEqual([[500, 1]]);
  scene.show(web);
  expect(used(scene)).toEqual([[500, 1]]);
  // A later record that is not bound: it was not granted.
  scene.show(web);
  expect(used(scene)).toEqual([[0, 0]]);
});

test('what may help a pod that waits is told, and nothing else', () => {
  const scene = new SpecScene(nodeObject('n1'), web);
  const stirs: object[] = [];
  const off = scene.table.onStir((stir) => stirs.push(stir));
  const after = (change: () => void) => {
    change();
    return stirs.splice(0);
  };
  expect(after(() => scene.show(nodeObject('n2')))).toEqual([{ help: 'node', node: 'n2' }]);
  // A heartbeat, or an image.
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

test('a node that is described anew keeps what it holds; one that is deleted is no candidate', () => {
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
