// The actors of the kinds that CSI drivers and their sidecars share with Troupe. They only store their objects.
import { attributesClassKind } from '../../schemas/volume/attributes-class.ts';
import { csiDriverKind } from '../../schemas/volume/csi-driver.ts';
import { csiNodeKind } from '../../schemas/volume/csi-node.ts';
import { storageCapacityKind } from '../../schemas/volume/storage-capacity.ts';
import { type VolumeAttachment, volumeAttachmentKind } from '../../schemas/volume/volume-attachment.ts';
import type { State } from '../machines/index.ts';
import { type ActorDefinition, passiveActor } from '../resources/index.ts';

export const CSI_DEFINITIONS: readonly ActorDefinition[] = [
  passiveActor(csiDriverKind),
  passiveActor(csiNodeKind),
  passiveActor(storageCapacityKind),
  passiveActor(attributesClassKind),
  {
    ...passiveActor(volumeAttachmentKind),
    status: ({ context }: State<{ object: VolumeAttachment }>) => ({
      attached: false,
      ...context.object.status,
    }),
  },
];
