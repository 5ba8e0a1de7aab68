// `get` and `describe` for volumes, claims and classes. The expected output is kubectl's for the same objects.

import { describeClaim, describeClass, describePersistentVolume } from '../../../cli/describe/storage.ts';
import { DescribeWriter } from '../../../cli/describe/writer.ts';
import { columnsOf } from '../../../schemas/columns/columns.ts';
import { findKind } from '../../../schemas/kinds.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import {
  claim,
  podUsing,
  snapshot,
  snapshotClass,
  snapshotContent,
  storageClass,
  volume,
} from '../../support/storage-world.ts';
import { NOW_MS } from './objects.ts';

const creationTimestamp = '2026-01-01T11:00:00Z';
const claimRef = { namespace: 'default', name: 'web', uid: 'u' };
const pv: any = {
  ...volume('pv', '8Gi', {
    accessModes: ['ReadWriteMany', 'ReadWriteOnce'],
    claimRef,
    persistentVolumeReclaimPolicy: 'Retain',
    volumeMode: 'Filesystem',
    storageClassName: 'fast',
    nodeAffinity: {
      required: {
        nodeSelectorTerms: [
          { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: ['n1'] }] },
        ],
      },
    },
  }),
  status: { phase: 'Bound' },
};
const dataSource = { apiGroup: 'snapshot.storage.k8s.io', kind: 'VolumeSnapshot', name: 'before' };
const boundSpec = { volumeName: 'pv', storageClassName: 'fast', volumeMode: 'Filesystem' };
const pvc: any = {
  ...claim('web', '5Gi', { ...boundSpec, dataSource }),
  status: { phase: 'Bound', capacity: { storage: '8Gi' }, accessModes: ['ReadWriteOnce'] },
};
for (const object of [pv, pvc])
  object.metadata = { ...object.metadata, creationTimestamp, finalizers: ['f'] };
pvc.metadata.namespace = 'default';

const rowOf = (plural: string, object: object) =>
  Object.fromEntries(
    columnsOf(findKind(plural)!, true).map(({ header, cell }) => [
      header,
      cell(object as KubeObject, NOW_MS),
    ]),
  );

test('get prints the columns of volumes, claims and StorageClasses', () => {
  expect(rowOf('persistentvolumes', pv)).toEqual({
    NAME: 'pv',
    CAPACITY: '8Gi',
    'ACCESS MODES': 'RWO,RWX',
    'RECLAIM POLICY': 'Retain',
    STATUS: 'Bound',
    CLAIM: 'default/web',
    STORAGECLASS: 'fast',
    VOLUMEATTRIBUTESCLASS: '<unset>',
    REASON: '',
    AGE: expect.any(String),
    VOLUMEMODE: 'Filesystem',
  });
  expect(rowOf('persistentvolumeclaims', pvc)).toEqual({
    NAME: 'web',
    STATUS: 'Bound',
    VOLUME: 'pv',
    CAPACITY: '8Gi',
    'ACCESS MODES': 'RWO',
    STORAGECLASS: 'fast',
    VOLUMEATTRIBUTESCLASS: '<unset>',
    AGE: expect.any(String),
    VOLUMEMODE: 'Filesystem',
  });
  const terminating = { ...pvc, metadata: { ...pvc.metadata, deletionTimestamp: creationTimestamp } };
  expect(rowOf('persistentvolumeclaims', terminating).STATUS).toBe('Terminating');
  expect(rowOf('storageclasses', storageClass('usual', {}, true))).toEqual({
    NAME: 'usual (default)',
    PROVISIONER: 'troupe.dev/local-path',
    RECLAIMPOLICY: 'Delete',
    VOLUMEBINDINGMODE: 'Immediate',
    ALLOWVOLUMEEXPANSION: 'false',
    AGE: '<unknown>',
  });
});

test('get prints the columns of snapshots, snapshot contents and snapshot classes', () => {
  const status = {
    boundVolumeSnapshotContentName: 'c',
    creationTime: new Date(NOW_MS - 60_000).toISOString(),
    readyToUse: true,
    restoreSize: '1Gi',
  };
  expect(rowOf('volumesnapshots', { ...snapshot('s', 'web'), status })).toEqual({
    NAME: 's',
    READYTOUSE: 'true',
    SOURCEPVC: 'web',
    SOURCESNAPSHOTCONTENT: '',
    RESTORESIZE: '1Gi',
    SNAPSHOTCLASS: '',
    SNAPSHOTCONTENT: 'c',
    CREATIONTIME: '60s',
    AGE: '<unknown>',
  });
  const content = { ...snapshotContent('c', 's'), status: { readyToUse: false, restoreSize: 1_024 } };
  expect(rowOf('volumesnapshotcontents', content)).toEqual({
    NAME: 'c',
    READYTOUSE: 'false',
    RESTORESIZE: '1024',
    DELETIONPOLICY: 'Delete',
    DRIVER: 'csi.example.com',
    VOLUMESNAPSHOTCLASS: '',
    VOLUMESNAPSHOT: 's',
    VOLUMESNAPSHOTNAMESPACE: 'default',
    AGE: '<unknown>',
  });
  const driver = 'csi.example.com';
  expect(rowOf('volumesnapshotclasses', snapshotClass('usual', { driver }))).toEqual({
    NAME: 'usual',
    DRIVER: driver,
    DELETIONPOLICY: 'Delete',
    AGE: '<unknown>',
  });
});

function textOf(describe: (page: DescribeWriter) => void): string {
  const page = new DescribeWriter({ nowMs: NOW_MS, utcOffsetMinutes: () => 0 });
  describe(page);
  return page.toString();
}

test('describe prints volumes, claims and StorageClasses like kubectl', () => {
  expect(textOf((page) => describePersistentVolume(page, pv, []))).toMatchInlineSnapshot(`
"Name:              pv
Labels:            name=pv
Annotations:       <none>
Finalizers:        [f]
StorageClass:      fast
Status:            Bound
Claim:             default/web
Reclaim Policy:    Retain
Access Modes:      RWO,RWX
VolumeMode:        Filesystem
Capacity:          8Gi
Node Affinity:     
  Required Terms:  
    Term 0:        kubernetes.io/hostname in [n1]
Message:           
Source:
    Type:          HostPath (bare host directory volume)
    Path:          /data/pv
    HostPathType:  <none>
Events:            <none>
"
`);
  const pods = [podUsing('user', ['web']), podUsing('other', ['db'])] as Pod[];
  expect(
    textOf((page) => describeClaim(page, pvc, { pods, usedBytes: 2_500_000, events: [] })),
  ).toMatchInlineSnapshot(`
"Name:          web
Namespace:     default
StorageClass:  fast
Status:        Bound
Volume:        pv
Labels:        <none>
Annotations:   <none>
Finalizers:    [f]
Capacity:      8Gi
Used:          3Mi
Access Modes:  RWO
VolumeMode:    Filesystem
DataSource:
  APIGroup:  snapshot.storage.k8s.io
  Kind:      VolumeSnapshot
  Name:      before
Used By:     user
Events:      <none>
"
`);
  expect(textOf((page) => describeClass(page, storageClass('usual', {}, true), []))).toMatchInlineSnapshot(`
"Name:                  usual
IsDefaultClass:        Yes
Annotations:           storageclass.kubernetes.io/is-default-class: true
Provisioner:           troupe.dev/local-path
Parameters:            <none>
AllowVolumeExpansion:  <unset>
MountOptions:          <none>
ReclaimPolicy:         
VolumeBindingMode:     
Events:                <none>
"
`);
});
