// The ServiceAccount actor: a passive object that tokens can be requested for.

import { serviceAccountKind } from '../../../schemas/service-account.ts';
import { defineKind, passiveMachine } from '../../resources/index.ts';
import { serviceAccountAdmission } from './admission.ts';
import { natsGrantAdmission } from './nats-admission.ts';
import { requestToken } from './token-request.ts';

export const ServiceAccount = defineKind({
  schema: serviceAccountKind,
  machine: passiveMachine,
  admission: [serviceAccountAdmission, natsGrantAdmission],
  subresources: { token: { perform: requestToken } },
});
