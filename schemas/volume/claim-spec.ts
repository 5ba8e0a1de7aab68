// The spec of a PersistentVolumeClaim, which the template of a pod's ephemeral volume also uses.
import type * as t from 'io-ts';
import { meta, metaOf } from '../meta.ts';
import { labelSelector, quantities, typedLocalObjectReference, typedObjectReference } from '../references.ts';
import { anyText, choice, text } from '../scalars.ts';
import { list, struct, unlessEmpty } from '../shape.ts';

export const claimSpec = struct(
  'PersistentVolumeClaimSpec',
  {},
  {
    accessModes: meta(list(text), {
      description: 'Requested access modes: ReadWriteOnce, ReadOnlyMany, ReadWriteMany or ReadWriteOncePod.',
      listType: 'atomic',
    }),
    dataSource: meta(unlessEmpty(typedLocalObjectReference), {
      description: 'A VolumeSnapshot or another claim whose data the new volume starts with.',
      ...metaOf(typedLocalObjectReference),
    }),
    dataSourceRef: meta(
      typedObjectReference,
      'Like dataSource, but it can name an object of any kind that a volume populator reads.',
    ),
    resources: meta(
      struct(
        'VolumeResourceRequirements',
        {},
        {
          limits: meta(quantities, 'Stored, but Troupe sizes and binds a volume only by requests.'),
          requests: meta(
            quantities,
            'The smallest acceptable size, such as storage: 1Gi. Raise it to expand the volume.',
          ),
        },
      ),
      'The size that the volume must have.',
    ),
    selector: meta(labelSelector, 'Labels that the volume must have.'),
    storageClassName: meta(
      anyText,
      'The StorageClass; the default one when absent, and none at all when empty.',
    ),
    volumeAttributesClassName: text,
    volumeMode: meta(choice('Filesystem', 'Block'), {
      description: 'A file system or a raw block device.',
      default: 'Filesystem',
    }),
    volumeName: meta(text, 'Name of the bound or requested volume.'),
  },
);

export type ClaimSpec = t.TypeOf<typeof claimSpec>;
