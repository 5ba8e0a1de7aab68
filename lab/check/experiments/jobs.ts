// Lets the pods of a Job or CronJob hang, or only their sidecars.

import { hookEventsOf } from '../../engine/hooks.ts';
import { pathOf } from '../../engine/objects.ts';
import { objectsOf, type Workload } from '../application.ts';
import { belongsTo, durationText } from '../measure.ts';
import { valueAt } from '../patch.ts';
import type { Experiment } from '../trial.ts';

const DEADLINE_SECONDS = 600;
const OBSERVED_MINUTES = 21;
const WEEK_MS = 168 * 3_600_000;

const deadlinePath = ({ kind }: Workload): string =>
  `${kind === 'CronJob' ? 'spec.jobTemplate.' : ''}spec.activeDeadlineSeconds`;

export const hungJob: Experiment = {
  name: 'hung-job',
  // A deadline ends the Job, but may be too long to wait for. A hook that hangs fails its release.
  appliesTo: (workload) =>
    (workload.kind === 'Job' || workload.kind === 'CronJob') &&
    !workload.object.spec?.suspend &&
    hookEventsOf(workload.object).length === 0 &&
    !(valueAt(workload.object, deadlinePath(workload)) ?? workload.pod.activeDeadlineSeconds),
  async perform(workload, trials) {
    const { label: object, kind, pod } = workload;
    const isScheduled = kind === 'CronJob';
    const run = await trials.run({
      description: `Let the pods hang${isScheduled ? ', with a run due every 5m' : ''}`,
      subjects: [workload],
      nodes: (pod.affinity ?? pod.volumes) ? undefined : 3,
      edits: isScheduled ? [{ object, path: 'spec.schedule', value: '*/5 * * * *' }] : [],
      assume: ({ name }) => (name === pod.containers[0]!.name ? { completeAfterMs: WEEK_MS } : undefined),
      steps: [{ type: 'wait', duration: `${OBSERVED_MINUTES}m` }],
    });
    const spans = run.timeline.pods
      .filter((row) => belongsTo(run, row.pod, workload))
      .flatMap((row) => row.spans.filter(({ state }) => state === 'Ready'));
    const longestMs = Math.max(
      0,
      ...spans.map(({ startMs, endMs }) => Math.min(endMs, run.snapshot.atMs) - startMs),
    );
    if (longestMs <= 1_500 * DEADLINE_SECONDS) return [];
    const active = objectsOf(run.snapshot.objects, 'jobs').filter(
      (job) => job.status?.active && belongsTo(run, pathOf(job), workload),
    );
    const consequence =
      active.length > 1 ? `, and ${active.length} Jobs have piled up` : ', and no later run has started';
    const path = deadlinePath(workload);
    return [
      {
        id: 'job-hangs',
        severity: isScheduled ? 'warning' : 'info',
        advisory: true,
        object,
        path,
        effect: `The Job is still active after ${durationText(longestMs)}${isScheduled ? consequence : ''}`,
        cause: 'The Job has no deadline',
        advice: 'Set a deadline above the longest normal run',
        edits: [{ object, path, value: DEADLINE_SECONDS }],
        run,
      },
    ];
  },
};

const SIDECAR_IMAGE =
  /cloud-?sql-?proxy|gce-proxy|alloydb-auth-proxy|proxyv2|envoy|linkerd|pgbouncer|fluent|filebeat|promtail/;
/** The ways in which a Job's container tells a sidecar to exit. */
const ENDS_SIDECAR = /quitquitquit|\/shutdown|\b(p?kill|killall|trap)\b|linkerd-await|scuttle|kubexit/i;

function sidecarsOf({ pod: { containers } }: Workload) {
  const sidecars = containers.filter(({ image = '' }) => SIDECAR_IMAGE.test(image));
  return sidecars.length === containers.length || ENDS_SIDECAR.test(JSON.stringify(containers))
    ? []
    : sidecars;
}

export const jobSidecar: Experiment = {
  name: 'job-sidecar',
  appliesTo: (workload) =>
    /Job$/.test(workload.kind) && !workload.object.spec?.suspend && sidecarsOf(workload).length > 0,
  async perform(workload, trials) {
    const { label: object, kind, pod, podPath } = workload;
    const sidecars = sidecarsOf(workload);
    const run = await trials.run({
      description: 'Let the Job finish its work while its proxy or log shipper keeps running',
      subjects: [workload],
      edits: kind === 'CronJob' ? [{ object, path: 'spec.schedule', value: '* * * * *' }] : [],
      assume: ({ name }) =>
        sidecars.some((one) => one.name === name) ? { completeAfterMs: WEEK_MS } : undefined,
      setupTimeout: '2m',
      steps: [{ type: 'wait', duration: '2m' }],
    });
    const jobs = objectsOf(run.snapshot.objects, 'jobs').filter((job) =>
      belongsTo(run, pathOf(job), workload),
    );
    if (!sidecars[0] || jobs.length === 0 || jobs.some((job) => job.status?.succeeded)) return [];
    const native = sidecars.map((one) => ({ ...one, restartPolicy: 'Always' }));
    return [
      {
        id: 'job-sidecar',
        severity: 'warning',
        object,
        path: `${podPath}.containers[${pod.containers.indexOf(sidecars[0])}]`,
        effect: 'The Job has not completed after 2m',
        cause: `A pod ends when all its containers have, and nothing stops ${sidecars[0].name}`,
        advice: 'Make it an init container with restartPolicy Always',
        edits: [
          {
            object,
            path: `${podPath}.containers`,
            value: pod.containers.filter((one) => !sidecars.includes(one)),
          },
          { object, path: `${podPath}.initContainers`, value: [...native, ...(pod.initContainers ?? [])] },
        ],
        run,
      },
    ];
  },
};
