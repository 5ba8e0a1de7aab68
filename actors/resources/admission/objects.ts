// Helpers for admission plugins: look up other objects and deny a request.

import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { detailsOf, qualifiedName } from '../../../schemas/qualified-resource.ts';
import { type ObjectIn, readPlainRecord } from '../../runtime/index.ts';
import type { AdmissionHost } from '../definition/admission.ts';

/** Reads the view first and then the store, because the object may have been created a moment ago. */
export async function findObject<Plural extends string>(
  { view, bucket }: Pick<AdmissionHost, 'view' | 'bucket'>,
  id: ActorId<Plural>,
): Promise<ObjectIn<Plural> | undefined> {
  return (view.get(keyOf(id)) ?? (await readPlainRecord(bucket, id)))?.record.object;
}

/** `pods "web" is forbidden: <reason>`. */
export function forbidden(id: ActorId, reason: string): TroupeError {
  return new TroupeError('FORBIDDEN', `${qualifiedName(id)} is forbidden: ${reason}`, {
    details: detailsOf(id),
  });
}
