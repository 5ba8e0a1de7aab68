// The record in which gateways publish the certificate authority of the Kubernetes API. A cluster without it has
// never served that API, so its pods get no token volume.
import { keyOf } from '../../../messaging/identity.ts';
import type { View } from '../../runtime/index.ts';

export const ROOT_CA_RECORD = { plural: 'authorities', namespace: '', name: 'api' };
const KEY = keyOf(ROOT_CA_RECORD);

/** Returns the CA certificate in PEM format. */
export function rootCaOf(view: View): string | undefined {
  return view.get(KEY)?.record.object.spec?.certificate as string | undefined;
}
