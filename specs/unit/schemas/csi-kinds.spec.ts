// The defaults and validation of CSIDriver, CSINode, VolumeAttachment, VolumeAttributesClass and CSIStorageCapacity.
import { Findings } from '../../../schemas/findings.ts';
import { findKind } from '../../../schemas/kinds.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { validate } from '../../../schemas/validate.ts';

function stored(kind: string, fields: object): any {
  const object = { apiVersion: 'storage.k8s.io/v1', kind, metadata: { name: 'x' }, ...fields };
  return orThrow(validate(object, { strict: true })).object;
}

const attachment = (source: object, nodeName = 'n1') => ({ spec: { attacher: 'a', nodeName, source } });
const drivers = (...list: object[]) => ({ spec: { drivers: list } });
const driver = { name: 'a', nodeID: 'id' };

test("a CSIDriver gets Kubernetes' defaults", () => {
  expect(stored('CSIDriver', {}).spec).toEqual({
    attachRequired: true,
    fsGroupPolicy: 'ReadWriteOnceWithFSType',
    podInfoOnMount: false,
    requiresRepublish: false,
    seLinuxMount: false,
    storageCapacity: false,
    volumeLifecycleModes: ['Persistent'],
  });
  expect(stored('CSIDriver', { spec: { attachRequired: false } }).spec.attachRequired).toBe(false);
});

test.each<[string, string, object]>([
  ['CSIDriver', 'spec.fsGroupPolicy: Unsupported value', { spec: { fsGroupPolicy: 'All' } }],
  ['CSIDriver', 'tokenRequests[1].audience: Duplicate', { spec: { tokenRequests: [{}, { audience: '' }] } }],
  ['CSIDriver', 'less than 10 minutes', { spec: { tokenRequests: [{ expirationSeconds: 599 }] } }],
  ['CSIDriver', 'or equal to 10 seconds', { spec: { nodeAllocatableUpdatePeriodSeconds: 9 } }],
  ['CSINode', 'spec.drivers[0].nodeID: Required', drivers({ name: 'a' })],
  ['CSINode', 'spec.drivers[1].name: Duplicate', drivers(driver, driver)],
  ['CSINode', 'allocatable.count: Invalid', drivers({ ...driver, allocatable: { count: -1 } })],
  ['VolumeAttachment', 'spec.source: Required value: must specify exactly one', attachment({})],
  ['VolumeAttachment', 'spec.nodeName: Invalid', attachment({ persistentVolumeName: 'v' }, '')],
  ['VolumeAttachment', 'inlineVolumeSpec.csi: Required', attachment({ inlineVolumeSpec: {} })],
  ['CSIStorageCapacity', 'storageClassName: Invalid', {}],
  ['CSIStorageCapacity', 'capacity: Invalid', { storageClassName: 'a', capacity: '-1' }],
  ['VolumeAttributesClass', 'parameters: Required', { driverName: 'a' }],
  ['VolumeAttributesClass', 'driverName: Invalid', { driverName: 'a b', parameters: { iops: '1' } }],
])('an invalid %s is rejected with %s', (kind, message, given) => {
  expect(() => stored(kind, given)).toThrow(message);
});

test.each<[string, string[], object, object]>([
  ['CSIDriver', ['spec.attachedRequired'], {}, { spec: { attachRequired: false, podInfoOnMount: true } }],
  ['CSINode', ['spec.drivers'], drivers(driver), drivers({ ...driver, nodeID: 'other' })],
  ['CSINode', [], drivers(driver), drivers({ ...driver, allocatable: { count: 3 } })],
  [
    'VolumeAttachment',
    ['spec'],
    attachment({ persistentVolumeName: 'v' }),
    attachment({ persistentVolumeName: 'v' }, 'n2'),
  ],
  ['CSIStorageCapacity', ['storageClassName'], { storageClassName: 'a' }, { storageClassName: 'b' }],
  [
    'VolumeAttributesClass',
    ['parameters'],
    { driverName: 'a', parameters: { iops: '1' } },
    { driverName: 'a', parameters: { iops: '2' } },
  ],
])('an update of a %s reports the immutable fields %j', (kind, fields, before, after) => {
  const findings = new Findings();
  findKind(kind)!.updateRules!(stored(kind, before), stored(kind, after), findings);
  expect(findings.causes.map(({ field }) => field)).toEqual(fields);
});
