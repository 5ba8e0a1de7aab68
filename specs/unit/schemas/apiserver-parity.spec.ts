// Zero values that kube-apiserver 1.34 accepts, and values that it rejects.
import { KINDS } from '../../../schemas/built-in-kinds.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { validate } from '../../../schemas/validate.ts';
import { job, statefulSet } from '../../support/workloads.ts';

function stored(kind: string, fields: object): any {
  const { apiVersion } = KINDS.find((one) => one.kind === kind)!;
  return orThrow(validate({ apiVersion, kind, metadata: { name: 'x' }, ...fields }, { strict: true })).object;
}

const pod = (container: object, spec: object = {}) => ({
  spec: { containers: [{ name: 'c', image: 'a', ...container }], ...spec },
});
const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
const volume = (csi: object) => ({
  spec: {
    accessModes: ['ReadWriteOnce'],
    capacity: { storage: '1Gi' },
    csi: { driver: 'a', volumeHandle: 'a', ...csi },
  },
});
const ports = [{ port: 80 }];

test.each<[string, object, object]>([
  ['Pod', pod({ tty: false, args: [], workingDir: '' }, { nodeName: '', preemptionPolicy: '' }), pod({})],
  ['Pod', pod({ args: [null] }), pod({ args: [''] })],
  [
    'Pod',
    pod({ lifecycle: { preStop: { sleep: {} } } }),
    pod({ lifecycle: { preStop: { sleep: { seconds: 0 } } } }),
  ],
  ['Service', { spec: { ports, sessionAffinityConfig: {}, selector: {}, type: '' } }, { spec: { ports } }],
  ['EndpointSlice', { addressType: 'IPv4', endpoints: null }, { addressType: 'IPv4', endpoints: [] }],
  ['PersistentVolumeClaim', { spec: { ...claim, dataSource: {}, volumeName: '' } }, { spec: claim }],
  ['PriorityClass', { globalDefault: false }, { value: 0 }],
  ['Job', job({ podFailurePolicy: {} }), job({ podFailurePolicy: { rules: [] } })],
  [
    'NetworkPolicy',
    { spec: { podSelector: { matchLabels: {} }, egress: [] } },
    { spec: { podSelector: {} } },
  ],
])('normalizes the zero values of %s %j as kube-apiserver does', (kind, given, same) => {
  expect(stored(kind, given)).toEqual(stored(kind, same));
});

test.each<[string, object]>([
  ['Pod', pod({ securityContext: { runAsUser: 0, privileged: false } }, { nodeSelector: { a: '' } })],
  ['PersistentVolumeClaim', { spec: { ...claim, storageClassName: '' } }],
  ['PodDisruptionBudget', { spec: { maxUnavailable: 0, selector: {} } }],
  ['NetworkPolicy', { spec: { podSelector: {}, ingress: [{}, { from: [{ namespaceSelector: {} }] }] } }],
])('%s keeps the zero values of pointers, lists and maps in %j', (kind, given) => {
  expect(stored(kind, given)).toMatchObject(given);
});

test.each<[string, string, object]>([
  ['StatefulSet', 'spec.serviceName: Invalid', statefulSet(1, { serviceName: 'a.b' })],
  ['StatefulSet', 'metadata.name: Required', statefulSet(1, { volumeClaimTemplates: [{ spec: claim }] })],
  ['Node', 'must be a valid CIDR', { spec: { podCIDR: '10.0.0.0' } }],
  ['Endpoints', 'nodeName: Invalid', { subsets: [{ addresses: [{ ip: '10.0.0.1', nodeName: 'N 1' }] }] }],
  ['PersistentVolume', 'spec.csi.driver: Invalid', volume({ driver: 'a b' })],
  ['PersistentVolume', 'nodePublishSecretRef.name: Required', volume({ nodePublishSecretRef: {} })],
  [
    'StorageClass',
    'values: Required',
    { provisioner: 'a', allowedTopologies: [{ matchLabelExpressions: [{ key: 'a', values: [] }] }] },
  ],
])('an invalid %s is rejected with %s', (kind, message, given) => {
  expect(() => stored(kind, given)).toThrow(message);
});
