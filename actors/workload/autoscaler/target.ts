// Finds an autoscaler's target and its pods in the view.
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import type { HorizontalPodAutoscaler } from '../../../schemas/autoscaler/spec.ts';
import { groupOf, type Kind } from '../../../schemas/kind.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import { matches, parseSelector } from '../../../schemas/selector.ts';
import type { PodTemplate } from '../../../schemas/workload/pod-template.ts';
import { entriesIn } from '../../admission/namespaced.ts';
import { type SourceHost, scaleOf, summarize } from '../../resources/index.ts';
import type { View, ViewEntry } from '../../runtime/index.ts';
import { isHeldBack, type Trial, type TrialPlan } from '../deployment/trial/trial.ts';

type Host = Pick<SourceHost, 'view' | 'registry'>;

const labelsOf = summarize(({ record }) => record.object.metadata.labels);

export function targetKind({ registry }: Host, { spec }: HorizontalPodAutoscaler): Kind | undefined {
  const { apiVersion = '', kind: name } = spec!.scaleTargetRef;
  return registry.all.find(({ kind }) => kind.kind === name && groupOf(kind) === groupOf({ apiVersion }))
    ?.kind;
}

export function findTarget(host: Host, autoscaler: HorizontalPodAutoscaler, namespace: string) {
  const { apiVersion = '', kind: kindName, name } = autoscaler.spec!.scaleTargetRef;
  const kind = targetKind(host, autoscaler);
  if (!kind) throw new Error(`no matches for kind "${kindName}" in group "${groupOf({ apiVersion })}"`);
  if (!kind.scale) throw new Error(`${kindName} has no scale subresource`);
  const id = { plural: kind.plural, namespace, name };
  const entry = host.view.get(keyOf(id));
  if (!entry) throw notFound(id);
  const { object } = entry.record;
  const { spec, status } = scaleOf(object, kind.scale);
  return {
    id,
    object,
    paths: kind.scale,
    revision: entry.revision,
    replicas: spec!.replicas,
    selector: status!.selector,
  };
}

function trialOf(view: View, id: ActorId): Trial | undefined {
  const { actor } = view.get(keyOf(id))!.record;
  return id.plural === 'deployments' ? (actor.context as TrialPlan).trial : undefined;
}

/** True while a Deployment tries a release that has no other to fall back on, so that scaling up keeps its pod. */
export function triesFirstRelease(view: View, id: ActorId): boolean {
  const trial = trialOf(view, id);
  return trial?.run !== undefined && trial.stable === undefined;
}

/** The pod template that scaling up would start: that of the old release, while a Deployment holds back the new one. */
export function servingTemplate(view: View, id: ActorId): PodTemplate | undefined {
  const { object } = view.get(keyOf(id))!.record;
  const trial = trialOf(view, id);
  const stable = isHeldBack(trial) && trial.stable;
  const set = stable ? view.get(keyOf({ ...id, plural: 'replicasets', name: stable })) : undefined;
  return ((set?.record.object ?? object).spec as { template?: PodTemplate } | undefined)?.template;
}

export function selects(selector: string): (entry: ViewEntry) => boolean {
  const parsed = orThrow(parseSelector(selector));
  return (entry) => matches(parsed, labelsOf(entry));
}

export function selectedPods(view: View, namespace: string, selector: string): Pod[] {
  return entriesIn(view, 'pods', namespace)
    .filter(selects(selector))
    .map(({ record }) => record.object);
}
