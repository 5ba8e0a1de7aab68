// The actors of roles and bindings.
import { RBAC_KINDS } from '../../schemas/access/rbac.ts';
import type { ActorDefinition } from '../kernel/registry/definition.ts';
import { passiveActor } from '../kernel/registry/passive.ts';

export const RBAC_DEFINITIONS: readonly ActorDefinition[] = RBAC_KINDS.map(passiveActor);
