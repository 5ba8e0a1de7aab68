// Diagnoses an object on lists that the spec supplies.
import { diagnose, withLiveObjects } from '../../schemas/diagnosis/diagnose.ts';
import type { KubeObject } from '../../schemas/object.ts';

export const diagnoseLive = (object: KubeObject, read: Parameters<typeof withLiveObjects>[1]) =>
  withLiveObjects((objects) => diagnose(object, objects), read);
