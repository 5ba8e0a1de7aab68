// The NetworkPolicy kind. Its objects are passive: hosts resolve them, and nodes enforce them.
import { networkPolicyKind } from '../../../schemas/network-policy.ts';
import { defineKind, passiveMachine } from '../../resources/index.ts';
import { distributePolicies } from './distribution.ts';

export const NetworkPolicy = defineKind({
  schema: networkPolicyKind,
  machine: passiveMachine,
  watches: [{ source: distributePolicies }],
});
