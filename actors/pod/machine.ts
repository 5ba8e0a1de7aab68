// State machine of the Pod actor: schedules the pod, asks its node to run it, stores the node's reports, and terminates
// the pod when it is deleted. Pure: each state requests its effects on entry, and again after a named delay.
//
// States: `placing` schedules the pod, `held` waits for scheduling gates or another scheduler, `yielding` undoes a
// conflicting binding, and `ended` is the phase Succeeded or Failed.
//
// Events: `pod.unplaced` reports that no node fits, `pod.stillUnplaced` that a recheck had the same result, and
// `pod.gaveWay` a binding conflict. The delays `replace`, `reorder` and `restop` retry scheduling, the run request and
// the stop request. `order` is the ID of a run request.

import { and, not } from 'xstate';
import type { Pod } from '../../schemas/pod/kind.ts';
import { failedScheduling } from './binding.ts';
import { boundNodeName, runRequestId } from './context-updates.ts';
import { podSetup } from './setup-machine.ts';

/** Eviction transitions: graceful termination by the node, or immediate deletion. */
const EVICT_BOUND = [
  { guard: and(['canEvict', 'hasNoGrace']), target: '.forced', actions: 'evict' },
  { guard: 'canEvict', target: '.stopping', actions: 'evict' },
] as const;
/** As in Kubernetes, a terminal phase that a client writes is final. */
const END_BOUND = {
  guard: 'isTerminalPhaseWritten',
  target: 'ended',
  actions: ['storeConditions', 'storeClientPhase', 'stopContainers'],
} as const;
/** An unbound pod is deleted or ended immediately. */
const END_UNBOUND = {
  'object.statusChanged': { ...END_BOUND, actions: ['storeConditions', 'storeClientPhase'] },
  'pod.evict': { guard: 'canEvict', target: 'gone', actions: 'evict' },
  'eviction.due': { guard: 'canEvict', target: 'gone', actions: 'evict' },
} as const;

export const podMachine = podSetup.createMachine({
  id: 'pod',
  context: { object: {} as Pod, attempts: 0, counter: 0 },
  initial: 'placing',
  on: {
    'object.statusChanged': { actions: ['announceConditions', 'storeConditions'] },
    'object.changed': { actions: 'resetEvictionTimer' },
    'node.state': { guard: 'hasNodeChanged', actions: 'storeNodeState' },
    'dependents.outdated': { actions: { type: 'writeObjects', params: ({ event }) => event } },
    'pod.stillUnplaced': { actions: { type: 'note', params: failedScheduling } },
    'eviction.due': EVICT_BOUND,
    'pod.evict': EVICT_BOUND,
    // The node was deleted, so it can never confirm that the pod terminated.
    'orphan.due': { guard: 'isOrphan', target: '.forced', actions: 'orphan' },
  },
  states: {
    placing: {
      entry: 'place',
      // Longer than all offers can take, since an overlapping attempt would leak reservations.
      after: { 20000: { target: 'placing', reenter: true, actions: 'countAttempt' } },
      on: {
        'pod.granted': [
          { guard: 'isBoundElsewhere', target: 'placing', reenter: true },
          {
            target: 'bound',
            actions: [
              'forgetNode',
              'bind',
              { type: 'announce', params: ({ event }) => ({ fact: 'scheduled', node: event.node }) },
            ],
          },
        ],
        'object.created': { guard: not('isReleased'), target: 'held' },
        'pod.held': 'held',
        'pod.rejected': { target: 'ended', actions: 'fail' },
        'pod.unplaced': { target: 'unschedulable', actions: 'storeSchedulingFailure' },
        ...END_UNBOUND,
        'object.deleted': 'gone',
      },
    },
    held: {
      tags: 'settled',
      always: { guard: 'isReleased', target: 'placing' },
      on: { ...END_UNBOUND, 'object.deleted': 'gone' },
    },
    unschedulable: {
      entry: [
        {
          type: 'announce',
          params: ({ context }) => ({ fact: 'unschedulable', message: context.schedulingFailure }),
        },
        { type: 'preempt', params: ({ context }) => ({ attempts: context.attempts }) },
      ],
      after: { replace: 'placing' },
      on: { 'object.changed': 'placing', 'pod.place': 'placing', ...END_UNBOUND, 'object.deleted': 'gone' },
    },
    // Sends the run request on entry, and repeats it until the node's first report arrives.
    bound: {
      entry: {
        type: 'run',
        params: ({ context }) => ({
          node: boundNodeName(context.object),
          order: runRequestId(context),
          isPinned: context.hasUserNodeName === true,
          attempts: context.attempts,
        }),
      },
      after: { reorder: { target: 'bound', reenter: true, actions: 'countAttempt' } },
      on: {
        'node.reported': [
          { guard: and(['isNewerReport', 'isGone']), actions: 'storeCounter' },
          {
            guard: and(['isNewerReport', 'isEnded']),
            target: 'ended',
            actions: 'storeAndAnnounceReport',
          },
          {
            guard: and(['isNodeBehind', 'isNewerReport']),
            target: 'running',
            actions: ['storeAndAnnounceReport', 'syncSpec'],
          },
          { guard: 'isNewerReport', target: 'running', actions: 'storeAndAnnounceReport' },
        ],
        'object.statusChanged': END_BOUND,
        'pod.refused': {
          guard: 'isLatestRunRequest',
          target: 'unschedulable',
          actions: ['forgetNode', 'unbind'],
        },
        'pod.gaveWay': {
          guard: 'isLatestRunRequest',
          target: 'yielding',
          actions: ['announceYielding', 'restart'],
        },
        'object.deleted': [{ guard: 'isForced', target: 'forced' }, { target: 'stopping' }],
      },
    },
    // The binding conflicts with a pod that was bound earlier. Before the pod is scheduled again, the node releases the
    // reservation and removes anything that a previous host's run request started.
    yielding: {
      entry: { type: 'stop', params: ({ context }) => ({ node: boundNodeName(context.object) }) },
      after: { restop: { target: 'yielding', reenter: true, actions: 'countAttempt' } },
      on: {
        'node.reported': [
          { guard: and(['isNewerReport', 'isGone']), target: 'placing', actions: ['storeCounter', 'leave'] },
          { guard: 'isNewerReport', actions: 'storeCounter' },
        ],
        'pod.gone': { target: 'placing', actions: 'leave' },
        'object.deleted': [{ guard: 'isForced', target: 'forced' }, { target: 'stopping' }],
      },
    },
    running: {
      tags: 'settled',
      on: {
        'object.changed': { guard: 'isNodeBehind', actions: ['resetEvictionTimer', 'syncSpec'] },
        'object.statusChanged': END_BOUND,
        'update.due': { guard: 'isNodeBehind', actions: 'syncSpec' },
        'node.reported': [
          {
            guard: and(['isNewerReport', 'isGone', 'mustNotRunAgain']),
            target: 'ended',
            actions: ['storeCounter', 'storeLostRun'],
          },
          {
            guard: and(['isNewerReport', 'isGone']),
            target: 'bound',
            actions: ['storeCounter', 'storeContainerLoss'],
          },
          {
            guard: and(['isNewerReport', 'isEnded']),
            target: 'ended',
            actions: 'storeAndAnnounceReport',
          },
          { guard: 'isNewerReport', actions: 'storeAndAnnounceReport' },
        ],
        'object.deleted': [{ guard: 'isForced', target: 'forced' }, { target: 'stopping' }],
      },
    },
    ended: {
      tags: 'settled',
      on: {
        // A terminal phase is final. Later reports with another phase, or of the cleanup, do not replace the status.
        'node.reported': [
          { guard: and(['isNewerReport', 'isEnded', 'keepsPhase']), actions: 'storeReport' },
          { guard: 'isNewerReport', actions: 'storeCounter' },
        ],
        'update.due': { guard: 'wasEndedByClient', actions: 'stopContainers' },
        'pod.gone': { guard: 'wasEndedByClient', actions: 'cancelUpdateTimer' },
        'pod.evict': { guard: and(['wasEndedUnbound', 'canEvict']), target: 'gone', actions: 'evict' },
        'object.deleted': [
          { guard: 'wasEndedUnbound', target: 'gone' },
          { guard: 'isForced', target: 'forced' },
          { target: 'stopping' },
        ],
      },
    },
    stopping: {
      entry: { type: 'stop', params: ({ context }) => ({ node: boundNodeName(context.object) }) },
      always: { guard: 'isNodeOutOfService', target: 'forced' },
      after: { restop: { target: 'stopping', reenter: true, actions: 'countAttempt' } },
      on: {
        'node.reported': [
          // The final status may arrive only now, and a finalizer can keep the record for a long time.
          { guard: and(['isNewerReport', 'isGone']), target: 'gone', actions: 'storeReport' },
          {
            guard: and(['isNewerReport', 'missedStop']),
            target: 'stopping',
            reenter: true,
            actions: 'storeReport',
          },
          { guard: 'isNewerReport', actions: 'storeReport' },
          { guard: 'missedStop', target: 'stopping', reenter: true },
        ],
        'pod.gone': 'gone',
        // The grace period was shortened, so the stop request is sent again.
        'object.deleted': [
          { guard: 'isForced', target: 'forced' },
          { target: 'stopping', reenter: true },
        ],
      },
    },
    // With a grace period of zero, the object is deleted immediately and the node gets a stop request. If that is
    // lost, the node is asked to report (node/unassigned-pods.ts), gets the answer `unknown`, and removes the pod.
    // While a finalizer holds the object, its status still tracks the termination.
    forced: {
      entry: { type: 'stop', params: ({ context }) => ({ node: boundNodeName(context.object) }) },
      always: { guard: 'canRemove', target: 'gone' },
      after: { restop: { target: 'forced', reenter: true, actions: 'countAttempt' } },
      on: {
        'node.reported': [
          { guard: and(['isNewerReport', 'isGone']), target: 'gone', actions: 'storeReport' },
          { guard: 'isNewerReport', actions: 'storeReport' },
        ],
        'pod.gone': 'gone',
      },
    },
    gone: { type: 'final', entry: 'storeRemoval' },
  },
});
