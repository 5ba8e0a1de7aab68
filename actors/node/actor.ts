// The Node actor: its machine, events, effects and status tied together for the kernel.
import { nodeKind } from '../../schemas/node.ts';
import { decodeOrThrow, orThrow } from '../../schemas/or-throw.ts';
import { validateUpdate } from '../../schemas/validate.ts';
import { type ActorDefinition, defineActor } from '../kernel/definition.ts';
import { type ClaimParams, nodeEffects } from './effects.ts';
import { type NodeClaim, type NodeClaimAnswer, NodeEvent } from './events.ts';
import { type Held, isHolder } from './holder.ts';
import { nodeMachine } from './machine.ts';
import { nodeStatus } from './status.ts';

/** Nodes get their pod CIDRs from `podNetwork`. */
export function nodeActor(podNetwork: string): ActorDefinition {
  return defineActor({
    kind: nodeKind,
    machine: nodeMachine,
    decodeEvent: (value) => decodeOrThrow(NodeEvent, value, 'an event for a Node'),
    effects: {
      ...nodeEffects,
      claimCidr: (params: Omit<ClaimParams, 'podNetwork'>, scope) =>
        nodeEffects.claimCidr({ ...params, podNetwork }, scope),
    },
    status: nodeStatus,
    checkUpdate: (before, after) => void orThrow(validateUpdate(before, after)),
    answer: (event, _before, after) =>
      event.type === 'node.claim' ? answerClaim(event as unknown as NodeClaim, after as Held) : undefined,
  });
}

function answerClaim(claim: NodeClaim, held: Held): NodeClaimAnswer {
  if (isHolder(held, claim)) return { granted: true, epoch: held.epoch };
  return { granted: false, holder: held.holder?.address };
}
