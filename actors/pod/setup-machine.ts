// Actions, guards and delays of the Pod machine. The statechart is in machine.ts.

import { assign, cancel, enqueueActions, setup } from 'xstate';
import { backOff } from '../../schemas/back-off.ts';
import { withDeletionCounted, withDeletionTimestamp } from '../../schemas/deletion.ts';
import { sameJson } from '../../schemas/json.ts';
import { qosClassOf } from '../../schemas/pod/qos.ts';
import { effect } from '../machines/index.ts';
import { eventOf, kernelEffect, kernelEffects, ownEffect } from '../resources/index.ts';
import {
  contextAfterBinding,
  contextAfterConflict,
  contextAfterRefusal,
  contextAfterUnschedulable,
  schedulingRetryMs,
} from './binding.ts';
import type { PodContext } from './context.ts';
import {
  announceStatusChange,
  boundNodeName,
  contextAfterClientPhase,
  contextAfterContainerLoss,
  contextAfterLostRun,
  contextAfterNodeChange,
  contextAfterRemoval,
  contextAfterReport,
  contextAfterStatusUpdate,
  evictionDeadline,
  evictionDetails,
  fieldsToStore,
  isDeletionRequested,
  isNodeGone,
  missedStop,
  mustNotRunAgain,
  runRequestId,
} from './context-updates.ts';
import { setEvictionTimer, setOrphanTimer, setUpdateTimer } from './deadlines.ts';
import { BY_GARBAGE_COLLECTION, disruptionTargetCondition, PREEMPTED } from './disruption.ts';
import type { PodEvent } from './events.ts';
import { preemptedEvent, taintEvictionEvent } from './eviction-events.ts';
import { schedulingHoldReason } from './scheduling-hold.ts';
import { isEnded } from './status.ts';

const exponentialDelay = (firstMs: number, maxMs: number) => (arg: { context: PodContext }) =>
  backOff(arg.context.attempts, firstMs, maxMs);

export const podSetup = setup({
  types: { context: {} as PodContext, events: {} as PodEvent, tags: {} as 'settled' },
  actions: {
    place: effect(),
    run: effect<{ node: string; order: string; isPinned: boolean; attempts: number }>(),
    preempt: effect<Pick<PodContext, 'attempts'>>(),
    stop: effect<{ node: string }>(),
    update: effect<{ node: string }>(),
    ...kernelEffects,
    syncSpec: enqueueActions(({ context, enqueue }) => {
      enqueue(ownEffect({ type: 'update', params: { node: boundNodeName(context.object) } }));
      setUpdateTimer(enqueue);
    }),
    storeNodeState: enqueueActions(({ context, event, enqueue }) => {
      const change = contextAfterNodeChange(context, eventOf(event, 'node.state'), event.at);
      const after = { ...context, ...change };
      announceStatusChange(context, after, enqueue);
      enqueue.assign(change);
      setOrphanTimer(context, after, enqueue);
      const [was, is] = [evictionDeadline(context), evictionDeadline(after)];
      if (was === is || isDeletionRequested(context)) return;
      setEvictionTimer(is, event.at, enqueue);
      if (is === undefined)
        enqueue(kernelEffect(taintEvictionEvent(context.object, 'Cancelling deletion of')));
    }),
    /** Recomputes the eviction deadline, since the tolerations may have changed. */
    resetEvictionTimer: enqueueActions(({ context, event, enqueue }) => {
      if (!context.node || isDeletionRequested(context)) return;
      const { node } = contextAfterNodeChange(context, context.node, event.at);
      enqueue.assign({ node });
      setEvictionTimer(evictionDeadline({ ...context, node }), event.at, enqueue);
    }),
    /** Clears the previous node's state and eviction timers when the binding changes. */
    forgetNode: enqueueActions(({ context, event, enqueue }) => {
      if (!context.node) return;
      enqueue.assign({ node: undefined });
      setEvictionTimer(undefined, event.at, enqueue);
      setOrphanTimer(context, { ...context, node: undefined }, enqueue);
    }),
    evict: enqueueActions(({ context, event, enqueue }) => {
      const { graceSeconds, by, ...why } = evictionDetails(event);
      const object = withDeletionCounted(
        context.object,
        withDeletionTimestamp(context.object, graceSeconds, event.at),
      );
      enqueue.assign({ object, disruption: disruptionTargetCondition(why, event.at) });
      if (event.type === 'eviction.due')
        enqueue(kernelEffect(taintEvictionEvent(object, 'Marking for deletion')));
      if (why.reason === PREEMPTED) enqueue(kernelEffect(preemptedEvent(object, by)));
      enqueue(kernelEffect({ type: 'announce', params: { fact: 'evicted', reason: why.reason } }));
      enqueue(kernelEffect({ type: 'announce', params: { fact: 'deleting' } }));
    }),
    /** A pod that has already ended was not disrupted. */
    orphan: assign(({ context: { reported = {} }, event }) =>
      isEnded(reported) ? {} : { disruption: disruptionTargetCondition(BY_GARBAGE_COLLECTION, event.at) },
    ),
    storeRemoval: assign(({ context, event }) =>
      context.object.metadata.finalizers?.length ? contextAfterRemoval(context, event.at) : {},
    ),
    bind: assign(({ context, event }) => contextAfterBinding(context, eventOf(event, 'pod.granted'))),
    unbind: assign(({ context, event }) => contextAfterRefusal(context, eventOf(event, 'pod.refused'))),
    fail: enqueueActions(({ context, event, enqueue }) => {
      const { reason, message } = eventOf(event, 'pod.rejected');
      const reported = { phase: 'Failed', reason, message, qosClass: qosClassOf(context.object.spec!) };
      enqueue.assign({ reported, schedulingFailure: undefined, schedulingFailedAt: undefined });
      enqueue(kernelEffect({ type: 'note', params: { type: 'Warning', reason, message } }));
      enqueue(kernelEffect({ type: 'announce', params: { fact: 'failed' } }));
    }),
    /** Unbinds the pod after a binding conflict. */
    leave: assign(({ context }) => contextAfterConflict(context)),
    storeSchedulingFailure: assign(({ context, event }) =>
      contextAfterUnschedulable(context, eventOf(event, 'pod.unplaced')),
    ),
    storeReport: assign(({ context, event }) => {
      const report = eventOf(event, 'node.reported');
      return fieldsToStore(report, contextAfterReport(context, report));
    }),
    storeConditions: assign(({ context, event }) => contextAfterStatusUpdate(context, event.at)),
    announceConditions: enqueueActions(({ context, event, enqueue }) => {
      const after = { ...context, ...contextAfterStatusUpdate(context, event.at) };
      announceStatusChange(context, after, enqueue);
    }),
    storeClientPhase: enqueueActions(({ context, event, enqueue }) => {
      const change = contextAfterClientPhase(context, event.at);
      announceStatusChange(context, { ...context, ...change }, enqueue);
      enqueue.assign(change);
    }),
    /** Repeats until the node replies that the pod is gone. */
    stopContainers: enqueueActions(({ context, enqueue }) => {
      enqueue(ownEffect({ type: 'stop', params: { node: boundNodeName(context.object) } }));
      setUpdateTimer(enqueue);
    }),
    cancelUpdateTimer: cancel('update.due'),
    storeCounter: assign({ counter: ({ event }) => eventOf(event, 'node.reported').counter }),
    storeContainerLoss: enqueueActions(({ context, event, enqueue }) => {
      const change = contextAfterContainerLoss(context, event.at);
      announceStatusChange(context, change, enqueue);
      enqueue.assign(change);
    }),
    storeLostRun: enqueueActions(({ context, event, enqueue }) => {
      const change = contextAfterLostRun(context, event.at);
      announceStatusChange(context, change, enqueue);
      enqueue.assign(change);
    }),
    announceYielding: enqueueActions(({ context, event, enqueue }) => {
      const { message } = eventOf(event, 'pod.gaveWay');
      const params = { fact: 'unscheduled', node: boundNodeName(context.object), message };
      enqueue(kernelEffect({ type: 'announce', params }));
    }),
    storeAndAnnounceReport: enqueueActions(({ context, event, enqueue }) => {
      const report = eventOf(event, 'node.reported');
      const after = contextAfterReport(context, report);
      announceStatusChange(context, after, enqueue);
      enqueue.assign(fieldsToStore(report, after));
    }),
    countAttempt: assign({ attempts: ({ context }) => context.attempts + 1 }),
    restart: assign({ attempts: 0 }),
  },
  guards: {
    /** The report comes from the pod's node, has the pod's UID, and is newer than the stored one. */
    isNewerReport: ({ context, event }) => {
      const { uid, node, counter } = eventOf(event, 'node.reported');
      const { object } = context;
      return uid === object.metadata.uid && node === boundNodeName(object) && counter > context.counter;
    },
    /** The event concerns the pod's node and differs from the stored node state. */
    hasNodeChanged: ({ context, event }) => {
      const nodeState = eventOf(event, 'node.state');
      const next = contextAfterNodeChange(context, nodeState, event.at).node;
      return nodeState.node === boundNodeName(context.object) && !sameJson(next, context.node);
    },
    isTerminating: ({ context }) => isDeletionRequested(context),
    /** The eviction targets this pod's UID, and the pod is not already terminating. */
    canEvict: ({ context, event }) =>
      !isDeletionRequested(context) &&
      (event.type !== 'pod.evict' || event.uid === context.object.metadata.uid),
    hasNoGrace: ({ context, event }) => {
      const { metadata } = withDeletionTimestamp(
        context.object,
        evictionDetails(event).graceSeconds,
        event.at,
      );
      return metadata.deletionGracePeriodSeconds === 0;
    },
    isReleased: ({ context }) => schedulingHoldReason(context.object) === undefined,
    /** A Binding named another node during the offer. */
    isBoundElsewhere: ({ context, event }) =>
      ![eventOf(event, 'pod.granted').node, ''].includes(boundNodeName(context.object)),
    isNodeBehind: ({ context: { object, reported }, event }) => {
      const status = event.type === 'node.reported' ? event.status : reported;
      return Number(status?.observedGeneration) < (object.metadata.generation ?? 1);
    },
    isTerminalPhaseWritten: ({ context }) => isEnded(context.object.status ?? {}),
    wasEndedByClient: ({ context }) => context.clientPhase !== undefined,
    wasEndedUnbound: ({ context }) => context.clientPhase !== undefined && context.scheduledAt === undefined,
    isOrphan: ({ context }) => context.node?.exists === false,
    isNodeOutOfService: ({ context }) => context.node?.isOutOfService === true,
    /** The pod has no finalizers, or no node that could report its final status. */
    canRemove: ({ context }) => !context.object.metadata.finalizers?.length || isNodeGone(context),
    isForced: ({ context }) => context.object.metadata.deletionGracePeriodSeconds === 0,
    /** A late refusal must not unbind a pod that has sent a newer run request and may already be running. */
    isLatestRunRequest: ({ context, event }) =>
      eventOf(event, 'pod.refused', 'pod.gaveWay').order === runRequestId(context),
    /** A phase that a client wrote replaces the reported one. */
    keepsPhase: ({ context, event }) =>
      context.clientPhase !== undefined ||
      eventOf(event, 'node.reported').status.phase === context.reported?.phase,
    isGone: ({ event }) => eventOf(event, 'node.reported').gone,
    mustNotRunAgain: ({ context }) => mustNotRunAgain(context),
    missedStop: ({ context, event }) => missedStop(context.object, eventOf(event, 'node.reported')),
    isEnded: ({ event }) => isEnded(eventOf(event, 'node.reported').status),
  },
  delays: {
    /** Retries scheduling. */
    replace: ({ context }) => schedulingRetryMs(context),
    /** Repeats the run request. */
    reorder: exponentialDelay(1_000, 15_000),
    /** Repeats the stop request. */
    restop: exponentialDelay(1_000, 15_000),
  },
});
