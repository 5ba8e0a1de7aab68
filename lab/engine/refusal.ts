// Classifies the error with which the API refuses an object of a release.
import type { TroupeError } from '../../schemas/errors.ts';
import type { ViolationDetails } from './result.ts';

/** Kubernetes has no code for an immutable field, and users' rules and webhooks can state it only in their message. */
const IMMUTABLE = new RegExp(
  'immutable|may not change|cannot change|updates to statefulset|can not be less|may not be changed|' +
    'pod updates may not|can be resized|updates to \\w+ are forbidden',
  'i',
);

export function refusalOf({ message, details }: TroupeError): ViolationDetails {
  if (details.isCallFailed) return { refusal: 'WebhookFailed' };
  // The whole message also has the object's name, which can contain any word.
  const causes = details.causes?.length ? details.causes : [{ message, field: '' }];
  const cause = causes.find((one) => IMMUTABLE.test(one.message));
  if (!cause) return { refusal: 'Other' };
  return { refusal: 'ImmutableField', ...(/^\w/.test(cause.field ?? '') && { field: cause.field }) };
}
