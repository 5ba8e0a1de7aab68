// The state machine of the Node actor: the agent reports the node's status, the node gets a pod CIDR, and it is ready
// while its heartbeats arrive. It performs no I/O.

import { and, assign, setup } from 'xstate';
import { sameJson } from '../../schemas/json.ts';
import type { Node } from '../../schemas/node.ts';
import { readinessIn } from '../../schemas/node-state.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { type EventDetails, effect } from '../machines/index.ts';
import { eventOf } from '../resources/index.ts';
import { clientStatusOf } from './client-status.ts';
import type { NodeContext } from './context.ts';
import type { NodeEvent } from './events.ts';
import {
  contestedBy,
  grantNodeName,
  isHolder,
  isIdle,
  isNewContest,
  mayBeReboot,
  nameConflictEvent,
  takeoverEvent,
} from './holder.ts';
import { withProvisioners } from './provisioners.ts';
import { conditionsIn, LATE } from './status.ts';
import { withTaints } from './taints.ts';
import { withTopology } from './topology.ts';

/** Updates the taints from the conditions that the node has in the state `value`. */
const retaint = (value: string) => ({ type: 'retaint' as const, params: { value } });
const contextAfterReport = ({ context, event }: { context: NodeContext; event: NodeEvent }): NodeContext => {
  const {
    status,
    avoidCidrs = context.avoidCidrs,
    provisioners,
    topologyKeys,
    topology,
    report,
  } = eventOf(event, 'node.described');
  const object = withTopology(withProvisioners(context.object, { provisioners, topologyKeys }), topology);
  return { ...context, object, reportedStatus: status, avoidCidrs, report };
};

/** A report that timed out can arrive after a newer one, and the agent sends a status only when it changes. */
const IGNORE_OLDER_REPORT = { guard: 'isOlderReport' } as const;

type ClaimArgs = { context: NodeContext; event: NodeEvent };
const recordTakeover = {
  type: 'note' as const,
  params: ({ context, event }: ClaimArgs) =>
    takeoverEvent(context.object.metadata.name, context, eventOf(event, 'node.claim')),
};
const recordNameConflict = {
  type: 'note' as const,
  params: ({ context, event }: ClaimArgs) =>
    nameConflictEvent(context.object.metadata.name, context, eventOf(event, 'node.claim')),
};
const recordLate = { type: 'note', params: { type: 'Warning', ...LATE } } as const;
const recordResumed = {
  type: 'note',
  params: { type: 'Normal', reason: 'HeartbeatResumed', message: 'The heartbeats of the node have resumed.' },
} as const;

const GRANT_IF_UNHELD = { guard: 'isUnheld' as const, actions: 'grantName' as const };
/** A new holder of the name gets time to become ready before another computer can replace it. */
const GRANT_IF_HOLDER_IDLE = {
  'node.claim': [
    GRANT_IF_UNHELD,
    { guard: 'isOtherIdle' as const, actions: [recordTakeover, 'grantName' as const] },
  ],
};
/** While the node is silent, any computer that requests the name gets it. */
const GRANT_TO_ANY = {
  'node.claim': [
    GRANT_IF_UNHELD,
    { guard: 'isOtherMachine' as const, actions: [recordTakeover, 'grantName' as const] },
  ],
};

/** Transitions in which the eviction rate limiter starts or stops evicting the pods of a node that is not ready. */
function evictionTransitions<Value extends string>(value: Value) {
  return {
    'node.evict': {
      guard: { type: 'mayEvict' as const, params: { value } },
      actions: ['beginEviction' as const, retaint(value)],
    },
    'node.spare': { guard: 'isEvicting' as const, actions: ['endEviction' as const, retaint(value)] },
  };
}

function updateTransitions(value: string) {
  return {
    'object.changed': { actions: retaint(value) },
    'object.statusChanged': { actions: ['setClientStatus' as const, retaint(value)] },
  };
}

export const nodeMachine = setup({
  types: { context: {} as NodeContext, events: {} as NodeEvent, tags: {} as 'settled' },
  actions: {
    claimCidr: effect<{ avoid: readonly string[]; machine?: string }>(),
    announce: effect<{ fact: string }>(),
    noteReadiness: effect<{ reason: string }>(),
    note: effect<EventDetails>(),
    describe: assign(contextAfterReport),
    setClientStatus: assign({ clientStatus: ({ context }) => clientStatusOf(context) }),
    grantName: assign(({ context, event }) => grantNodeName(context, eventOf(event, 'node.claim'), event.at)),
    contest: assign({ contender: ({ event }) => contestedBy(eventOf(event, 'node.claim'), event.at) }),
    retaint: assign(({ context, event }, { value }: { value: string }) => {
      const conditions = conditionsIn(context, value);
      const isEvicting = context.isEvicting === true && readinessIn(conditions) !== 'True';
      return { object: withTaints(context.object, conditions, isEvicting, event.at), isEvicting };
    }),
    beginEviction: assign({ isEvicting: true, evictedAt: ({ event }) => event.at }),
    endEviction: assign({ isEvicting: false }),
    setCidr: assign(({ context, event }) => {
      const { cidr } = eventOf(event, 'node.cidrClaimed');
      const spec = { ...context.object.spec, podCIDR: cidr, podCIDRs: [cidr] };
      return { object: { ...context.object, spec } };
    }),
    setChangedAt: assign({ changedAt: ({ event }) => event.at }),
    setLate: assign({ lateSince: ({ event }) => event.at }),
    clearLate: assign({ lateSince: undefined }),
  },
  guards: {
    isLate: ({ context }) => context.lateSince !== undefined,
    isOlderReport: ({ context: { report: last }, event }) => {
      const { report } = eventOf(event, 'node.described');
      return !!report && report.agentStartedAt === last?.agentStartedAt && report.counter <= last.counter;
    },
    hasNewAddress: ({ context, event }) =>
      !sameJson(context.reportedStatus?.addresses, eventOf(event, 'node.described').status.addresses),
    isOtherMachine: ({ context, event }) => !isHolder(context, eventOf(event, 'node.claim')),
    isOtherIdle: ({ context, event }) =>
      !isHolder(context, eventOf(event, 'node.claim')) && isIdle(context, event.at),
    isUnheld: ({ context }) => context.holder === undefined,
    isNewContest: ({ context, event }) =>
      !isHolder(context, eventOf(event, 'node.claim')) &&
      isNewContest(context, eventOf(event, 'node.claim'), event.at),
    mayBeReboot: ({ context, event }) => mayBeReboot(context, eventOf(event, 'node.claim'), event.at),
    hasCidr: ({ context }) => cidrOf(context.object) !== '',
    isEvicting: ({ context }) => context.isEvicting === true,
    mayEvict: ({ context }, { value }: { value: string }) =>
      !context.isEvicting && readinessIn(conditionsIn(context, value)) !== 'True',
  },
}).createMachine({
  id: 'node',
  context: { object: {} as KubeObject, avoidCidrs: [], changedAt: 0 },
  initial: 'undescribed',
  states: {
    // Waits for the agent's first status report.
    undescribed: {
      on: {
        'node.described': [
          { guard: 'hasCidr', target: 'ready', actions: ['describe', 'setChangedAt', retaint('ready')] },
          { target: 'claiming', actions: ['describe', 'setChangedAt', retaint('claiming')] },
        ],
        ...GRANT_IF_HOLDER_IDLE,
        'object.created': { actions: ['setChangedAt', 'setClientStatus', retaint('undescribed')] },
        ...updateTransitions('undescribed'),
        'object.deleted': 'gone',
      },
    },
    claiming: {
      entry: {
        type: 'claimCidr',
        params: ({ context }) => ({ avoid: context.avoidCidrs, machine: context.holder?.machine }),
      },
      after: { 5000: { target: 'claiming', reenter: true } },
      on: {
        'node.cidrClaimed': { target: 'ready', actions: ['setCidr', 'setChangedAt', retaint('ready')] },
        'node.described': [IGNORE_OLDER_REPORT, { actions: 'describe' }],
        ...GRANT_IF_HOLDER_IDLE,
        ...updateTransitions('claiming'),
        'object.deleted': 'gone',
      },
    },
    ready: {
      tags: 'settled',
      entry: [
        { type: 'announce', params: { fact: 'ready' } },
        { type: 'noteReadiness', params: { reason: 'NodeReady' } },
      ],
      on: {
        'node.described': [
          IGNORE_OLDER_REPORT,
          // The fact makes the other nodes update their routes.
          {
            guard: 'hasNewAddress',
            actions: ['describe', retaint('ready'), { type: 'announce', params: { fact: 'ready' } }],
          },
          { actions: ['describe', retaint('ready')] },
        ],
        'node.claim': [
          GRANT_IF_UNHELD,
          { guard: and(['isNewContest', 'mayBeReboot']), actions: 'contest' },
          { guard: 'isNewContest', actions: [recordNameConflict, 'contest'] },
        ],
        'node.late': { actions: ['setLate', recordLate] },
        'node.heard': { guard: 'isLate', actions: ['clearLate', recordResumed] },
        'node.silent': { target: 'silent', actions: ['clearLate', 'setChangedAt', retaint('silent')] },
        ...evictionTransitions('ready'),
        ...updateTransitions('ready'),
        'object.deleted': 'gone',
      },
    },
    silent: {
      tags: 'settled',
      entry: [
        { type: 'announce', params: { fact: 'silent' } },
        { type: 'noteReadiness', params: { reason: 'NodeNotReady' } },
      ],
      on: {
        'node.heard': { target: 'ready', actions: ['setChangedAt', retaint('ready')] },
        'node.described': [
          IGNORE_OLDER_REPORT,
          { target: 'ready', actions: ['describe', 'setChangedAt', retaint('ready')] },
        ],
        ...GRANT_TO_ANY,
        ...evictionTransitions('silent'),
        ...updateTransitions('silent'),
        'object.deleted': 'gone',
      },
    },
    gone: { type: 'final' },
  },
});

function cidrOf(node: Node): string {
  return node.spec?.podCIDR ?? '';
}
