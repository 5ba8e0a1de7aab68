// Applies a CSIDriver's settings to one pod's use of a volume, with kubelet's attribute names and messages. Pure.
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { CsiDriverSpec } from '../../../../schemas/volume/csi-driver.ts';
import { serviceAccountNameOf } from '../../../access/service-account/automount.ts';
import type { NodeVolume } from '../../ports/storage.ts';
import { VolumeProblem } from '../../ports/volumes.ts';

/** Errors: VolumeProblem if the driver does not support this kind of volume. */
export function withDriverSettings(volume: NodeVolume, settings: CsiDriverSpec | undefined): NodeVolume {
  if (!settings) return volume;
  const { volumeLifecycleModes: modes = [] } = settings;
  const mode = volume.isOfPod ? 'Ephemeral' : 'Persistent';
  if (modes.includes(mode)) return { ...volume, driverSettings: settings };
  const supported = modes.map((one) => `"${one}"`).join(' ');
  throw new VolumeProblem(
    `volume mode "${mode}" not supported by driver ${volume.source.csi?.driver} (only supports [${supported}])`,
  );
}

/** The attributes for `podInfoOnMount`. Without a CSIDriver, only inline volumes get them. */
export function podAttributes({ metadata, spec }: Pod, volume: NodeVolume): Record<string, string> {
  const { source, driverSettings, isOfPod = false } = volume;
  if (!source.csi || !(driverSettings ? driverSettings.podInfoOnMount : isOfPod)) return {};
  return {
    'csi.storage.k8s.io/ephemeral': String(isOfPod),
    'csi.storage.k8s.io/pod.name': metadata.name,
    'csi.storage.k8s.io/pod.namespace': metadata.namespace ?? 'default',
    'csi.storage.k8s.io/pod.uid': metadata.uid!,
    'csi.storage.k8s.io/serviceAccount.name': serviceAccountNameOf(spec),
  };
}
