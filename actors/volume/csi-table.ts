// A host's cache of CSIDrivers, CSINodes, CSIStorageCapacities and VolumeAttachments. The view updates it
// incrementally.
import { keyOf } from '../../messaging/identity.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import { nanosOf } from '../../schemas/quantity.ts';
import { matches, selectorOf } from '../../schemas/selector.ts';
import type { VolumeAttachment } from '../../schemas/volume/volume-attachment.ts';
import { isChangeOf, type View } from '../runtime/index.ts';
import { GroupIndex } from './group-index.ts';

export class CsiTable {
  private readonly view: View;
  /** Keys of VolumeAttachments, grouped by their PersistentVolume. */
  private readonly attachments = new GroupIndex();
  /** Keys of CSIStorageCapacities, grouped by their class. */
  private readonly capacities = new GroupIndex();

  constructor(view: View) {
    this.view = view;
    view.onEach(['volumeattachments', 'csistoragecapacities'], (change) => {
      if (isChangeOf(change, 'volumeattachments'))
        this.attachments.put(change.key, change.now?.record.object.spec?.source.persistentVolumeName);
      else if (isChangeOf(change, 'csistoragecapacities'))
        this.capacities.put(change.key, change.now?.record.object.storageClassName);
    });
  }

  attachmentsOf(volume: string): VolumeAttachment[] {
    return [...this.attachments.of(volume)].flatMap(
      (key) => this.view.get<'volumeattachments'>(key)?.record.object ?? [],
    );
  }

  isRegistered(driver: string, node: string): boolean {
    const entry = this.view.get<'csinodes'>(keyOf({ plural: 'csinodes', namespace: '', name: node }));
    return entry?.record.object.spec?.drivers?.some(({ name }) => name === driver) === true;
  }

  /** False if the driver publishes its capacity, and reports too little of this class for a node with these labels. */
  hasCapacity(
    driver: string,
    storageClass: string,
    size: bigint,
    labels: Readonly<Record<string, string>>,
  ): boolean {
    const entry = this.view.get<'csidrivers'>(keyOf({ plural: 'csidrivers', namespace: '', name: driver }));
    if (!entry?.record.object.spec?.storageCapacity) return true;
    return [...this.capacities.of(storageClass)].some((key) => {
      const { nodeTopology, maximumVolumeSize, capacity } =
        this.view.get<'csistoragecapacities'>(key)?.record.object ?? {};
      const limit = maximumVolumeSize ?? capacity;
      if (!nodeTopology || limit === undefined || nanosOf(limit) < size) return false;
      return matches(orThrow(selectorOf(nodeTopology)), labels);
    });
  }
}
