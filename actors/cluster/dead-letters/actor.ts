// The DeadLetter kind. Its objects are only stored, until they are redelivered or the limits remove them.
import { keyOf } from '../../../messaging/identity.ts';
import { isAdministrator } from '../../../schemas/access/user.ts';
import { deadLetterKind, type DeadLetter as Letter } from '../../../schemas/dead-letter.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import { type ActorDefinition, type AdmissionRequest, passiveActor } from '../../resources/index.ts';
import { expiry } from './expiry.ts';
import { redeliver } from './redeliver.ts';
import { retention } from './retention.ts';

/** A redelivery has the caller of its dead letter, so whoever writes such a spec acts as that caller. */
function checkCaller({ user, object, oldObject }: AdmissionRequest<Letter>): void {
  if (!user || isAdministrator(user) || object.spec?.caller === undefined) return;
  if (!sameJson(object.spec, oldObject?.spec))
    throw new TroupeError(
      'FORBIDDEN',
      'only an administrator may write the spec of a dead letter with a caller',
    );
}

export const DeadLetter: ActorDefinition = {
  ...passiveActor(deadLetterKind),
  subresources: { redeliver: { perform: redeliver } },
  admission: [{ validate: checkCaller }],
  watches: [retention, expiry],
  needsReconcile: ({ key }, view) => retention.of(view).isExcess(key),
  observe: ({ self, view }) =>
    retention.of(view).isExcess(keyOf(self)) ? { type: 'object.delete', body: {} } : undefined,
};
