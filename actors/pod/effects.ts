// The effects of a Pod actor: it offers the pod to nodes, evicts the victims of a preemption, and sends the requests to
// run, update and stop the pod. Each is idempotent. Nodes and victims are chosen by functions of the view
// (scheduling/attempt.ts, preemption.ts), and binding-conflicts.ts checks a stored binding with the same filters. The
// results are events: only the machine binds, unbinds or nominates the pod.
//
// Results: `pod.held` means that the pod has scheduling gates or another scheduler, and `pod.gaveWay` that its binding
// conflicts with an earlier one. `order` is the ID of a run request. `repels` holds the anti-affinity terms of an
// offer, and `note` records an Event.

import { idOfKey, keyOf } from '../../messaging/identity.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { Accepted, OfferAnswer } from '../../schemas/protocols/node.ts';
import { matches } from '../../schemas/selector.ts';
import { entriesIn } from '../admission/namespaced.ts';
import type { EffectScope, EventDetails, PerformEffect } from '../machines/index.ts';
import { objectBucket, type View } from '../runtime/index.ts';
import { type BindingVerdict, verifyBinding } from './binding-conflicts.ts';
import { PREEMPTED } from './disruption.ts';
import { originOf } from './kept-logs.ts';
import { replicaStateOf } from './last-replica.ts';
import { nodeRejection } from './node-rejection.ts';
import { nodeTableOf } from './node-table.ts';
import { confirmedVictims } from './preemption.ts';
import { runRequestBody, warnMissingAccount } from './run-request.ts';
import { schedulerEvent } from './scheduler-event.ts';
import { planAttempt, scheduledResult, unschedulableResult } from './scheduling/attempt.ts';
import { antiAffinityOnNode } from './scheduling/colocation.ts';
import { podInfoOf } from './scheduling/parse-pod.ts';
import type { PodInfo } from './scheduling/pod-info.ts';
import type { PodSet } from './scheduling/pod-set.ts';
import { podPriorityOf } from './scheduling/refusals.ts';
import type { Candidate } from './scheduling/scheduler-snapshot.ts';
import { schedulingHoldReason } from './scheduling-hold.ts';

/** Timeout for a node's reply to an offer. */
const OFFER_TIMEOUT_MS = 3_000;
const NODE_TIMEOUT_MS = 5_000;
/**
 * Run attempts that a pod waits for the bindings that its affinity depends on to be verified. Then it starts
 * regardless.
 */
const MAX_AFFINITY_WAITS = 3;
const VALID_BINDING: BindingVerdict = { verdict: 'valid' };

const place: PerformEffect<Pod> = async (_params, scope) => {
  if (schedulingHoldReason(scope.object)) return { type: 'pod.held' };
  const table = nodeTableOf(scope.view);
  const podInfo = podInfoOf(scope.object);
  // Wait until the view shows the pod's own nomination. Otherwise the pod would rank behind later nominations and lose
  // the resources freed for it.
  if (podInfo.nominated !== undefined && !(await viewCatchesUp(scope))) return undefined;
  const attempt = planAttempt(podInfo, table);
  const rejections = new Map<string, readonly string[]>();
  for (const { node } of attempt.ranking.ranked) {
    // Assume the pod on the node during the offer, so that pods scheduled concurrently prefer other nodes.
    const forget = table.assume(scope.self, podInfo, node.name, scope.fence);
    const reasons = await offer(scope, node, podInfo).catch((error: unknown) => {
      forget();
      throw error;
    });
    if (reasons.length === 0) {
      const message = `Successfully assigned ${scope.self.namespace}/${scope.self.name} to ${node.name}`;
      scope.recordEvent(schedulerEvent('Normal', 'Scheduled', message));
      return scheduledResult(attempt, rejections, node.name);
    }
    forget();
    const rejected = podInfo.nodeName ? nodeRejection(reasons) : undefined;
    if (rejected) return rejected;
    rejections.set(node.name, reasons);
  }
  const result = unschedulableResult(attempt, rejections, {
    priority: podPriorityOf(scope.object),
    table,
    view: scope.view,
  });
  const { message, nominated, victims = [] } = result;
  scope.recordEvent(schedulerEvent('Warning', 'FailedScheduling', message));
  if (nominated) table.assumeNomination(scope.self, { ...podInfo, nominated }, victims, scope.fence);
  return result;
};

/** False if the view does not show the pod's own commit in time. The state's timer then repeats the effect. */
async function viewCatchesUp({ view, fence }: EffectScope<Pod>): Promise<boolean> {
  try {
    await view.reach(fence);
    return true;
  } catch (error) {
    if (hasCode(error, 'TIMEOUT')) return false;
    throw error;
  }
}

const preempt: PerformEffect<Pod> = async ({ attempts }: { attempts: number }, scope) => {
  const podInfo = podInfoOf(scope.object);
  if (podInfo.nominated === undefined || !(await viewCatchesUp(scope))) return undefined;
  const victims = confirmedVictims(podInfo, nodeTableOf(scope.view), attempts);
  const { schedulerName = 'default-scheduler' } = scope.object.spec ?? {};
  const message = `${schedulerName}: preempting to accommodate a higher priority pod`;
  await Promise.all(
    victims.map(async ({ key, uid }) => {
      try {
        const event = { type: 'pod.evict', uid, reason: PREEMPTED, message, by: scope.uid };
        await scope.ask(idOfKey(key), event);
      } catch (error) {
        if (!hasCode(error, 'NOT_FOUND', 'UNAVAILABLE', 'TIMEOUT', 'QUARANTINED')) throw error;
      }
    }),
  );
  return undefined;
};

/** Resolves to the node's reasons for refusing the pod, or to an empty list if it reserved resources. */
async function offer(scope: EffectScope<Pod>, node: Candidate, podInfo: PodInfo): Promise<readonly string[]> {
  const { uid, requests, labels, affinityRules } = podInfo;
  const { namespace, name } = scope.self;
  const repels = antiAffinityOnNode(affinityRules, node.labels, ({ set }) => namespacesIn(scope.view, set));
  const body = {
    uid,
    namespace,
    name,
    requests,
    labels,
    ...(repels.length > 0 && { repels }),
    extended: requests.extended && node.allocatable.extended,
    fence: scope.fence,
  };
  try {
    const answer = (await askNode(scope, node.name, 'offer', body, {
      withinMs: OFFER_TIMEOUT_MS,
    })) as OfferAnswer;
    return answer.granted ? [] : (answer.reasons ?? [answer.reason ?? 'node(s) refused the pod']);
  } catch (error) {
    if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
    return ['node(s) did not answer'];
  }
}

/** A node refuses the fence of a pod's current record only if the store has lost a later one. */
function askNode(scope: EffectScope<Pod>, ...request: Parameters<EffectScope['askNode']>): Promise<unknown> {
  const checkStore = async () =>
    (await objectBucket(scope)).expectAbove(scope.fence, `node "${request[0]}"`, keyOf(scope.self));
  const reply = scope.askNode(...request);
  // The machine repeats the request, and with it a check that has failed.
  reply.catch((error: unknown) => (hasCode(error, 'STALE_FENCE') ? checkStore() : undefined)).catch(() => {});
  return reply;
}

/** Returns the namespaces that a term's namespace selector currently matches. */
function namespacesIn(view: View, { namespaceSelector }: PodSet): string[] {
  if (!namespaceSelector) return [];
  return [...view.all('namespaces')]
    .map(({ record }) => record.object.metadata)
    .filter(({ labels }) => matches(namespaceSelector, labels))
    .map(({ name }) => name);
}

interface RunParams {
  readonly node: string;
  /** ID of the run request. */
  readonly order: string;
  /** True when the user set `nodeName`. */
  readonly isPinned: boolean;
  readonly attempts: number;
}

const run: PerformEffect<Pod> = async ({ node, order, isPinned, attempts }: RunParams, scope) => {
  try {
    const binding = isPinned ? VALID_BINDING : await verifyBinding(scope, node, order);
    if (binding.verdict === 'conflict') {
      const message = `unbound from ${node} after a scheduling conflict: ${binding.reason}`;
      scope.recordEvent(schedulerEvent('Warning', 'FailedScheduling', message));
      return { type: 'pod.gaveWay', message, order };
    }
    if (binding.verdict === 'superseded' || binding.verdict === 'awaitingVolumes') return undefined;
    if (binding.verdict === 'awaitingAffinity' && attempts < MAX_AFFINITY_WAITS) return undefined;
    if (attempts === 0) warnMissingAccount(scope);
    // The RuntimeClass is older than the pod, but this host's view may not have it yet.
    if (scope.object.spec!.runtimeClassName) await scope.view.reach(scope.fence);
    const { view, fence, self } = scope;
    // The view must show every NetworkPolicy that is older than the pod.
    if (view.revision < fence) await view.reach(fence, NODE_TIMEOUT_MS);
    const policyRevision = entriesIn(view, 'networkpolicies', self.namespace).length > 0 ? fence : undefined;
    await askNode(scope, node, 'run', Object.assign(runRequestBody(scope), { policyRevision }), {
      withinMs: NODE_TIMEOUT_MS,
    });
    return undefined;
  } catch (error) {
    if (hasCode(error, 'REFUSED')) return { type: 'pod.refused', message: error.message, order };
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'STALE_FENCE')) return undefined;
    throw error;
  }
};

/** Sends the changed spec of a running pod to its node. The machine repeats it until the node reports it. */
const update: PerformEffect<Pod> = async ({ node }: { node: string }, scope) => {
  try {
    await askNode(
      scope,
      node,
      'run',
      { pod: scope.object, fence: scope.fence },
      { withinMs: NODE_TIMEOUT_MS },
    );
  } catch (error) {
    if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'STALE_FENCE', 'REFUSED')) throw error;
  }
  return undefined;
};

const stop: PerformEffect<Pod> = async (params: { node: string }, scope) => {
  const { uid, fence, object } = scope;
  const { namespace, name } = scope.self;
  const graceSeconds = object.metadata.deletionGracePeriodSeconds ?? 30;
  const origin = originOf(object, scope.view);
  const replica = await replicaStateOf(scope);
  // The machine repeats this effect.
  if (replica === 'awaitsPeer') return undefined;
  const isLast = replica === 'last';
  const body = { uid, namespace, name, graceSeconds, fence, origin, ...(isLast && { isLastReplica: true }) };
  try {
    const answer = (await askNode(scope, params.node, 'stop', body, {
      withinMs: NODE_TIMEOUT_MS,
    })) as Accepted;
    return answer.gone ? { type: 'pod.gone' } : undefined;
  } catch (error) {
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return undefined;
    throw error;
  }
};

const note: PerformEffect<Pod> = async (details: EventDetails, scope) => {
  scope.recordEvent(details);
  return undefined;
};

export const podEffects = { place, preempt, run, update, stop, note };
