// The built-in kinds, with the admission that a process can run itself if its view has every object.
import { KINDS } from '../../../schemas/built-in-kinds.ts';
import { RoleBinding } from '../../access/roles.ts';
import { ADMISSION_POLICIES } from '../../admission/policies/policies.ts';
import { ResourceQuota } from '../../admission/quota/actor.ts';
import { WEBHOOK_CONFIGURATIONS } from '../../admission/webhooks/webhooks.ts';
import { type ActorDefinition, passiveActor } from '../../resources/index.ts';

export const WITH_LOCAL_ADMISSION: readonly ActorDefinition[] = [
  ...KINDS.map(passiveActor),
  ...WEBHOOK_CONFIGURATIONS,
  ...ADMISSION_POLICIES,
  RoleBinding,
  ResourceQuota,
];
