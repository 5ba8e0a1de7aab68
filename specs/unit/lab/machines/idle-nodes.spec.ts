// A fault of a whole machine warns if it has missed all pods.
import { ObjectIndex } from '../../../../lab/engine/objects.ts';
import { idleNodeWarning } from '../../../../lab/machines/scenario/idle-nodes.ts';

const nodes = (...names: string[]) => names.map((name) => ({ kind: 'Node' as const, name }));

test('a fault warns only if other nodes have pods, and none of its targets has one', () => {
  const objects = new ObjectIndex();
  const add = (nodeName: string, phase: string, volumes: object[] = []) => {
    const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: nodeName }, spec: { nodeName, volumes } };
    objects.set({ key: nodeName, object: { ...pod, status: { phase } } });
  };
  const kill = (...names: string[]) =>
    idleNodeWarning({ type: 'node-kill' }, { targets: nodes(...names) }, objects);
  expect(kill('n1')).toBeUndefined();
  add('n1', 'Succeeded');
  add('n2', 'Running');
  add('n3', 'Succeeded', [{ persistentVolumeClaim: { claimName: 'data' } }]);
  expect(kill('n1')).toContain('hit only n1, which ran no pod');
  expect([kill('n1', 'n2'), kill('n3')]).toEqual([undefined, undefined]);
  const sides = { targets: nodes('n1'), peers: nodes('n2') };
  expect(idleNodeWarning({ type: 'partition' }, sides, objects)).toBeUndefined();
});
