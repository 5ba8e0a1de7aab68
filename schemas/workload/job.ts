// The Job kind, batch/v1, which runs pods to successful completion.

import type * as t from 'io-ts';
import { describeChanges } from '../changes.ts';
import { age, name } from '../columns/column.ts';
import { WORKLOAD_COLUMNS } from '../columns/workloads.ts';
import type { Findings } from '../findings.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { checkLabels } from '../metadata-rules.ts';
import { labelErrors } from '../names.ts';
import { type KubeObject, type ObjectMeta, objectOf } from '../object.ts';
import { choice, int32, text, time } from '../scalars.ts';
import { checkLabelSelector, matches, selectorOf } from '../selector.ts';
import { list, struct } from '../shape.ts';
import { checkJobSpec, setJobSpecDefaults } from './job-rules.ts';
import { type JobSpec, jobSpec } from './job-spec.ts';
import type { PodTemplate } from './pod-template.ts';
import { JOB_NAME, JOB_UID, LEGACY_JOB_NAME, LEGACY_JOB_UID } from './well-known-keys.ts';

const condition = struct(
  'JobCondition',
  { type: text, status: choice('True', 'False', 'Unknown') },
  { lastProbeTime: time, lastTransitionTime: time, message: text, reason: text },
);

const uncounted = struct('UncountedTerminatedPods', {}, { failed: list(text), succeeded: list(text) });

const jobStatus = struct(
  'JobStatus',
  {},
  {
    active: meta(int32, 'Pending and running pods that are not terminating.'),
    completedIndexes: meta(text, 'Completed indexes of an indexed Job, such as `1,3-5`.'),
    completionTime: meta(time, 'When the Job completed.'),
    conditions: meta(list(condition), { listType: 'atomic' }),
    failed: meta(int32, 'Pods that have failed.'),
    failedIndexes: meta(text, 'Failed indexes of a Job with backoffLimitPerIndex.'),
    ready: meta(int32, 'Pods that are ready.'),
    startTime: meta(time, 'When the Job started or was last resumed.'),
    succeeded: meta(int32, 'Pods that have succeeded.'),
    terminating: meta(int32, 'Pods that are terminating.'),
    uncountedTerminatedPods: meta(uncounted, 'Internal to Kubernetes; always empty in Troupe.'),
  },
);

export type JobStatus = t.TypeOf<typeof jobStatus>;
export type Job = KubeObject<JobSpec, JobStatus>;

export const jobKind: Kind<'jobs', Job> = {
  kind: 'Job',
  apiVersion: 'batch/v1',
  plural: 'jobs',
  singular: 'job',
  shortNames: [],
  namespaced: true,
  categories: ['all'],
  selectableFields: ['status.successful'],
  storedField: (field) => (field === 'status.successful' ? 'status.succeeded|=0' : field),
  columns: [name, ...WORKLOAD_COLUMNS.job, age, ...WORKLOAD_COLUMNS.template],
  codec: meta(
    objectOf('Job', 'batch/v1', jobSpec, jobStatus),
    'Runs pods until a given number of them succeed.',
  ),
  defaults: (job: Job) => {
    setJobSpecDefaults(job.spec!);
    return job;
  },
  rules: checkJob,
  updateRules: checkJobUpdate,
};

/** The labels that identify a Job's pods. */
export function labelsOfJob({ name, uid }: Pick<ObjectMeta, 'name' | 'uid'>): Record<string, string> {
  const names = { [JOB_NAME]: name, [LEGACY_JOB_NAME]: name };
  return uid === undefined ? names : { ...names, [JOB_UID]: uid, [LEGACY_JOB_UID]: uid };
}

function checkJob({ metadata, spec = {} as JobSpec }: Job, findings: Findings): void {
  checkJobSpec(spec, 'spec', findings);
  checkJobSelector(metadata, spec, findings);
  if (spec.completionMode !== 'Indexed' || !spec.completions) return;
  const host = `${metadata.name}-${spec.completions - 1}`;
  if (labelErrors(host).length === 0) return;
  const detail = `will not able to create pod with invalid DNS label: ${host}`;
  findings.invalid('metadata.name', metadata.name, detail);
}

/**
 * Without `manualSelector`, the cluster generates the selector and labels, and the user may not set conflicting ones.
 */
function checkJobSelector(metadata: ObjectMeta, spec: JobSpec, findings: Findings): void {
  const { manualSelector, selector, template } = spec;
  const given = template.metadata?.labels ?? {};
  const own = labelsOfJob(metadata);
  if (selector !== undefined) checkLabelSelector(selector, 'spec.selector', findings);
  const read = selectorOf(selector);
  if (read._tag === 'Left') return;
  if (manualSelector) {
    if (selector === undefined) findings.required('spec.selector');
    else if (!matches(read.right, given)) {
      const detail = '`selector` does not match template `labels`';
      findings.invalid('spec.template.metadata.labels', given, detail);
    }
    return;
  }
  // The Job's name becomes a label value, which has a shorter length limit.
  checkLabels({ [JOB_NAME]: metadata.name }, 'spec.template.labels', findings);
  for (const name of [JOB_NAME, JOB_UID, LEGACY_JOB_NAME, LEGACY_JOB_UID]) {
    if (given[name] === undefined || given[name] === own[name]) continue;
    const detail = `must be '${own[name] ?? 'the uid of the new Job'}'`;
    findings.invalid(`spec.template.metadata.labels[${name}]`, given, detail);
  }
  if (selector !== undefined && !matches(read.right, own)) {
    findings.invalid('spec.selector', selector, '`selector` not auto-generated');
  }
}

const IMMUTABLE_FIELDS = [
  'selector',
  'template',
  'completionMode',
  'podFailurePolicy',
  'backoffLimitPerIndex',
  'successPolicy',
  'managedBy',
] as const;

/** The template without the fields that a queue may set to place a Job before it starts. */
function withoutPlacement({
  metadata: { labels: _labels, annotations: _annotations, ...metadata } = {},
  spec,
}: PodTemplate): PodTemplate {
  const { nodeSelector: _selector, tolerations: _tolerations, schedulingGates: _gates, ...rest } = spec;
  const { nodeAffinity: _nodeAffinity, ...affinity } = spec.affinity ?? {};
  return { metadata, spec: { ...rest, affinity } };
}

/** An indexed Job's `completions` may change only if it stays equal to `parallelism`. */
function checkJobUpdate({ spec: before, status }: Job, { spec: after }: Job, findings: Findings): void {
  const mayMove = before!.suspend && status?.startTime === undefined;
  const fixedPart = (spec: JobSpec, field: keyof JobSpec) =>
    field === 'template' && mayMove ? withoutPlacement(spec.template) : spec[field];
  const hasChanged = (field: keyof JobSpec) =>
    describeChanges(fixedPart(before!, field), fixedPart(after!, field), '').length > 0;
  const [selector, labels] = [selectorOf(before!.selector), after!.template.metadata?.labels ?? {}];
  if (mayMove && !after!.manualSelector && selector._tag === 'Right' && !matches(selector.right, labels))
    findings.invalid('spec.template.metadata.labels', labels, '`selector` does not match template `labels`');
  if (hasChanged('completions')) {
    const { completions, completionMode, parallelism } = after!;
    const detail = 'can only be modified in tandem with spec.parallelism';
    if (completionMode !== 'Indexed') findings.invalid('spec.completions', completions, 'field is immutable');
    else if (completions !== parallelism) findings.invalid('spec.completions', completions, detail);
  }
  for (const field of IMMUTABLE_FIELDS) {
    if (hasChanged(field)) findings.invalid(`spec.${field}`, after![field], 'field is immutable');
  }
}

/** Adds the generated labels and selector that identify the Job's pods, as kube-apiserver does. */
export function withGeneratedSelector(job: Job): Job {
  const { metadata, spec } = job;
  const { template, selector, manualSelector } = spec!;
  const labels = { ...template.metadata?.labels, ...(!manualSelector && labelsOfJob(metadata)) };
  const matchLabels = { ...selector?.matchLabels, [JOB_UID]: metadata.uid! };
  const isLabelled = Object.keys(metadata.labels ?? {}).length > 0;
  return {
    ...job,
    metadata: isLabelled ? metadata : { ...metadata, labels },
    spec: {
      ...spec!,
      selector: manualSelector ? selector : { ...selector, matchLabels },
      template: { ...template, metadata: { ...template.metadata, labels } },
    },
  };
}
