// The kind PersistentVolumeClaim, v1: a request for a volume that outlives the pods that use it.

import type * as t from 'io-ts';
import { describeChanges, withChangeList } from '../changes.ts';
import { age, name } from '../columns/column.ts';
import { CLAIM_COLUMNS, VOLUME_MODE } from '../columns/volumes.ts';
import type { Findings } from '../findings.ts';
import { keepOmitted } from '../keep-omitted.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { subdomainErrors } from '../names.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { compareQuantities } from '../quantity.ts';
import { quantities } from '../references.ts';
import { choice, text, time } from '../scalars.ts';
import { checkLabelSelector } from '../selector.ts';
import { list, map, struct } from '../shape.ts';
import { checkAccessModes, checkSize } from './access-modes.ts';
import { type ClaimSpec, claimSpec } from './claim-spec.ts';
import { RESTORE_FROM } from './local-path.ts';
import { checkSnapshotSchedule } from './snapshot-schedule.ts';

const condition = struct(
  'PersistentVolumeClaimCondition',
  { type: text, status: choice('True', 'False', 'Unknown') },
  { lastProbeTime: time, lastTransitionTime: time, message: text, reason: text },
);

export const claimStatus = struct(
  'PersistentVolumeClaimStatus',
  {},
  {
    accessModes: meta(list(text), { description: 'Access modes of the bound volume.', listType: 'atomic' }),
    allocatedResourceStatuses: map(text),
    allocatedResources: quantities,
    capacity: meta(quantities, 'Actual capacity of the volume; may exceed the request.'),
    conditions: meta(list(condition), { listType: 'map', mergeKey: 'type' }),
    currentVolumeAttributesClassName: text,
    modifyVolumeStatus: struct(
      'ModifyVolumeStatus',
      { status: choice('Pending', 'InProgress', 'Infeasible') },
      { targetVolumeAttributesClassName: text },
    ),
    phase: meta(choice('Pending', 'Bound', 'Lost'), 'Whether the claim is bound.'),
  },
);

export type ClaimStatus = t.TypeOf<typeof claimStatus>;
export type VolumeClaim = KubeObject<ClaimSpec, ClaimStatus>;

export const claimKind: Kind<'persistentvolumeclaims', VolumeClaim> = {
  kind: 'PersistentVolumeClaim',
  apiVersion: 'v1',
  plural: 'persistentvolumeclaims',
  singular: 'persistentvolumeclaim',
  shortNames: ['pvc'],
  namespaced: true,
  categories: [],
  columns: [name, ...CLAIM_COLUMNS, age, VOLUME_MODE],
  codec: meta(
    objectOf('PersistentVolumeClaim', 'v1', claimSpec, claimStatus),
    'A request for storage; pods mount the volume bound to it.',
  ),
  defaults: (claim: VolumeClaim) => {
    claim.spec ??= {};
    claim.spec.volumeMode ||= 'Filesystem';
    mirrorSource(claim.spec);
    return claim;
  },
  rules: (claim: VolumeClaim, findings) => {
    checkClaimSpec(claim.spec ?? {}, 'spec', findings);
    checkSnapshotSchedule(claim, findings);
  },
  prepareUpdate: keepOmitted(['storageClassName']),
  updateRules: checkClaimUpdate,
};

/** Copies `dataSource` to `dataSourceRef` or the reverse. `dataSource` cannot refer to another namespace. */
function mirrorSource(spec: ClaimSpec): void {
  const { dataSource, dataSourceRef } = spec;
  if (dataSource && !dataSourceRef) spec.dataSourceRef = { ...dataSource };
  else if (dataSourceRef && !dataSource && !dataSourceRef.namespace) spec.dataSource = { ...dataSourceRef };
}

function checkSources({ dataSource, dataSourceRef }: ClaimSpec, path: string, findings: Findings): void {
  for (const [field, source] of Object.entries({ dataSource, dataSourceRef })) {
    if (!source || source.apiGroup || source.kind === 'PersistentVolumeClaim') continue;
    const detail = "must be 'PersistentVolumeClaim' when referencing the default apiGroup";
    findings.invalid(`${path}.${field}`, source.kind, detail);
  }
  if (!dataSource || !dataSourceRef) return;
  const isSame = (['apiGroup', 'kind', 'name'] as const).every(
    (field) => (dataSource[field] ?? '') === (dataSourceRef[field] ?? ''),
  );
  if (dataSourceRef.namespace) {
    const detail = 'may not be specified when dataSourceRef.namespace is specified';
    findings.invalid(path, `${path}.dataSource`, detail);
  } else if (!isSame) findings.invalid(path, `${path}.dataSource`, 'must match dataSourceRef');
}

export function checkClaimSpec(spec: ClaimSpec, path: string, findings: Findings): void {
  checkAccessModes(spec.accessModes, `${path}.accessModes`, findings, 'at least 1 access mode is required');
  checkLabelSelector(spec.selector, `${path}.selector`, findings);
  const size = spec.resources?.requests?.storage;
  const at = `${path}.resources[storage]`;
  if (size === undefined) findings.required(at);
  else checkSize(size, at, findings);
  checkSources(spec, path, findings);
  const { storageClassName: name } = spec;
  if (name) findings.invalidEach(`${path}.storageClassName`, name, subdomainErrors(name));
}

/** The spec is immutable, except that an unset volume name or class may be set once, and the size may grow. */
function checkClaimUpdate(before: VolumeClaim, after: VolumeClaim, findings: Findings): void {
  const [oldSpec, newSpec] = [before.spec ?? {}, after.spec ?? {}];
  const [former = '0', size = '0'] = [oldSpec, newSpec].map(({ resources }) => resources?.requests?.storage);
  const isBound = before.status?.phase === 'Bound';
  if (isBound && after.metadata.annotations?.[RESTORE_FROM] && !before.metadata.annotations?.[RESTORE_FROM])
    findings.forbidden(
      `metadata.annotations[${RESTORE_FROM}]`,
      'the claim is bound: if its node is lost, run "troupe volume restore"',
    );
  const changes = describeChanges(oldSpec, withoutAllowed(oldSpec, newSpec, isBound ? former : size), 'spec');
  if (changes.length > 0) {
    const exceptions = 'except resources.requests and volumeAttributesClassName for bound claims';
    findings.forbidden('spec', withChangeList(`spec is immutable after creation ${exceptions}`, changes));
  }
  const capacity = before.status?.capacity?.storage ?? former;
  if (compareQuantities(size, former) < 0 && compareQuantities(size, capacity) <= 0) {
    findings.forbidden('spec.resources.requests.storage', 'field can not be less than status.capacity');
  }
}

/** The new spec with every mutable field reset to its old value. */
function withoutAllowed(oldSpec: ClaimSpec, newSpec: ClaimSpec, storage: string): ClaimSpec {
  return {
    ...newSpec,
    volumeName: oldSpec.volumeName || undefined,
    ...(oldSpec.volumeName && { volumeName: newSpec.volumeName }),
    ...(oldSpec.storageClassName === undefined && { storageClassName: undefined }),
    volumeAttributesClassName: oldSpec.volumeAttributesClassName,
    resources: { ...newSpec.resources, requests: { ...newSpec.resources?.requests, storage } },
  };
}
