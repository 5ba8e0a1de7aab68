// The definition of the Node actor: its machine, events, effects and status.

import { keyOf } from '../../messaging/identity.ts';
import { findCondition } from '../../schemas/conditions.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { type Node, nodeKind } from '../../schemas/node.ts';
import { decodeOrThrow } from '../../schemas/or-throw.ts';
import { ImportRequest } from '../../schemas/protocols/node.ts';
import type { NodeClaim, NodeClaimAnswer, NodeNameGrant } from '../../schemas/protocols/node-holder.ts';
import { nodeUsage } from '../pod/usage.ts';
import { type ControllerKind, defineKind, readModel } from '../resources/index.ts';
import { nodeEffects } from './effects.ts';
import { NodeEvent } from './events.ts';
import { isHolder } from './holder.ts';
import { LIVENESS, Liveness, type LivenessLimits } from './liveness.ts';
import { nodeMachine } from './machine.ts';
import { nodeStatus } from './status.ts';

/** Nodes get their pod CIDRs from `podNetwork`. */
export function nodeActor(podNetwork: string, limits: LivenessLimits = LIVENESS): ControllerKind {
  const liveness = readModel((host, notify) => new Liveness(host, notify, limits));
  return defineKind({
    schema: nodeKind,
    machine: nodeMachine,
    events: NodeEvent,
    watches: [liveness],
    needsReconcile: ({ key }, view) => liveness.of(view).isDue(key),
    observe: (scope) => liveness.of(scope.view).eventFor(keyOf(scope.self), scope),
    effects: {
      ...nodeEffects,
      claimCidr: (params, scope) => nodeEffects.claimCidr({ ...params, podNetwork }, scope),
    },
    firstVersion: 2,
    status: nodeStatus,
    usage: nodeUsage,
    streamTargets: { import: (_verb, node, request) => importTarget(node, request) },
    reply: (event, _before, after) => (event.type === 'node.claim' ? answerClaim(event, after) : undefined),
  });
}

function importTarget(
  { metadata: { name }, status }: Node,
  request: unknown,
): { node: string; body: object } {
  const body = decodeOrThrow(ImportRequest, request, 'a request to import images');
  if (findCondition(status?.conditions, 'Ready')?.status !== 'Unknown') return { node: name, body };
  throw new TroupeError('BAD_REQUEST', `node "${name}" is unreachable`);
}

function answerClaim(claim: NodeClaim, context: NodeNameGrant): NodeClaimAnswer {
  if (isHolder(context, claim)) return { granted: true, epoch: context.epoch };
  const isSameMachine = context.holder?.machine === claim.machine;
  return { granted: false, holder: context.holder?.address, ...(isSameMachine && { isSameMachine }) };
}
