// How the NATS API resolves and validates a stream request before it forwards it to a node.

import { resolveStreamTarget } from '../../../actors/pod/stream-target.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';

function pod(containers: readonly string[], more: object = {}, annotations?: Record<string, string>): Pod {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'web', namespace: 'default', uid: 'u1', annotations },
    spec: { nodeName: 'n1', containers: containers.map((name) => ({ name })), ...more },
  } as Pod;
}

const target = { uid: 'u1', namespace: 'default', name: 'web' };
const defaultContainerAnnotation = { 'kubectl.kubernetes.io/default-container': 'b' };

test.each([
  [pod(['a']), undefined, { ...target, container: 'a' }],
  [pod(['a', 'b']), { container: 'b', command: ['x'] }, { ...target, container: 'b', command: ['x'] }],
  [pod(['a', 'b'], {}, defaultContainerAnnotation), {}, { ...target, container: 'b' }],
  [pod(['a'], { initContainers: [{ name: 'i' }] }), { container: 'i' }, { ...target, container: 'i' }],
  [pod(['a']), { container: '', uid: 'another', namespace: 'x', name: 'y' }, { ...target, container: 'a' }],
])("routes to the pod's node and selects the container: %#", (object, request, body) => {
  expect(resolveStreamTarget('exec', object, request)).toEqual({ node: 'n1', body });
});

test('port-forward targets the pod without selecting a container', () => {
  const resolved = resolveStreamTarget('portforward', pod(['a', 'b']), { port: 80 });
  expect(resolved).toEqual({ node: 'n1', body: { ...target, port: 80 } });
});

test.each([
  [pod(['a'], { nodeName: undefined }), {}, 'pod web does not have a host assigned'],
  [pod(['a']), { container: 'x' }, 'container x is not valid for pod web'],
  [pod(['a', 'b']), {}, 'a container name must be specified for pod web, choose one of: [a b]'],
  [pod(['a']), 'text', 'the body of the request must be an object'],
  [pod(['a']), [], 'the body of the request must be an object'],
])('rejects an invalid stream request: %#', (object, request, message) => {
  expect(() => resolveStreamTarget('exec', object, request)).toThrow(message);
});
