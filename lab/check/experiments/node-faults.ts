// Drains every node in turn, and powers off a node and each zone.
import { labelOf } from '../../engine/objects.ts';
import { withZones, ZONE_LABEL } from '../../engine/zones.ts';
import type { StepSpec } from '../../scenarios/spec.ts';
import { isBatch, isReplicated, ownSelector, selects, serverFields, type Workload } from '../application.ts';
import { attribute } from '../blocked-pods.ts';
import { causeOf, podsOf } from '../cause.ts';
import type { Edit, Observation } from '../findings.ts';
import { outageOf, servingServices, timedOut, waitedText } from '../measure.ts';
import { HOSTNAME_LABEL } from '../nodes.ts';
import { type Experiment, patienceFor, type Run, targetOf } from '../trial.ts';

const PULL_MS = 30_000;
const START_MS = 60_000;
/** Longer than Kubernetes needs to notice a dead node and route around it. */
const TOLERATED_GAP_MS = 60_000;

const MAY_HOLD_STATE = 'The program may hold state that two replicas do not share';

const isRunning = (workload: Workload): boolean => isReplicated(workload) && workload.replicas > 0;

export const nodeUpgrade: Experiment = {
  name: 'node-upgrade',
  isPlanned: true,
  // Without a budget, the only pod is always evicted, and `node-loss` measures that outage.
  appliesTo: (workload) =>
    (isRunning(workload) && (workload.replicas > 1 || workload.budgets.length > 0)) ||
    (workload.kind === 'Pod' && !isBatch(workload)),
  async perform(workload, trials) {
    const run = await trials.run({
      description: 'Drain every node in turn without a pause, with pods that take a minute to start',
      subjects: [workload],
      pullTimeMs: PULL_MS,
      // Probes that kill a slow start, and the lack of a readiness probe, have experiments of their own.
      assume: ({ readinessProbe }) => readinessProbe && { startTimeMs: START_MS },
      edits: serverFields(workload).flatMap(({ path }) =>
        ['livenessProbe', 'startupProbe'].map((probe) => ({
          object: workload.label,
          path: `${path}.${probe}`,
        })),
      ),
      steps: [{ type: 'node-upgrade', timeout: patienceFor(workload, trials), upgradeTime: '1s' }],
    });
    if (timedOut(run)) return blockedDrain(run, workload);
    const { ms, text: effect } = outageOf(run, workload);
    const { label: object, kind, replicas } = workload;
    if (kind === 'Pod') {
      const cause = 'The pod has no controller, so nothing replaces it after its eviction';
      const advice = 'Run it in a Deployment or a StatefulSet';
      const found = {
        id: 'unmanaged-pod',
        severity: 'error',
        object,
        path: 'kind',
        cause,
        advice,
        run,
      } as const;
      return podsOf(run, workload).length > 0 ? [] : [{ ...found, effect: 'The pod is gone' }];
    }
    return ms > 0 && replicas > 1 && servingServices(workload).length > 0
      ? [unprotected(run, workload, effect)]
      : [];
  },
};

const onePodMayLeave = (budget: string): Edit[] => [
  { object: budget, path: 'spec.minAvailable' },
  { object: budget, path: 'spec.maxUnavailable', value: 1 },
];

const limitPath = ({ spec }: Workload['budgets'][number]): string =>
  spec?.minAvailable === undefined ? 'spec.maxUnavailable' : 'spec.minAvailable';

/** A drain that the pod of another workload blocks is reported by the experiment on that one. */
function blockedDrain(run: Run, workload: Workload): Observation[] {
  const { related, message } = run.violation!;
  const [budget, second] = workload.budgets.filter((one) => related.includes(labelOf(one)));
  if (!budget) return [];
  const effect = `The drain has not finished after ${waitedText(run)}`;
  const base = { id: 'pdb-blocks-drain', severity: 'error', workload: workload.label, effect, run } as const;
  const cause = message.replace(/^.*? is blocked: Pod \S+/, 'A pod').replace(/ \(after .*\)$/, '');
  if (second) {
    const object = labelOf(second);
    const advice = 'Select each pod with one budget only';
    return [{ ...base, object, path: 'spec.selector', cause, advice, edits: [{ object, path: '' }] }];
  }
  const stuck = causeOf(run, workload);
  if (stuck) return [{ ...base, ...attribute(run.app, workload, stuck) }];
  const object = labelOf(budget);
  const advice = 'Allow one pod to be unavailable, or run more pods than the budget requires';
  return [{ ...base, object, path: limitPath(budget), cause, advice, edits: onePodMayLeave(object) }];
}

function unprotected(run: Run, workload: Workload, effect: string): Observation {
  const { label, name, namespace, budgets } = workload;
  const base = {
    id: 'missing-pdb',
    severity: 'warning',
    advisory: true,
    workload: label,
    effect,
    run,
  } as const;
  const advice = 'Let drains evict one pod at a time';
  if (budgets[0]) {
    const object = labelOf(budgets[0]);
    const cause = `${object} allows all pods to be evicted`;
    return { ...base, object, path: limitPath(budgets[0]), cause, advice, edits: onePodMayLeave(object) };
  }
  const spec = { maxUnavailable: 1, selector: ownSelector(workload) };
  const value = { apiVersion: 'policy/v1', kind: 'PodDisruptionBudget', metadata: { name, namespace }, spec };
  const cause = 'No PodDisruptionBudget makes a drain wait until the pods that were evicted before are ready';
  const edits = [{ object: labelOf(value), path: '', value }];
  return { ...base, object: label, path: 'spec', cause, advice, edits };
}

export const nodeLoss: Experiment = {
  name: 'node-loss',
  appliesTo: isRunning,
  async perform(workload, trials) {
    const { label, replicas, autoscaler, pod } = workload;
    // With several pods, the outcome is known once the node is found dead.
    const duration = replicas > 1 ? '2m' : '7m';
    const run = await trials.run({
      description: `Power off the node of a pod for ${duration}`,
      subjects: [workload],
      steps: [{ type: 'node-kill', target: targetOf(workload), duration }],
    });
    const { ms, text: effect } = outageOf(run, workload);
    if (ms <= TOLERATED_GAP_MS) return [];
    const severity = servingServices(workload).length > 0 ? 'error' : 'info';
    if (replicas > 1) return [{ ...together(run, workload, HOSTNAME_LABEL), severity, effect }];
    const where = autoscaler
      ? { object: labelOf(autoscaler), path: 'spec.minReplicas' }
      : { object: label, path: 'spec.replicas' };
    const hasState = workload.kind === 'StatefulSet' || pod.volumes?.some((one) => one.persistentVolumeClaim);
    const wait = hasState
      ? 'until its node returns or is deleted'
      : 'until its toleration of the dead node ends';
    return [
      {
        id: 'single-replica',
        severity,
        ...where,
        workload: label,
        effect,
        cause: `There is a single replica, and no other pod takes over ${wait}`,
        advice: `Run two replicas${hasState ? ' if they can replicate the data' : ''}, or accept the finding`,
        edits: hasState ? undefined : [{ ...where, value: 2 }],
        // Only an autoscaler shows that the program is meant to run several times.
        unverifiable: (autoscaler?.spec?.maxReplicas ?? 1) > 1 ? undefined : MAY_HOLD_STATE,
        run,
      },
    ];
  },
};

export const zoneLoss: Experiment = {
  name: 'zone-loss',
  appliesTo: (workload, { config }) =>
    isRunning(workload) &&
    workload.replicas > 1 &&
    (!config.hasNodes || zonesOf(withZones(config.cluster)).length > 1),
  async perform(workload, trials) {
    const plan = { description: 'Power off the zone of a pod for 2m', subjects: [workload] };
    const { snapshot, timeline } = await trials.run({ ...plan, steps: [] });
    const nodes = snapshot.objects.filter(({ kind }) => kind === 'Node').map(({ metadata }) => metadata);
    const busy = nodes.filter(({ name }) => timeline.pods.some(({ node }) => node === name));
    const isAlone = timeline.pods.length === workload.replicas && trials.config.images.length === 0;
    // Pods that depend on nothing and run in several zones keep serving, as after the loss of a node.
    if (isAlone && zonesOf(busy).length > 1) return [];
    const observations: Observation[] = [];
    // Companions can keep the workload's Service up from another zone, so each zone in use is tried.
    for (const zone of zonesOf(busy).slice(0, timeline.pods.length > workload.replicas ? undefined : 1)) {
      const step: StepSpec = { type: 'zone-outage', zone, duration: '2m' };
      const run = await trials.run({ ...plan, steps: [step] });
      const { ms, text: effect } = outageOf(run, workload);
      const used = new Set(run.timeline.pods.map(({ node }) => node));
      if (ms <= TOLERATED_GAP_MS || used.size < 2) continue;
      const found = together(run, workload, ZONE_LABEL);
      const isChosen = !found.path.endsWith('topologySpreadConstraints');
      const severity = servingServices(workload).length === 0 ? 'info' : isChosen ? 'error' : 'warning';
      observations.push({ ...found, severity, effect });
    }
    return observations;
  },
};

function zonesOf(nodes: readonly { readonly labels?: Readonly<Record<string, string>> }[]): string[] {
  return [...new Set(nodes.flatMap(({ labels }) => labels?.[ZONE_LABEL] ?? []))];
}

/** All pods share one value of the node label. */
function together(
  run: Run,
  workload: Workload,
  topologyKey: string,
): Omit<Observation, 'severity' | 'effect'> {
  const { label: object, pod, podPath, replicas } = workload;
  const [id, place] =
    topologyKey === ZONE_LABEL ? (['single-zone', 'zone'] as const) : (['single-node', 'node'] as const);
  const rule = attractionOf(workload, topologyKey);
  const spreadPath = `${podPath}.topologySpreadConstraints`;
  const spread = {
    maxSkew: 1,
    topologyKey,
    whenUnsatisfiable: 'DoNotSchedule',
    labelSelector: ownSelector(workload),
  };
  const others = (pod.topologySpreadConstraints ?? []).filter((one) => one.topologyKey !== topologyKey);
  const edits: Edit[] = [{ object, path: spreadPath, value: [...others, spread] }];
  return {
    id,
    object,
    path: rule ? `${podPath}.${rule}` : spreadPath,
    cause: `All ${replicas} pods run in one ${place}, because ${rule ? `of ${rule}` : 'no rule spreads them'}`,
    advice: `Spread the pods over ${place}s`,
    edits: rule ? [{ object, path: `${podPath}.${rule}` }, ...edits] : edits,
    run,
  };
}

/** The field of the pod that draws its replicas to one node or zone. */
function attractionOf({ pod, podLabels }: Workload, topologyKey: string): string | undefined {
  const { nodeAffinity, podAffinity } = pod.affinity ?? {};
  const terms = [
    ...(podAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? []),
    ...(podAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? []).map((one) => one.podAffinityTerm),
  ];
  if (pod.nodeName) return 'nodeName';
  if (pod.nodeSelector?.[topologyKey]) return `nodeSelector[${topologyKey}]`;
  if (JSON.stringify(nodeAffinity ?? {}).includes(topologyKey)) return 'affinity.nodeAffinity';
  const attracts = terms.some(
    (term) => term.topologyKey === topologyKey || selects(term.labelSelector, podLabels),
  );
  return attracts ? 'affinity.podAffinity' : undefined;
}
