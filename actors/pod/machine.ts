// State machine of the Pod actor: schedules the pod, asks its node to run it, stores the node's reports, and terminates
// the pod when it is deleted. Pure: each state requests its effects on entry, and again after a named delay.

import { and, assign, enqueueActions, setup } from 'xstate';
import { backOff } from '../../schemas/back-off.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { sameJson } from '../../schemas/same-json.ts';
import { withEnd } from '../kernel/api/verbs.ts';
import { effect, eventOf, kernelEffect, kernelEffects, ownEffect } from '../kernel/registry/machine-types.ts';
import { boundTo, failedScheduling, leftBehind, refusedBy, replaceMs, unplacedAfter } from './binding.ts';
import type { PodContext } from './context.ts';
import { armEviction, armOrphan, armUpdate } from './deadlines.ts';
import { BY_GARBAGE_COLLECTION, disruptionOf, PREEMPTED } from './disruption.ts';
import type { PodEvent } from './events.ts';
import { heldBecause } from './held.ts';
import {
  announceNews,
  foreignAfter,
  isEnding,
  isUntold,
  knownAfter,
  leaving,
  nodeAfter,
  nodeOf,
  orderOf,
  orderToLeave,
} from './known.ts';
import { noted, preempted } from './leaving.ts';
import { isEnded, type ReportedStatus } from './status.ts';

export type { PodContext };

const grow = (firstMs: number, mostMs: number) => (arg: { context: PodContext }) =>
  backOff(arg.context.attempts, firstMs, mostMs);

/** Eviction transitions: graceful termination by the node, or immediate deletion. */
const LEAVE = [
  { guard: and(['maySend', 'hasNoGrace']), target: '.forced', actions: 'evict' },
  { guard: 'maySend', target: '.stopping', actions: 'evict' },
] as const;
/** An unbound pod is deleted immediately. */
const UNPLACED = {
  'pod.evict': { guard: 'maySend', target: 'gone', actions: 'evict' },
  'eviction.due': { guard: 'maySend', target: 'gone', actions: 'evict' },
} as const;

export const podMachine = setup({
  types: { context: {} as PodContext, events: {} as PodEvent, tags: {} as 'settled' },
  actions: {
    place: effect(),
    run: effect<{ node: string; order: string; isPinned: boolean; attempts: number }>(),
    preempt: effect<Pick<PodContext, 'attempts'>>(),
    stop: effect<{ node: string }>(),
    update: effect<{ node: string }>(),
    ...kernelEffects,
    syncSpec: enqueueActions(({ context, enqueue }) => {
      enqueue(ownEffect({ type: 'update', params: { node: nodeOf(context.object) } }));
      armUpdate(enqueue);
    }),
    takeNode: enqueueActions(({ context, event, enqueue }) => {
      const after = { ...context, ...nodeAfter(context, eventOf(event, 'node.state'), event.at) };
      announceNews(context, after, enqueue);
      enqueue.assign({ node: after.node, ready: after.ready });
      armOrphan(context, after, enqueue);
      const [was, is] = [leaving(context), leaving(after)];
      if (was === is || isEnding(context)) return;
      armEviction(is, event.at, enqueue);
      if (is === undefined) enqueue(kernelEffect(noted(context.object, 'Cancelling deletion of')));
    }),
    /** Recomputes the eviction deadline, since the tolerations may have changed. */
    rearm: enqueueActions(({ context, event, enqueue }) => {
      if (!context.node || isEnding(context)) return;
      const { node } = nodeAfter(context, context.node, event.at);
      enqueue.assign({ node });
      armEviction(leaving({ ...context, node }), event.at, enqueue);
    }),
    /** Clears the previous node's state and eviction timers when the binding changes. */
    forgetNode: enqueueActions(({ context, event, enqueue }) => {
      if (!context.node) return;
      enqueue.assign({ node: undefined });
      armEviction(undefined, event.at, enqueue);
      armOrphan(context, { ...context, node: undefined }, enqueue);
    }),
    evict: enqueueActions(({ context, event, enqueue }) => {
      const { graceSeconds, by, ...why } = orderToLeave(event);
      const object = withEnd(context.object, graceSeconds, event.at);
      enqueue.assign({ object, disruption: disruptionOf(why, event.at) });
      if (event.type === 'eviction.due') enqueue(kernelEffect(noted(object, 'Marking for deletion')));
      if (why.reason === PREEMPTED) enqueue(kernelEffect(preempted(object, by)));
      enqueue(kernelEffect({ type: 'announce', params: { fact: 'evicted', reason: why.reason } }));
      enqueue(kernelEffect({ type: 'announce', params: { fact: 'deleting' } }));
    }),
    orphan: assign({ disruption: ({ event }) => disruptionOf(BY_GARBAGE_COLLECTION, event.at) }),
    bind: assign(({ context, event }) => boundTo(context, eventOf(event, 'pod.granted'))),
    unbind: assign(({ context, event }) => refusedBy(context, eventOf(event, 'pod.refused'))),
    leave: assign(({ context }) => leftBehind(context)),
    keepWhy: assign(({ context, event }) => unplacedAfter(context, eventOf(event, 'pod.unplaced'))),
    /** A report that only confirms the pod's removal carries no status. */
    keepReport: assign(({ context, event }) => {
      const { counter, status } = eventOf(event, 'node.reported');
      const known = 'phase' in status ? knownAfter(context, eventOf(event, 'node.reported')) : {};
      return { ...known, counter, attempts: 0, nominated: undefined };
    }),
    keepForeign: assign(({ context, event }) => foreignAfter(context, event.at)),
    announceForeign: enqueueActions(({ context, event, enqueue }) => {
      const after = { ...context, ...foreignAfter(context, event.at) };
      announceNews(context, after, enqueue);
    }),
    keepCounter: assign({ counter: ({ event }) => eventOf(event, 'node.reported').counter }),
    announceBinding: enqueueActions(({ context, enqueue }) => {
      enqueue(
        kernelEffect({ type: 'announce', params: { fact: 'scheduled', node: nodeOf(context.object) } }),
      );
    }),
    announceYielding: enqueueActions(({ context, event, enqueue }) => {
      const { message } = eventOf(event, 'pod.gaveWay');
      const params = { fact: 'unscheduled', node: nodeOf(context.object), message };
      enqueue(kernelEffect({ type: 'announce', params }));
    }),
    announceReport: enqueueActions(({ context, event, enqueue }) => {
      announceNews(context, { ...context, ...knownAfter(context, eventOf(event, 'node.reported')) }, enqueue);
    }),
    tryAgain: assign({ attempts: ({ context }) => context.attempts + 1 }),
    restart: assign({ attempts: 0 }),
  },
  guards: {
    /** The report comes from the pod's node, has the pod's UID, and is newer than the stored one. */
    isNews: ({ context, event }) => {
      const { uid, node, counter } = eventOf(event, 'node.reported');
      const { object } = context;
      return uid === object.metadata.uid && node === nodeOf(object) && counter > context.counter;
    },
    /** The event concerns the pod's node and differs from the stored node state. */
    isNodeNews: ({ context, event }) => {
      const news = eventOf(event, 'node.state');
      const next = nodeAfter(context, news, event.at).node;
      return news.node === nodeOf(context.object) && !sameJson(next, context.node);
    },
    isEnding: ({ context }) => isEnding(context),
    /** The eviction targets this pod's UID, and the pod is not already terminating. */
    maySend: ({ context, event }) =>
      !isEnding(context) && (event.type !== 'pod.evict' || event.uid === context.object.metadata.uid),
    hasNoGrace: ({ context, event }) => {
      const { metadata } = withEnd(context.object, orderToLeave(event).graceSeconds, event.at);
      return metadata.deletionGracePeriodSeconds === 0;
    },
    isReleased: ({ context }) => heldBecause(context.object) === undefined,
    /** A Binding named another node during the offer. */
    isBoundElsewhere: ({ context, event }) =>
      ![eventOf(event, 'pod.granted').node, ''].includes(nodeOf(context.object)),
    isNodeBehind: ({ context: { object, reported }, event }) => {
      const status = event.type === 'node.reported' ? (event.status as ReportedStatus) : reported;
      return Number(status?.observedGeneration) < (object.metadata.generation ?? 1);
    },
    isOrphan: ({ context }) => context.node?.exists === false,
    /** The pod has no finalizers, or the node that could report its final status was deleted. */
    isLetGo: ({ context: { object, node } }) =>
      (object.metadata.finalizers ?? []).length === 0 || node?.exists === false,
    isForced: ({ context }) => context.object.metadata.deletionGracePeriodSeconds === 0,
    /** A late refusal must not unbind a pod that has sent a newer run request and may already be running. */
    isOfNewestOrder: ({ context, event }) =>
      eventOf(event, 'pod.refused', 'pod.gaveWay').order === orderOf(context),
    isGone: ({ event }) => eventOf(event, 'node.reported').gone,
    isUntold: ({ context, event }) => isUntold(context.object, eventOf(event, 'node.reported')),
    isEnded: ({ event }) => isEnded(eventOf(event, 'node.reported').status as ReportedStatus),
  },
  delays: {
    replace: ({ context }) => replaceMs(context),
    reorder: grow(1_000, 15_000),
    restop: grow(1_000, 15_000),
  },
}).createMachine({
  id: 'pod',
  context: { object: {} as Pod, attempts: 0, counter: 0 },
  initial: 'placing',
  on: {
    'object.statusChanged': { actions: ['announceForeign', 'keepForeign'] },
    'object.changed': { actions: 'rearm' },
    'node.state': { guard: 'isNodeNews', actions: 'takeNode' },
    'dependents.outdated': { actions: { type: 'writeObjects', params: ({ event }) => event } },
    'pod.stillUnplaced': { actions: { type: 'note', params: failedScheduling } },
    'eviction.due': LEAVE,
    'pod.evict': LEAVE,
    // The node was deleted, so it can never confirm that the pod terminated.
    'orphan.due': { guard: 'isOrphan', target: '.forced', actions: 'orphan' },
  },
  states: {
    placing: {
      entry: 'place',
      // Longer than all offers can take, since an overlapping attempt would leak reservations.
      after: { 20000: { target: 'placing', reenter: true, actions: 'tryAgain' } },
      on: {
        'pod.granted': [
          { guard: 'isBoundElsewhere', target: 'placing', reenter: true },
          { target: 'bound', actions: ['forgetNode', 'bind', 'announceBinding'] },
        ],
        'pod.held': 'held',
        'pod.unplaced': { target: 'unschedulable', actions: 'keepWhy' },
        ...UNPLACED,
        'object.deleted': 'gone',
      },
    },
    held: {
      tags: 'settled',
      always: { guard: 'isReleased', target: 'placing' },
      on: { ...UNPLACED, 'object.deleted': 'gone' },
    },
    unschedulable: {
      entry: [
        {
          type: 'announce',
          params: ({ context }) => ({ fact: 'unschedulable', message: context.unplaced }),
        },
        { type: 'preempt', params: ({ context }) => ({ attempts: context.attempts }) },
      ],
      after: { replace: 'placing' },
      on: { 'object.changed': 'placing', 'pod.place': 'placing', ...UNPLACED, 'object.deleted': 'gone' },
    },
    // Sends the run request on entry, and repeats it until the node's first report arrives.
    bound: {
      entry: {
        type: 'run',
        params: ({ context }) => ({
          node: nodeOf(context.object),
          order: orderOf(context),
          isPinned: context.pinned === true,
          attempts: context.attempts,
        }),
      },
      after: { reorder: { target: 'bound', reenter: true, actions: 'tryAgain' } },
      on: {
        'node.reported': [
          { guard: and(['isNews', 'isGone']), actions: 'keepCounter' },
          { guard: and(['isNews', 'isEnded']), target: 'ended', actions: ['announceReport', 'keepReport'] },
          {
            guard: and(['isNodeBehind', 'isNews']),
            target: 'running',
            actions: ['announceReport', 'keepReport', 'syncSpec'],
          },
          { guard: 'isNews', target: 'running', actions: ['announceReport', 'keepReport'] },
        ],
        'pod.refused': {
          guard: 'isOfNewestOrder',
          target: 'unschedulable',
          actions: ['forgetNode', 'unbind'],
        },
        'pod.gaveWay': {
          guard: 'isOfNewestOrder',
          target: 'yielding',
          actions: ['announceYielding', 'restart'],
        },
        'object.deleted': [{ guard: 'isForced', target: 'forced' }, { target: 'stopping' }],
      },
    },
    // The binding conflicts with a pod that was bound earlier. Before the pod is scheduled again, the node releases the
    // reservation and removes anything that a previous host's run request started.
    yielding: {
      entry: { type: 'stop', params: ({ context }) => ({ node: nodeOf(context.object) }) },
      after: { restop: { target: 'yielding', reenter: true, actions: 'tryAgain' } },
      on: {
        'node.reported': [
          { guard: and(['isNews', 'isGone']), target: 'placing', actions: ['keepCounter', 'leave'] },
          { guard: 'isNews', actions: 'keepCounter' },
        ],
        'pod.gone': { target: 'placing', actions: 'leave' },
        'object.deleted': [{ guard: 'isForced', target: 'forced' }, { target: 'stopping' }],
      },
    },
    running: {
      tags: 'settled',
      on: {
        'object.changed': { guard: 'isNodeBehind', actions: ['rearm', 'syncSpec'] },
        'update.due': { guard: 'isNodeBehind', actions: 'syncSpec' },
        'node.reported': [
          { guard: and(['isNews', 'isGone']), target: 'bound', actions: 'keepCounter' },
          { guard: and(['isNews', 'isEnded']), target: 'ended', actions: ['announceReport', 'keepReport'] },
          { guard: 'isNews', actions: ['announceReport', 'keepReport'] },
        ],
        'object.deleted': [{ guard: 'isForced', target: 'forced' }, { target: 'stopping' }],
      },
    },
    ended: {
      tags: 'settled',
      on: {
        // A terminal phase is final. Later reports with another phase, or of the cleanup, do not replace the status.
        'node.reported': [
          { guard: and(['isNews', 'isEnded']), actions: 'keepReport' },
          { guard: 'isNews', actions: 'keepCounter' },
        ],
        'object.deleted': [{ guard: 'isForced', target: 'forced' }, { target: 'stopping' }],
      },
    },
    stopping: {
      entry: { type: 'stop', params: ({ context }) => ({ node: nodeOf(context.object) }) },
      after: { restop: { target: 'stopping', reenter: true, actions: 'tryAgain' } },
      on: {
        'node.reported': [
          // The final status may arrive only now, and a finalizer can keep the record for a long time.
          { guard: and(['isNews', 'isGone']), target: 'gone', actions: 'keepReport' },
          { guard: and(['isNews', 'isUntold']), target: 'stopping', reenter: true, actions: 'keepReport' },
          { guard: 'isNews', actions: 'keepReport' },
          { guard: 'isUntold', target: 'stopping', reenter: true },
        ],
        'pod.gone': 'gone',
        // The grace period was shortened, so the stop request is sent again.
        'object.deleted': [
          { guard: 'isForced', target: 'forced' },
          { target: 'stopping', reenter: true },
        ],
      },
    },
    // With a grace period of zero, the object is deleted immediately and the node gets a stop request. If the node is
    // unreachable, its next report is answered with `unknown`, and it then removes the pod. While a finalizer holds the
    // object, its status still tracks the termination.
    forced: {
      entry: { type: 'stop', params: ({ context }) => ({ node: nodeOf(context.object) }) },
      always: { guard: 'isLetGo', target: 'gone' },
      after: { restop: { target: 'forced', reenter: true, actions: 'tryAgain' } },
      on: {
        'node.reported': [
          { guard: and(['isNews', 'isGone']), target: 'gone', actions: 'keepReport' },
          { guard: 'isNews', actions: 'keepReport' },
        ],
        'pod.gone': 'gone',
      },
    },
    gone: { type: 'final' },
  },
});
