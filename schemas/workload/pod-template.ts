// The pod template and selector that workloads share, with Kubernetes' defaults and validation for workloads whose pods
// run indefinitely.

import type * as t from 'io-ts';
import { checkAnnotationPlaces } from '../annotation-places.ts';
import { describeChanges } from '../changes.ts';
import { Findings } from '../findings.ts';
import { meta } from '../meta.ts';
import { checkAnnotations, checkLabels, NOT_NEGATIVE } from '../metadata-rules.ts';
import { type KubeObject, templateMeta } from '../object.ts';
import { templateDefaults } from '../pod/defaults.ts';
import type { Pod } from '../pod/kind.ts';
import { podSpec } from '../pod/pod-spec.ts';
import { checkPod } from '../pod/rules.ts';
import { type LabelSelector, labelSelector } from '../references.ts';
import { int32, int64 } from '../scalars.ts';
import { checkLabelSelector, matches, selectorOf } from '../selector.ts';
import { struct } from '../shape.ts';

export const podTemplate = meta(
  struct(
    'PodTemplateSpec',
    { spec: podSpec },
    { metadata: meta(templateMeta, 'Labels and annotations for each pod.') },
  ),
  'Template for each pod.',
);
export type PodTemplate = t.TypeOf<typeof podTemplate>;

/** Fields that every workload with replicas has. */
export const replicated = {
  minReadySeconds: meta(int32, {
    description: 'Seconds that a pod has to be ready before it counts as available.',
    default: 0,
  }),
  replicas: meta(int32, { description: 'Desired number of pods.', default: 1 }),
  selector: meta(labelSelector, 'Selects the owned pods; required and immutable.'),
};

/** The status fields that they share. */
export const replicatedStatus = {
  availableReplicas: meta(int32, 'Pods that have been ready for minReadySeconds.'),
  observedGeneration: int64,
  readyReplicas: meta(int32, 'Pods that are ready.'),
  replicas: meta(int32, 'Pods that have not terminated.'),
  terminatingReplicas: meta(int32, 'Pods that are terminating.'),
};

export interface Replicated {
  readonly minReadySeconds?: number;
  readonly replicas?: number;
  readonly selector?: LabelSelector;
  readonly template: PodTemplate;
}

/** Sets the shared defaults in place. */
export function replicatedDefaults(spec: { replicas?: number; template: PodTemplate }): void {
  spec.replicas ??= 1;
  templateDefaults(spec.template.spec);
}

/** Validates the shared fields. For a Deployment, Kubernetes' messages name a ReplicaSet. */
export function checkReplicated(
  spec: Replicated,
  findings: Findings,
  kind: 'ReplicaSet' | 'ReplicationController' | 'DaemonSet' | 'StatefulSet' = 'ReplicaSet',
): void {
  const { replicas = 1, minReadySeconds = 0, selector, template } = spec;
  if (replicas < 0) findings.invalid('spec.replicas', replicas, NOT_NEGATIVE);
  if (minReadySeconds < 0) findings.invalid('spec.minReadySeconds', minReadySeconds, NOT_NEGATIVE);
  if (selector === undefined) findings.required('spec.selector');
  else if (isEmpty(selector)) {
    const named = kind === 'ReplicaSet' ? 'deployment' : kind.toLowerCase();
    findings.invalid('spec.selector', selector, `empty selector is invalid for ${named}`);
  } else {
    checkLabelSelector(selector, 'spec.selector', findings);
    checkSelected(selector, template, findings);
  }
  checkTemplate(template, 'spec.template', findings);
  checkLongRunning(template, kind, findings);
}

function isEmpty({ matchLabels = {}, matchExpressions = [] }: LabelSelector): boolean {
  return Object.keys(matchLabels).length + matchExpressions.length === 0;
}

/** Checks that the selector matches the template's labels. An invalid selector has already been reported. */
function checkSelected(selector: LabelSelector, { metadata }: PodTemplate, findings: Findings): void {
  const read = selectorOf(selector);
  if (read._tag === 'Left' || matches(read.right, metadata?.labels)) return;
  const path = 'spec.template.metadata.labels';
  findings.invalid(path, metadata?.labels, '`selector` does not match template `labels`');
}

/** Long-running pods must always restart and may not have a deadline. */
function checkLongRunning(
  { spec: { restartPolicy, activeDeadlineSeconds } }: PodTemplate,
  kind: string,
  findings: Findings,
): void {
  if (restartPolicy !== undefined && restartPolicy !== 'Always') {
    findings.unsupported('spec.template.spec.restartPolicy', restartPolicy, ['Always']);
  }
  if (activeDeadlineSeconds !== undefined) {
    const path = 'spec.template.spec.activeDeadlineSeconds';
    findings.forbidden(path, `activeDeadlineSeconds in ${kind} is not Supported`);
  }
}

/** Validates the template at `path`. Kubernetes omits `metadata` from the paths of these errors. */
export function checkTemplate({ metadata = {}, spec }: PodTemplate, path: string, findings: Findings): void {
  checkLabels(metadata.labels, `${path}.labels`, findings);
  checkAnnotations(metadata.annotations, `${path}.annotations`, findings);
  checkAnnotationPlaces(metadata, `${path}.metadata`, findings);
  const own = new Findings();
  checkPod({ apiVersion: 'v1', kind: 'Pod', metadata: { ...metadata, name: '' }, spec } as Pod, own);
  findings.include(path, own);
  if (spec.ephemeralContainers?.length) {
    findings.forbidden(
      `${path}.spec.ephemeralContainers`,
      'ephemeral containers not allowed in pod template',
    );
  }
}

/** The selector is immutable, because it identifies the workload's pods. */
export function checkSelectorUnchanged(before: KubeObject, after: KubeObject, findings: Findings): void {
  const [oldSelector, newSelector] = [before, after].map(
    ({ spec }) => (spec as Partial<Replicated> | undefined)?.selector,
  );
  if (describeChanges(oldSelector, newSelector, '').length > 0)
    findings.invalid('spec.selector', newSelector, 'field is immutable');
}
