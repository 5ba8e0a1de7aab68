// Rolls out a new version of a workload: on an ordinary cluster, on a small one, on a full one, and with a slow start.

import type { Container } from '../../../schemas/pod/container.ts';
import { TRIAL } from '../../../schemas/trial-annotation.ts';
import { trialMsOf } from '../../../schemas/workload/trial.ts';
import { knownPorts } from '../../engine/service-ports.ts';
import { pluralize } from '../../reports/report.ts';
import type { StepSpec } from '../../scenarios/spec.ts';
import { type ContainerField, containerFields, serverFields, type Workload } from '../application.ts';
import { attribute } from '../blocked-pods.ts';
import { causeOf, lackedResources } from '../cause.ts';
import type { Edit, Observation } from '../findings.ts';
import { killsOf, outageOf, servingServices, timedOut, waitedText } from '../measure.ts';
import { hasClaims, needsOwnNode, nodeCountFor } from '../nodes.ts';
import { valueAt } from '../patch.ts';
import { type Experiment, objectName, patienceFor, type Run, type Trials } from '../trial.ts';
import { refusedRequests, serversOf } from './lost-requests.ts';

const PULL_MS = 10_000;
const SHUTDOWN_MS = 5_000;
const SLOW_START_MS = 20_000;
const MIN_NODES = 3;
const REPLACE_FIRST = { type: 'RollingUpdate', rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } };
/** Where the usual images of databases keep their data. Those of caches, such as Redis, are left out. */
const DATA_DIRECTORY =
  /^\/((var\/lib|bitnami)\/(postgresql|pgsql|mysql|mariadb|mongodb|clickhouse|influxdb2?)(\/data)?|data\/db)\/?$/;

function canRollOut({ kind, object, replicas }: Workload): boolean {
  const isManual = object.spec?.paused || valueAt(object, 'spec.updateStrategy.type') === 'OnDelete';
  return ['Deployment', 'StatefulSet', 'DaemonSet'].includes(kind) && replicas > 0 && !isManual;
}

const surges = (workload: Workload): boolean =>
  workload.kind === 'Deployment' &&
  canRollOut(workload) &&
  valueAt(workload.object, 'spec.strategy.type') !== 'Recreate';

function rolloutSteps(workload: Workload, trials: Trials): StepSpec[] {
  const object = objectName(workload);
  const image = `${workload.pod.containers[0]!.image!.replace(/(:[^:/@]+)?(@.*)?$/, '')}:next`;
  const pods = workload.kind === 'DaemonSet' ? nodeCountFor(trials.app) : workload.replicas;
  return [
    { type: 'rollout', object, image },
    { type: 'settle', object, timeout: patienceFor(workload, trials, Math.max(pods, 2)) },
  ];
}

const strategyEdit = ({ label }: Workload, value: object): Edit[] => [
  { object: label, path: 'spec.strategy', value },
];

const hasTrial = ({ object }: Workload): boolean => trialMsOf(object) !== undefined;

/** A trial needs one more pod, so a strategy without one is refused beside its annotation. */
function withoutSurge(workload: Workload, strategy: object, advice: string) {
  const edits = strategyEdit(workload, strategy);
  if (!hasTrial(workload)) return { advice, edits };
  const removal = { object: workload.label, path: `metadata.annotations[${TRIAL}]` };
  return { advice: `${advice}, without a trial`, edits: [...edits, removal] };
}

export const rollout: Experiment = {
  name: 'rollout',
  isPlanned: true,
  appliesTo: canRollOut,
  async perform(workload, trials) {
    const rollOut = (server?: Container): Promise<Run> =>
      trials.run({
        description: 'Roll out a new image that takes 10s to pull and 5s to shut down',
        subjects: [workload],
        withQuota: true,
        pullTimeMs: PULL_MS,
        assume: ({ name }) => ({
          shutdownTimeMs: SHUTDOWN_MS,
          ...(server && name !== server.name && { shutdownDelayMs: SHUTDOWN_MS }),
        }),
        steps: rolloutSteps(workload, trials),
      });
    const run = await rollOut();
    if (timedOut(run)) return [stalled(run, workload)];
    const hasOutage = outageOf(run, workload).ms > 0;
    return [
      ...(hasOutage ? downtime(run, workload) : await refusedRequests(run, workload, rollOut)),
      ...killed(run, workload),
      ...lostData(run, workload),
    ];
  },
};

export function stalled(run: Run, workload: Workload): Observation {
  const cause = causeOf(run, workload) ?? { type: 'other', message: run.violation!.message };
  const diagnosis = attribute(run.app, workload, cause);
  const effect = `The rollout has not finished after ${waitedText(run)}`;
  const base = { ...diagnosis, severity: 'error', effect, run } as const;
  if (!surges(workload)) return base;
  const atStrategy = { ...base, object: workload.label, path: 'spec.strategy' };
  const waits = 'The old pod stays until the new one is ready';
  if (diagnosis.id === 'rwo-volume-conflict') {
    const reason = `${waits}, and the new one waits for its ReadWriteOnce volume: ${cause.message}`;
    const remedy = withoutSurge(workload, { type: 'Recreate' }, 'Stop the old pod first');
    const unverifiable = 'The rollout then finishes, but no pod serves between the old and the new one';
    return { ...atStrategy, cause: reason, ...remedy, unverifiable };
  }
  const { advice, edits } = withoutSurge(
    workload,
    REPLACE_FIRST,
    'Let an old pod leave before its replacement starts',
  );
  if (diagnosis.id === 'quota-exceeded')
    return { ...atStrategy, advice: `${advice}, or raise the quota`, edits };
  if (diagnosis.id !== 'unschedulable' || !needsOwnNode(workload)) return base;
  const reason = `${waits}, and the new one fits on no node: ${cause.message}`;
  return { ...atStrategy, id: 'anti-affinity-blocks-rollout', cause: reason, advice, edits };
}

/** It is a warning if the strategy or the kind chooses it, or if the only pod cannot run beside its successor. */
export function downtime(run: Run, workload: Workload): Observation[] {
  const { kind, label, replicas } = workload;
  if (servingServices(workload).length === 0) return [];
  const base = { id: 'rollout-downtime', object: label, effect: outageOf(run, workload).text, run } as const;
  if (kind !== 'Deployment') {
    const isSingle = kind === 'StatefulSet' && replicas === 1;
    const cause = isSingle
      ? 'A StatefulSet stops its only pod before it starts the new one'
      : 'The update strategy lets all pods stop at once';
    const advice = isSingle
      ? 'Plan for the downtime, or run more replicas if they can replicate the data'
      : 'Replace the pods one at a time';
    const path = isSingle ? 'spec.replicas' : 'spec.updateStrategy';
    return [{ ...base, severity: isSingle ? 'warning' : 'error', path, cause, advice }];
  }
  const isExclusive = replicas === 1 && (hasClaims(workload) || !!needsOwnNode(workload));
  const pods =
    replicas === 1 ? 'the only pod stop before the new one is ready' : `all ${replicas} pods stop at once`;
  const rollingUpdate = replicas === 1 ? { maxSurge: 1, maxUnavailable: 0 } : { maxUnavailable: 1 };
  return [
    {
      ...base,
      severity: surges(workload) && !isExclusive ? 'error' : 'warning',
      path: 'spec.strategy',
      cause: `${surges(workload) ? 'maxUnavailable' : 'The Recreate strategy'} lets ${pods}`,
      advice: isExclusive ? 'Plan for the downtime' : 'Keep a pod until its replacement is ready',
      edits: isExclusive ? undefined : strategyEdit(workload, { type: 'RollingUpdate', rollingUpdate }),
      unverifiable: surges(workload)
        ? undefined
        : 'The old and the new version may not be able to run together',
    },
  ];
}

function killed(run: Run, workload: Workload): Observation[] {
  const { label: object, pod, podPath } = workload;
  const graceSeconds = pod.terminationGracePeriodSeconds ?? 30;
  const path = `${podPath}.terminationGracePeriodSeconds`;
  return serverFields(workload).flatMap(({ container: { name, lifecycle } }): Observation[] => {
    const kills = killsOf(run, workload, name);
    if (kills === 0 || !lifecycle?.preStop) return [];
    const value = Math.max(graceSeconds, lifecycle.preStop.sleep?.seconds ?? 0) + 30;
    return [
      {
        id: 'short-grace-period',
        severity: 'warning',
        object,
        path,
        effect: `Container ${name} is killed with SIGKILL in ${pluralize(kills, 'pod')}`,
        cause: `The preStop hook leaves too little of the grace period of ${graceSeconds}s for the shutdown`,
        advice: 'Make the grace period cover the hook and the shutdown',
        edits: [{ object, path, value }],
        run,
      },
    ];
  });
}

/** Several replicas may copy the data from each other, so only a single pod counts. */
function lostData(run: Run, workload: Workload): Observation[] {
  const { label, kind, pod, podPath, replicas } = workload;
  if (replicas > 1 || kind === 'DaemonSet' || hasClaims(workload)) return [];
  const mounts = serverFields(workload).flatMap(({ container }) => container.volumeMounts ?? []);
  return (pod.volumes ?? []).flatMap(({ name, emptyDir }, index): Observation[] => {
    const mount = mounts.find((one) => one.name === name && DATA_DIRECTORY.test(one.mountPath));
    if (!emptyDir || !mount) return [];
    return [
      {
        id: 'ephemeral-data',
        severity: 'warning',
        object: label,
        path: `${podPath}.volumes[${index}]`,
        effect: `The only pod is replaced, and the data in ${mount.mountPath} is lost`,
        cause: `Volume ${name} is an emptyDir, which is deleted with its pod`,
        advice: 'Use a PersistentVolumeClaim, or accept the finding if the data can be rebuilt',
        run,
      },
    ];
  });
}

export const smallClusterRollout: Experiment = {
  name: 'rollout-small-cluster',
  appliesTo: (workload, { config }) =>
    surges(workload) && !config.hasNodes && !!needsOwnNode(workload) && workload.replicas >= MIN_NODES,
  async perform(workload, trials) {
    const run = await trials.run({
      description: `Roll out a new image on ${workload.replicas} nodes, the fewest on which it can run`,
      subjects: [workload],
      nodes: workload.replicas,
      steps: rolloutSteps(workload, trials),
    });
    return timedOut(run) ? [{ ...stalled(run, workload), severity: 'warning' }] : [];
  },
};

export const fullClusterRollout: Experiment = {
  name: 'rollout-full-cluster',
  // An explicit `maxUnavailable` is a choice between waiting and running with fewer pods. A trial always waits.
  appliesTo: (workload) =>
    surges(workload) &&
    !hasTrial(workload) &&
    workload.replicas > 1 &&
    valueAt(workload.object, 'spec.strategy.rollingUpdate.maxUnavailable') === undefined &&
    containerFields(workload).some(
      ({ container }) => container.resources?.requests ?? container.resources?.limits,
    ),
  async perform(workload, trials) {
    const [start] = rolloutSteps(workload, trials) as [StepSpec];
    const fill = { type: 'cluster-full', priority: 0, duration: '30s' } as const;
    const run = await trials.run({
      description: 'Fill the cluster with other work for 30s, and roll out a new image',
      subjects: [workload],
      steps: [{ type: 'parallel', steps: [fill, { ...start, at: '5s' }] }],
    });
    const waits = run.timeline.pods.filter(({ pod }) =>
      pod.startsWith(`${workload.namespace}/${workload.name}-`),
    );
    const hasProgressed = waits.some(({ spans }) =>
      spans.some(({ state, startMs }) => state === 'Terminating' && startMs < 30_000),
    );
    if (hasProgressed || !lackedResources(run)) return [];
    return [
      {
        id: 'full-cluster-blocks-rollout',
        severity: 'info',
        object: workload.label,
        path: 'spec.strategy',
        effect: 'No pod is replaced while the cluster is full',
        cause:
          'The default maxUnavailable of 25% rounds down to 0, so the rollout needs space for one more pod',
        advice: 'Allow one unavailable pod, or set a priorityClassName that preempts other work',
        edits: strategyEdit(workload, { type: 'RollingUpdate', rollingUpdate: { maxUnavailable: 1 } }),
        run,
      },
    ];
  },
};

const unprobedServers = (workload: Workload): ContainerField[] =>
  serversOf(workload).filter(({ container }) => !container.readinessProbe && !container.startupProbe);

export const slowStartRollout: Experiment = {
  name: 'rollout-slow-start',
  isPlanned: true,
  appliesTo: (workload) =>
    canRollOut(workload) &&
    (surges(workload) || (workload.kind === 'StatefulSet' && workload.replicas > 1)) &&
    unprobedServers(workload).length > 0,
  async perform(workload, trials) {
    const unprobed = unprobedServers(workload);
    // In the rerun with the patch, every server has a probe.
    const slow = unprobed.length > 0 ? unprobed : serversOf(workload);
    const { kind, replicas, label: object } = workload;
    const quorum = kind === 'StatefulSet' && replicas >= 3 ? Math.floor(replicas / 2) + 1 : undefined;
    const members = quorum ? `, with a quorum of ${quorum} of the ${replicas} members` : '';
    const run = await trials.run({
      description: `Roll out a new image that takes 20s to start${members}`,
      subjects: [workload],
      assume: ({ name, livenessProbe, readinessProbe }) => {
        const probes =
          livenessProbe && !readinessProbe ? [{ probe: 'liveness', startTimeMs: 0 } as const] : [];
        return slow.some(({ container }) => container.name === name)
          ? { startTimeMs: SLOW_START_MS, quorum, probes }
          : undefined;
      },
      steps: [{ type: 'wait', duration: '1s' }, ...rolloutSteps(workload, trials)],
    });
    const { ms, text } = outageOf(run, workload);
    if (ms === 0) return [];
    const edits = slow.map(({ container, path }) => ({
      object,
      path: `${path}.readinessProbe`,
      value: { tcpSocket: { port: knownPorts(container)[0] }, periodSeconds: 5 },
    }));
    const result = quorum
      ? 'stops the next member before the last has rejoined the quorum'
      : 'stops the old pods';
    return [
      {
        id: 'missing-readiness-probe',
        severity: 'warning',
        advisory: true,
        object,
        path: edits[0]!.path,
        effect: text,
        cause: `Without a readiness probe a container is ready as soon as it runs, so the rollout ${result}`,
        advice: 'Add a readiness probe that passes only when the pod can serve',
        edits: edits.every(({ value }) => value.tcpSocket.port) ? edits : undefined,
        run,
      },
    ];
  },
};
