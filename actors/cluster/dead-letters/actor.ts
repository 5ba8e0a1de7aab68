// The DeadLetter kind. Its objects are only stored, until they are redelivered or the limits remove them.
import { keyOf } from '../../../messaging/identity.ts';
import { deadLetterKind } from '../../../schemas/dead-letter.ts';
import { type ActorDefinition, passiveActor } from '../../resources/index.ts';
import { expiry } from './expiry.ts';
import { redeliver } from './redeliver.ts';
import { retention } from './retention.ts';

export const DeadLetter: ActorDefinition = {
  ...passiveActor(deadLetterKind),
  subresources: { redeliver: { perform: redeliver } },
  watches: [retention, expiry],
  needsReconcile: ({ key }, view) => retention.of(view).isExcess(key),
  observe: ({ self, view }) =>
    retention.of(view).isExcess(keyOf(self)) ? { type: 'object.delete', body: {} } : undefined,
};
