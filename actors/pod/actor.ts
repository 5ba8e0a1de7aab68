// Defines the Pod kind from its machine, events, effects and status.

import { TroupeError } from '../../schemas/errors.ts';
import { type Pod as PodObject, podKind } from '../../schemas/pod/kind.ts';
import { resizeFindings } from '../../schemas/pod/resize-rules.ts';
import type { NodeReported, ReportAnswer } from '../../schemas/protocols/node.ts';
import { admitPriority } from '../admission/priority/admission.ts';
import type { MachineRecord } from '../machines/index.ts';
import { type AdmissionHost, type AdmissionRequest, defineKind } from '../resources/index.ts';
import type { PodContext } from './context.ts';
import { evictPod } from './disruption/eviction.ts';
import { podEffects } from './effects.ts';
import { PodEvent } from './events.ts';
import { keptLogs } from './kept-logs.ts';
import { podMachine } from './machine.ts';
import { needsReconcile, observePod, WATCHES } from './observe.ts';
import { podPacking } from './packing.ts';
import { explainPlacement } from './placement-report.ts';
import { checkPodConditions, NODE_CONDITIONS } from './readiness-gates.ts';
import { podStatus } from './status.ts';
import { resolveStreamTarget } from './stream-target.ts';
import { enforceNewPodRules, POD_SUBRESOURCES } from './subresources.ts';
import { podUsage } from './usage.ts';

export const Pod = defineKind({
  schema: podKind,
  machine: podMachine,
  events: PodEvent,
  watches: WATCHES,
  needsReconcile,
  observe: observePod,
  effects: podEffects,
  firstVersion: 3,
  packing: podPacking,
  status: podStatus,
  statusOwnership: { clientFields: ['message', 'reason'], ownConditions: NODE_CONDITIONS },
  reply: (event, record) => (event.type === 'node.reported' ? replyToReport(event, record) : undefined),
  replyIfMissing: (event) => {
    if (event.type !== 'node.reported') throw new TroupeError('NOT_FOUND', 'no such pod');
    return { accepted: false, unknown: true } satisfies ReportAnswer;
  },
  admission: [
    { operations: ['CREATE'], mutate: admitPriority, validate: validateNewPod },
    {
      validate: (request) => {
        const { subresource, object } = request;
        if (subresource === 'status') checkPodConditions(object);
        if (subresource === 'resize')
          for (const text of resizeFindings(request.oldObject!, object).warnings) request.warn(text);
      },
    },
  ],
  usage: podUsage,
  keptLogs,
  streamTargets: Object.fromEntries(
    ['logs', 'exec', 'attach', 'portforward'].map((verb) => [verb, resolveStreamTarget]),
  ),
  subresources: { ...POD_SUBRESOURCES, evict: { perform: evictPod }, why: { perform: explainPlacement } },
});

function validateNewPod(
  { object }: AdmissionRequest<PodObject>,
  { limits: { maxPods }, view }: AdmissionHost,
): void {
  if (view.count('pods') >= maxPods) {
    const why = `the cluster has reached its limit of ${maxPods} pods (--max-cluster-pods)`;
    throw new TroupeError('FORBIDDEN', `pods "${object.metadata.name}" is forbidden: ${why}`);
  }
  enforceNewPodRules(object);
}

/**
 * Answers `unknown` to a report from a node that the pod is not bound to, or about an earlier pod with this name. A
 * report with a stale counter is rejected. The reply then carries the current counter, since the node's clock may have
 * been set back.
 */
function replyToReport(
  { uid, node, counter }: NodeReported,
  { object, actor }: MachineRecord<PodContext>,
): ReportAnswer {
  const known = uid === object.metadata.uid && node === object.spec?.nodeName;
  const lastCounter = actor.context.counter ?? 0;
  return counter < lastCounter
    ? { accepted: false, unknown: !known, counter: lastCounter }
    : { accepted: known, unknown: !known };
}
