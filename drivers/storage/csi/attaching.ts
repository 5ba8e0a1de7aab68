// Decides what attaches a CSI volume to this node: the agent, the driver's external attacher, or nothing. Pure.
import type { NodeVolume } from '../../../actors/node/ports/storage.ts';
import { VolumeProblem } from '../../../actors/node/ports/volumes.ts';
import { ATTACH_CAPABILITY, type CsiDriver } from './driver.ts';

export function isAttachedByAgent({ capabilities }: CsiDriver, { driverSettings }: NodeVolume): boolean {
  return capabilities.has(ATTACH_CAPABILITY) && driverSettings?.attachRequired !== false;
}

/**
 * As under kubelet, a driver with sidecars needs attaching unless its CSIDriver says otherwise. Another driver uses an
 * attacher only if its controller is not on this computer and its CSIDriver requires attaching.
 */
export function isAttachedByAttacher(driver: CsiDriver, { driverSettings, isOfPod }: NodeVolume): boolean {
  if (isOfPod) return false;
  if (driver.kubeletRoot !== undefined) return driverSettings?.attachRequired !== false;
  return driver.lacksController && driverSettings?.attachRequired === true;
}

/**
 * Adds a hint if the driver's controller is missing, since the volume may need attaching and the driver's error may not
 * say so.
 */
export function withControllerHint({ name, lacksController }: CsiDriver, error: unknown): unknown {
  if (!lacksController || !(error instanceof VolumeProblem)) return error;
  return new VolumeProblem(`${error.message}; the controller of ${name} has no socket on this machine`);
}
