// The kind CSIDriver, storage.k8s.io/v1: how nodes and the scheduler treat the volumes of the driver with this name.
import type * as t from 'io-ts';
import { age, name } from '../columns/column.ts';
import { CSI_DRIVER_COLUMNS } from '../columns/csi.ts';
import type { Findings } from '../findings.ts';
import { sameJson } from '../json.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { anyText, choice, flag, int64 } from '../scalars.ts';
import { list, orZero, struct } from '../shape.ts';
import { STORAGE_API } from './storage-class.ts';

const MIN_TOKEN_SECONDS = 600;
const MIN_UPDATE_PERIOD_SECONDS = 10;

const tokenRequest = struct(
  'TokenRequest',
  { audience: orZero(meta(anyText, 'The audience of the token. Empty: the API server.')) },
  { expirationSeconds: meta(int64, 'The lifetime of the token.') },
);

const driverSpec = struct(
  'CSIDriverSpec',
  {},
  {
    attachRequired: meta(flag, {
      description: 'If true, a volume is attached to a node before it is mounted there.',
      default: true,
    }),
    fsGroupPolicy: meta(choice('File', 'None', 'ReadWriteOnceWithFSType'), {
      description: "Which volumes get the pod's fsGroup: all, none, or ReadWriteOnce volumes with an fsType.",
      default: 'ReadWriteOnceWithFSType',
    }),
    nodeAllocatableUpdatePeriodSeconds: meta(
      int64,
      'How often a node reads its volume limit again. It has no effect in Troupe.',
    ),
    podInfoOnMount: meta(flag, "If true, NodePublishVolume gets the pod's name, UID and ServiceAccount."),
    requiresRepublish: meta(flag, 'If true, NodePublishVolume is repeated while the pod runs.'),
    seLinuxMount: meta(flag, 'The driver supports the mount option `context`. It has no effect in Troupe.'),
    storageCapacity: meta(flag, 'If true, the scheduler checks CSIStorageCapacity objects.'),
    tokenRequests: meta(list(tokenRequest), {
      description: "Tokens of the pod's ServiceAccount that NodePublishVolume gets.",
      listType: 'atomic',
    }),
    volumeLifecycleModes: meta(list(choice('Persistent', 'Ephemeral')), {
      description: 'Whether the driver serves PersistentVolumes, inline volumes or both.',
      listType: 'set',
    }),
  },
);

export type CsiDriverSpec = t.TypeOf<typeof driverSpec>;
export type CsiDriverObject = KubeObject<CsiDriverSpec>;

export const csiDriverKind: Kind<'csidrivers', CsiDriverObject> = {
  kind: 'CSIDriver',
  apiVersion: STORAGE_API,
  plural: 'csidrivers',
  singular: 'csidriver',
  shortNames: [],
  namespaced: false,
  categories: [],
  status: 'none',
  columns: [name, ...CSI_DRIVER_COLUMNS, age],
  codec: meta(objectOf('CSIDriver', STORAGE_API, orZero(driverSpec)), 'The settings of a CSI driver.'),
  defaults: (driver: CsiDriverObject) => {
    driver.spec ??= {};
    const { spec } = driver;
    spec.attachRequired ??= true;
    spec.fsGroupPolicy ??= 'ReadWriteOnceWithFSType';
    spec.podInfoOnMount ??= false;
    spec.requiresRepublish ??= false;
    spec.seLinuxMount ??= false;
    spec.storageCapacity ??= false;
    if (!spec.volumeLifecycleModes?.length) spec.volumeLifecycleModes = ['Persistent'];
    return driver;
  },
  rules: checkDriver,
  updateRules: ({ spec: before }: CsiDriverObject, { spec: after }: CsiDriverObject, findings) => {
    // Kubernetes misspells this path.
    if (before?.attachRequired !== after?.attachRequired)
      findings.invalid('spec.attachedRequired', after?.attachRequired, 'field is immutable');
    if (!sameJson(before?.volumeLifecycleModes, after?.volumeLifecycleModes))
      findings.invalid('spec.volumeLifecycleModes', after?.volumeLifecycleModes, 'field is immutable');
  },
};

function checkDriver({ spec = {} }: CsiDriverObject, findings: Findings): void {
  const { tokenRequests = [], nodeAllocatableUpdatePeriodSeconds: period } = spec;
  const audiences = new Set<string>();
  for (const [index, { audience, expirationSeconds: seconds }] of tokenRequests.entries()) {
    const path = `spec.tokenRequests[${index}]`;
    const invalid = (limit: string) =>
      findings.invalid(`${path}.expirationSeconds`, seconds, `may not specify a duration ${limit}`);
    if (audiences.has(audience)) findings.duplicate(`${path}.audience`, audience);
    else if (seconds !== undefined && seconds < MIN_TOKEN_SECONDS) invalid('less than 10 minutes');
    else if (seconds !== undefined && seconds > 2 ** 32) invalid('larger than 2^32 seconds');
    audiences.add(audience);
  }
  if (period !== undefined && period < MIN_UPDATE_PERIOD_SECONDS) {
    const detail = `must be greater than or equal to ${MIN_UPDATE_PERIOD_SECONDS} seconds`;
    findings.invalid('spec.nodeAllocatableUpdatePeriodSeconds', period, detail);
  }
}
