// The kind VolumeAttachment, storage.k8s.io/v1: a request to a CSI driver's attacher to attach a volume to a node.
import type * as t from 'io-ts';
import { age, name } from '../columns/column.ts';
import { ATTACHMENT_COLUMNS } from '../columns/csi.ts';
import type { Findings } from '../findings.ts';
import { sameJson } from '../json.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { subdomainErrors } from '../names.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { anyText, flag, int32, text, time } from '../scalars.ts';
import { map, orZero, struct } from '../shape.ts';
import { checkAccessModes } from './access-modes.ts';
import { volumeSpec } from './persistent-volume.ts';
import { STORAGE_API } from './storage-class.ts';
import { checkDriverName } from './volume-rules.ts';

const MAX_METADATA_BYTES = 256 * 1024;
const MAX_MESSAGE_BYTES = 1024;
const ONE_SOURCE = 'must specify exactly one of inlineVolumeSpec and persistentVolumeName';

const source = struct(
  'VolumeAttachmentSource',
  {},
  {
    inlineVolumeSpec: meta(volumeSpec, 'A CSI volume that has no PersistentVolume.'),
    persistentVolumeName: meta(anyText, 'The PersistentVolume to attach.'),
  },
);

const attachmentSpec = struct(
  'VolumeAttachmentSpec',
  {
    attacher: meta(text, 'The driver that attaches the volume.'),
    nodeName: orZero(meta(anyText, 'The node to attach the volume to.')),
    source: orZero(source),
  },
  {},
);

const volumeError = struct(
  'VolumeError',
  {},
  { errorCode: meta(int32, 'The gRPC code.'), message: text, time },
);

const attachmentStatus = struct(
  'VolumeAttachmentStatus',
  {},
  {
    attachError: meta(volumeError, 'The last error while attaching.'),
    attached: meta(flag, 'The attacher has attached the volume.'),
    attachmentMetadata: meta(map(anyText), "The publish context, which the driver's node service gets."),
    detachError: meta(volumeError, 'The last error while detaching.'),
  },
);

export type VolumeAttachment = KubeObject<t.TypeOf<typeof attachmentSpec>, t.TypeOf<typeof attachmentStatus>>;

export const volumeAttachmentKind: Kind<'volumeattachments', VolumeAttachment> = {
  kind: 'VolumeAttachment',
  apiVersion: STORAGE_API,
  plural: 'volumeattachments',
  singular: 'volumeattachment',
  shortNames: [],
  namespaced: false,
  categories: [],
  statusMetadata: [],
  columns: [name, ...ATTACHMENT_COLUMNS, age],
  codec: meta(
    objectOf('VolumeAttachment', STORAGE_API, attachmentSpec, attachmentStatus),
    'A request to attach a volume to a node.',
  ),
  rules: (attachment: VolumeAttachment, findings) => {
    checkSpec(attachment, findings);
    checkStatus(attachment, findings);
  },
  updateRules: (before: VolumeAttachment, after: VolumeAttachment, findings) => {
    if (!sameJson(before.spec, after.spec)) findings.invalid('spec', after.spec, 'field is immutable');
  },
};

function checkSpec({ spec }: VolumeAttachment, findings: Findings): void {
  if (!spec) return;
  const { inlineVolumeSpec: inline, persistentVolumeName: volume } = spec.source;
  if (!inline && volume === undefined) findings.required('spec.source', ONE_SOURCE);
  else if (inline && volume !== undefined) findings.forbidden('spec.source', ONE_SOURCE);
  else if (volume === '')
    findings.required('spec.source.persistentVolumeName', 'must specify non empty persistentVolumeName');
  else if (inline) {
    if (!inline.csi) findings.required('spec.source.inlineVolumeSpec.csi', 'has to be specified');
    checkAccessModes(inline.accessModes, 'spec.source.inlineVolumeSpec.accessModes', findings);
  }
  findings.invalidEach('spec.nodeName', spec.nodeName, subdomainErrors(spec.nodeName));
  checkDriverName(spec.attacher, 'spec.attacher', findings);
  if (volume) findings.invalidEach('spec.source.persistentVolumeName', volume, subdomainErrors(volume));
}

function checkStatus({ status = {} }: VolumeAttachment, findings: Findings): void {
  const bytes = (value = '') => new TextEncoder().encode(value).length;
  const metadata = Object.entries(status.attachmentMetadata ?? {}).flat();
  if (bytes(metadata.join('')) > MAX_METADATA_BYTES)
    findings.tooLong('status.attachmentMetadata', MAX_METADATA_BYTES);
  for (const field of ['attachError', 'detachError'] as const) {
    const { message, errorCode = 0 } = status[field] ?? {};
    if (bytes(message) > MAX_MESSAGE_BYTES) findings.tooLong(`status.${field}.message`, MAX_MESSAGE_BYTES);
    if (errorCode < 0)
      findings.invalid(`status.${field}.errorCode`, errorCode, 'must be between 0 and 2147483647, inclusive');
  }
}
