// The NetworkPolicy kind. Its objects are passive: hosts resolve them, and nodes enforce them.
import { networkPolicyKind } from '../../../schemas/network-policy.ts';
import { defineKind } from '../../kernel/registry/define-kind.ts';
import { passiveMachine } from '../../kernel/registry/passive.ts';
import { distributePolicies } from './distribution.ts';

export const NetworkPolicy = defineKind({
  schema: networkPolicyKind,
  machine: passiveMachine,
  watches: [{ source: distributePolicies }],
});
