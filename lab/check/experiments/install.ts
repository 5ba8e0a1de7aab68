// Installs the whole application. Finds pods that never run, requests that do not arrive, and autoscalers that
// cannot work.
import { hasCondition, labelOf, pathOf } from '../../engine/objects.ts';
import { isMentioned } from '../addresses.ts';
import { isBatch, objectsOf, serverFields, type Workload } from '../application.ts';
import { attribute } from '../blocked-pods.ts';
import { autoscalerProblem, causeOf, eventsOf, podsOf } from '../cause.ts';
import type { Edit, Observation } from '../findings.ts';
import { valueAt } from '../patch.ts';
import { routeProblems } from '../requests/routes.ts';
import { serviceProblems } from '../requests/services.ts';
import { patienceFor, type Run, SetupFailedError, type Trials } from '../trial.ts';
import { variableOrder } from '../variables.ts';

const PROBES = ['startupProbe', 'readinessProbe', 'livenessProbe'] as const;
/** A server's main port is usually one of these. Ports that only answer probes have other numbers. */
const USUAL_PORTS = [80, 443, 3000, 5000, 8000, 8080];
const HANDLERS = ['httpGet', 'tcpSocket', 'grpc'] as const;

export async function install(trials: Trials): Promise<Observation[]> {
  const { workloads } = trials.app;
  const minutes = workloads.map((one) => Number.parseInt(patienceFor(one, trials), 10));
  const setupTimeout = `${Math.max(5, ...minutes)}m`;
  const run = await trials.run({
    description: 'Install the manifests and send requests',
    edits: workloads.filter(({ kind }) => kind === 'CronJob').map(firstRun),
    setupTimeout,
    duration: '2m',
    // An autoscaler needs a period of its own to report a problem.
    steps: [
      { type: 'wait', duration: objectsOf(trials.app.objects, 'horizontalpodautoscalers')[0] ? '30s' : '5s' },
    ],
  });
  if (run.violation?.id !== 'setup')
    return [
      ...serviceProblems(run, trials),
      ...routeProblems(run, trials.app),
      ...workloads.flatMap((workload) => variableOrder(run, trials.app, workload)),
      ...(await probePorts(trials)),
      ...inactiveAutoscalers(run),
    ];
  const blocked = workloads.flatMap((workload): Observation[] => {
    const subject = run.app.workloads.find(({ label }) => label === firstRun(workload).object) ?? workload;
    const { subject: unsettled, message } = run.violation!;
    // A container that keeps crashing can be ready at the moment of the snapshot.
    const cause =
      causeOf(run, subject) ?? (unsettled === subject.label && ({ type: 'other', message } as const));
    if (!cause) return [];
    const ready = podsOf(run, subject).filter((pod) => hasCondition(pod, 'Ready')).length;
    const effect = `${ready > 0 ? `Only ${ready} of its pods are` : 'No pod is'} ready after ${setupTimeout}`;
    return [{ ...attribute(trials.app, workload, cause), severity: 'error', isBlocking: true, effect, run }];
  });
  if (blocked.length === 0) throw new SetupFailedError(run.violation.message);
  return blocked;
}

/** Adds the Job that a CronJob will create, since its schedule may be days away. */
function firstRun({ object, kind, namespace, name }: Workload): Edit {
  const metadata = { namespace, name: `${name}-first` };
  const value = {
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata,
    spec: valueAt(object, 'spec.jobTemplate.spec'),
  };
  return { object: kind === 'CronJob' ? labelOf(value) : labelOf(object), path: '', value };
}

/** Probes of a port that the pod neither declares nor is told about. It is an error if that is the Service's port. */
async function probePorts(trials: Trials): Promise<Observation[]> {
  const observations: Observation[] = [];
  for (const workload of trials.app.workloads.filter((one) => !isBatch(one) && one.replicas > 0)) {
    const fields = serverFields(workload);
    const declared = fields.flatMap(({ container }) => container.ports ?? []).map((one) => one.containerPort);
    const servicePorts = workload.services.flatMap(({ spec }) => spec?.ports ?? []);
    const isOpen = (port: number): boolean =>
      declared.includes(port) ||
      servicePorts.some((one) => (one.targetPort ?? one.port) === port) ||
      isMentioned(trials.app, workload, port);
    const [wrong] = fields.flatMap(({ container, path }) =>
      PROBES.flatMap((probe) => {
        const handler = HANDLERS.find((one) => container[probe]?.[one]);
        const port = handler && container[probe]![handler]!.port;
        const isKnown = container.ports?.[0] && !trials.configured(workload, container).ports;
        const isWrong = isKnown && typeof port === 'number' && !isOpen(port);
        return isWrong ? [{ container, port, path: `${path}.${probe}.${handler}.port` }] : [];
      }),
    );
    if (!wrong) continue;
    const { container, port, path } = wrong;
    const ports = container.ports!.map(({ containerPort }) => containerPort);
    const run = await trials.run({
      description: `Let container ${container.name} listen only on the ports that it declares`,
      subjects: [workload],
      assume: ({ name }) => (name === container.name ? { ports } : undefined),
      setupTimeout: '1m',
      steps: [{ type: 'wait', duration: '1m' }],
    });
    const failed = eventsOf(run, workload).findLast(({ reason }) => reason === 'Unhealthy');
    if (!failed) continue;
    const isServicePort = servicePorts.some((one) => one.port === port);
    observations.push({
      id: 'probe-port',
      severity: isServicePort ? 'error' : 'warning',
      advisory: ports.length > 1 || !USUAL_PORTS.includes(port),
      object: workload.label,
      path,
      effect: failed.message ?? 'The probe fails',
      cause:
        `The probe uses port ${port}${isServicePort ? ' of the Service' : ''}, ` +
        `but the container declares ${ports.join(', ')}`,
      advice: 'Probe a port of the container, or declare this one',
      edits:
        ports.length === 1 && (isServicePort || USUAL_PORTS.includes(port))
          ? [{ object: workload.label, path, value: ports[0] }]
          : undefined,
      run,
    });
  }
  return observations;
}

function inactiveAutoscalers(run: Run): Observation[] {
  return objectsOf(run.app.objects, 'horizontalpodautoscalers').flatMap((autoscaler): Observation[] => {
    const cause = autoscalerProblem(run, pathOf(autoscaler));
    const target = run.app.workloads.find((workload) => workload.autoscaler === autoscaler);
    const isCustom = !/^(apps\/|v1$)/.test(autoscaler.spec!.scaleTargetRef.apiVersion ?? 'v1');
    if (!cause || isCustom) return [];
    const where = target
      ? { object: target.label, path: `${target.podPath}.containers[0].resources.requests` }
      : { object: labelOf(autoscaler), path: 'spec.scaleTargetRef' };
    const advice = target ? 'Request the resource in every container' : 'Name a workload of the manifests';
    const effect = `${labelOf(autoscaler)} never scales`;
    return [{ id: 'autoscaler-inactive', severity: 'error', ...where, effect, cause, advice, run }];
  });
}
