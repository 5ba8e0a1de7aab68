// The DeadLetter kind. Its objects are only stored, until they are redelivered or the limits remove them.
import { keyOf } from '../../../messaging/identity.ts';
import { isAdministrator } from '../../../schemas/access/user.ts';
import { deadLetterKind, type DeadLetter as Letter } from '../../../schemas/dead-letter.ts';
import { sameJson } from '../../../schemas/json.ts';
import { type ActorDefinition, type AdmissionRequest, passiveActor } from '../../resources/index.ts';
import { expiry } from './expiry.ts';
import { redeliver } from './redeliver.ts';
import { retention } from './retention.ts';

/** A redelivery has the caller of its dead letter, so the author of such a spec would act as that caller. */
function withoutCaller(request: AdmissionRequest<Letter>): object | undefined {
  const { user, object, oldObject } = request;
  if (!user || isAdministrator(user) || object.spec?.caller === undefined) return undefined;
  if (sameJson(object.spec, oldObject?.spec)) return undefined;
  request.warn('spec.caller is removed, because only an administrator may write a spec that has one');
  const { caller: _caller, ...spec } = object.spec;
  return { ...object, spec };
}

export const DeadLetter: ActorDefinition = {
  ...passiveActor(deadLetterKind),
  subresources: { redeliver: { perform: redeliver } },
  admission: [{ mutate: withoutCaller }],
  watches: [retention, expiry],
  needsReconcile: ({ key }, view) => retention.of(view).isExcess(key),
  observe: ({ self, view }) =>
    retention.of(view).isExcess(keyOf(self)) ? { type: 'object.delete', body: {} } : undefined,
};
