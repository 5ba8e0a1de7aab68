// Describes PersistentVolumes, PersistentVolumeClaims and StorageClasses in kubectl's layout.

import { podClaimsOf } from '../../actors/volume/pod-claims.ts';
import { ageOf } from '../../schemas/columns/age.ts';
import { claimOf } from '../../schemas/columns/volumes.ts';
import type { Event } from '../../schemas/event.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { NodeSelector } from '../../schemas/pod/affinity.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { formatBytes } from '../../schemas/quantity.ts';
import { shortModes } from '../../schemas/volume/access-modes.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import { isDefaultClass } from '../../schemas/volume/default-class.ts';
import type { PersistentVolume, VolumeSpec } from '../../schemas/volume/persistent-volume.ts';
import type { StorageClass } from '../../schemas/volume/storage-class.ts';
import { describeEvents } from './events.ts';
import { volumeSourceRows } from './volumes.ts';
import type { DescribeWriter } from './writer.ts';

type Events = readonly Event[] | undefined;
const NONE = '<none>';

export function describePersistentVolume(
  page: DescribeWriter,
  volume: PersistentVolume,
  events: Events,
): void {
  const { metadata, spec = {}, status = {} } = volume;
  page.field(0, 'Name', metadata.name);
  page.map('Labels', metadata.labels);
  page.annotations(metadata.annotations);
  page.field(0, 'Finalizers', finalizersOf(volume));
  page.field(0, 'StorageClass', spec.storageClassName ?? '');
  page.field(0, 'Status', statusOf(page, volume));
  page.field(0, 'Claim', claimOf(volume));
  page.field(0, 'Reclaim Policy', spec.persistentVolumeReclaimPolicy ?? '');
  page.field(0, 'Access Modes', shortModes(spec.accessModes));
  page.field(0, 'VolumeMode', spec.volumeMode ?? '');
  page.field(0, 'Capacity', spec.capacity?.storage ?? '');
  describeAffinity(page, spec.nodeAffinity?.required);
  page.field(0, 'Message', status.message ?? '');
  page.line(0, 'Source:');
  for (const [name, value] of sourceRows(spec)) page.field(2, name, value);
  describeEvents(page, events);
}

interface ClaimDetails {
  /** The pods in the claim's namespace. */
  readonly pods: readonly Pod[];
  /** Bytes used on the claim's volume, or undefined if unknown. */
  readonly usedBytes: number | undefined;
  readonly events: Events;
}

export function describeClaim(
  page: DescribeWriter,
  object: VolumeClaim,
  { pods, usedBytes, events }: ClaimDetails,
): void {
  const { metadata, spec = {}, status = {} } = object;
  const isBound = Boolean(spec.volumeName);
  page.field(0, 'Name', metadata.name);
  page.field(0, 'Namespace', metadata.namespace);
  page.field(0, 'StorageClass', spec.storageClassName ?? '');
  page.field(0, 'Status', statusOf(page, object));
  page.field(0, 'Volume', spec.volumeName ?? '');
  page.map('Labels', metadata.labels);
  page.annotations(metadata.annotations);
  page.field(0, 'Finalizers', finalizersOf(object));
  page.field(0, 'Capacity', isBound ? (status.capacity?.storage ?? '') : '');
  if (usedBytes !== undefined) page.field(0, 'Used', sizeText(usedBytes));
  page.field(0, 'Access Modes', isBound ? shortModes(status.accessModes) : '');
  page.field(0, 'VolumeMode', spec.volumeMode ?? '');
  const { apiGroup, kind, name } = spec.dataSource ?? {};
  if (kind) page.line(0, 'DataSource:');
  for (const [label, value] of Object.entries({ APIGroup: apiGroup, Kind: kind, Name: name })) {
    if (value) page.field(1, label, value);
  }
  const usesClaim = (pod: Pod) => podClaimsOf(pod).some(({ claim }) => claim === metadata.name);
  page.list(
    'Used By',
    pods.filter(usesClaim).map((pod) => pod.metadata.name),
  );
  describeConditions(page, status.conditions ?? []);
  describeEvents(page, events);
}

function describeConditions(
  page: DescribeWriter,
  conditions: NonNullable<VolumeClaim['status']>['conditions'] & {},
): void {
  if (conditions.length === 0) return;
  page.block('Conditions:\n  Type\tStatus\tLastProbeTime\tLastTransitionTime\tReason\tMessage');
  page.line(1, '----\t------\t-----------------\t------------------\t------\t-------');
  for (const { type, status, lastProbeTime, lastTransitionTime, reason = '', message = '' } of conditions) {
    const times = `${page.time(lastProbeTime)} \t${page.time(lastTransitionTime)}`;
    page.line(1, `${type} \t${status} \t${times} \t${reason} \t${message}`);
  }
}

export function describeClass(page: DescribeWriter, object: KubeObject, events: Events): void {
  const { metadata, provisioner, parameters = {}, mountOptions = [], ...more } = object as StorageClass;
  page.field(0, 'Name', metadata.name);
  page.field(0, 'IsDefaultClass', isDefaultClass(object) ? 'Yes' : 'No');
  page.annotations(metadata.annotations);
  page.field(0, 'Provisioner', provisioner);
  const pairs = Object.entries(parameters).map(([name, value]) => `${name}=${value}`);
  page.field(0, 'Parameters', pairs.sort().join(',') || NONE);
  const { allowVolumeExpansion: allowsExpansion } = more;
  page.field(
    0,
    'AllowVolumeExpansion',
    allowsExpansion === undefined ? '<unset>' : allowsExpansion ? 'True' : 'False',
  );
  page.list('MountOptions', mountOptions);
  page.field(0, 'ReclaimPolicy', more.reclaimPolicy ?? '');
  page.field(0, 'VolumeBindingMode', more.volumeBindingMode ?? '');
  describeEvents(page, events);
}

/** Rounds up to whole KiB, or to whole MiB from 1 MiB on. */
function sizeText(sizeBytes: number): string {
  const unit = sizeBytes < 2 ** 20 ? 2 ** 10 : 2 ** 20;
  return formatBytes(Math.ceil(sizeBytes / unit) * unit);
}

function finalizersOf({ metadata }: KubeObject): string {
  return `[${(metadata.finalizers ?? []).join(' ')}]`;
}

function statusOf({ timeSettings }: DescribeWriter, { metadata, status }: KubeObject): string {
  const since = metadata.deletionTimestamp;
  return since ? `Terminating (lasts ${ageOf(since, timeSettings.nowMs)})` : String(status?.phase ?? '');
}

function describeAffinity(page: DescribeWriter, required: NodeSelector | undefined): void {
  if (!required) {
    page.field(0, 'Node Affinity', NONE);
    return;
  }
  page.field(0, 'Node Affinity', '');
  page.field(1, 'Required Terms', '');
  for (const [index, { matchExpressions = [] }] of required.nodeSelectorTerms.entries()) {
    const texts = matchExpressions.map(({ key, operator, values = [] }) => {
      const word = operator.toLowerCase();
      return values.length > 0 ? `${key} ${word} [${values.join(', ')}]` : `${key} ${word}`;
    });
    page.field(2, `Term ${index}`, texts[0] ?? NONE);
    for (const text of texts.slice(1)) page.line(2, `\t${text}`);
  }
}

function sourceRows({ local, csi, ...others }: VolumeSpec): readonly (readonly [string, unknown])[] {
  if (local) {
    const type = 'LocalVolume (a persistent volume backed by local storage on a node)';
    return [
      ['Type', type],
      ['Path', local.path],
    ];
  }
  if (csi) {
    const { driver, fsType = '', volumeHandle, readOnly = false, volumeAttributes = {} } = csi;
    const pairs = Object.entries(volumeAttributes).map(([name, value]) => `${name}=${value}`);
    return [
      ['Type', 'CSI (a Container Storage Interface (CSI) volume source)'],
      ['Driver', driver],
      ['FSType', fsType],
      ['VolumeHandle', volumeHandle],
      ['ReadOnly', readOnly],
      ['VolumeAttributes', pairs.sort().join(',') || NONE],
    ];
  }
  const { hostPath, nfs } = others;
  return volumeSourceRows({ name: '', hostPath, nfs }) ?? [['Type', '<unknown>']];
}
