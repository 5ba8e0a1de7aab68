// Finds the Services whose requests do not reach a pod that serves them.
import { declaredPorts, otherProtocol, strayPods } from '../../../schemas/diagnosis/requests.ts';
import { BUILT_IN } from '../../../schemas/kinds.ts';
import type { Service } from '../../../schemas/service/kind.ts';
import { labelOf, pathOf } from '../../engine/objects.ts';
import { knownPorts } from '../../engine/service-ports.ts';
import { isMentioned } from '../addresses.ts';
import {
  type Application,
  hasPort,
  isBatch,
  objectsOf,
  podOf,
  serverFields,
  type Workload,
} from '../application.ts';
import type { Observation } from '../findings.ts';
import { clientPortOf, isMonitoring } from '../measure.ts';
import { valueAt } from '../patch.ts';
import { isAllowed } from '../permissions.ts';
import type { Run, Trials } from '../trial.ts';

const POD_OWNERS = ['pods', 'deployments', 'statefulsets', 'daemonsets', 'replicasets', 'jobs'];

type Diagnosis = Omit<Observation, 'object' | 'effect' | 'cause' | 'run'> & Partial<Observation>;

export function serviceProblems(run: Run, { app }: Trials): Observation[] {
  return objectsOf(app.objects, 'services').flatMap((service): Observation[] => {
    const measured = run.services.find((one) => one.service === pathOf(service));
    const { failedRequests = 0, requests, misconfiguration } = measured ?? {};
    const object = labelOf(service);
    const backends = app.workloads.filter(({ services }) => services.includes(service));
    const dead = (): Diagnosis =>
      backends[0] ? wrongPort(app, service, backends[0], misconfiguration!) : wrongSelector(app, service);
    const diagnosis =
      wrongProtocol(service, backends) ??
      (misconfiguration ? dead() : (overlap(app, service, backends) ?? localOnly(run, service, backends)));
    const effect =
      failedRequests > 0 ? `${failedRequests} of ${requests} requests fail` : 'Requests to the port fail';
    return diagnosis ? [{ object, effect, cause: `${object} ${misconfiguration}`, run, ...diagnosis }] : [];
  });
}

function wrongProtocol(service: Service, backends: readonly Workload[]): Diagnosis | undefined {
  for (const [index, servicePort] of (service.spec?.ports ?? []).entries()) {
    const value = otherProtocol(service, servicePort, backends.map(podOf));
    if (!value) continue;
    const { port, targetPort = port, protocol = 'TCP' } = servicePort;
    const probed = backends
      .flatMap(serverFields)
      .flatMap(({ container }) => knownPorts({ ...container, ports: [] }));
    // A container port without a protocol is TCP, even if the server listens on UDP.
    const isCertain = value !== 'TCP' || typeof targetPort === 'string' || probed.includes(targetPort);
    const path = `spec.ports[${index}].protocol`;
    return {
      id: 'service-port',
      severity: isCertain && (index === 0 || value !== 'TCP') ? 'error' : 'warning',
      path,
      workload: backends[0]!.label,
      cause:
        `Port ${port} of the Service is ${protocol}, ` +
        `but the pods declare ${JSON.stringify(targetPort)} as ${value}`,
      advice: 'Use the same protocol in the Service and in the container',
      edits: [{ object: labelOf(service), path, value }],
      unverifiable: isCertain ? undefined : `The server may listen on ${protocol} without declaring it`,
    };
  }
  return undefined;
}

function wrongPort(
  app: Application,
  service: Service,
  backend: Workload,
  misconfiguration: string,
): Diagnosis {
  const ports = service.spec?.ports ?? [];
  const index = Math.max(
    0,
    ports.findIndex(({ port }) => misconfiguration.includes(`port ${port} `)),
  );
  const { port, targetPort = port } = ports[index]!;
  const path = `spec.ports[${index}].targetPort`;
  const open = [...new Set(serverFields(backend).flatMap(({ container }) => knownPorts(container)))];
  const unused = open.filter((one) => !ports.some((other) => (other.targetPort ?? other.port) === one));
  const mayListen = typeof targetPort === 'number' && isMentioned(app, backend, targetPort);
  // Charts often list the port of a feature that is turned off, and a headless Service forwards no port.
  const isUsed = port === clientPortOf(service) && service.spec?.clusterIP !== 'None' && !mayListen;
  const other = isUsed && otherBackend(app, service, backend, targetPort);
  if (other) {
    return {
      id: 'service-port',
      severity: 'error',
      path: 'spec.selector',
      workload: backend.label,
      cause:
        `Either the selector is wrong and should match ${other.label}, or ${path} is: ` +
        `the selected ${backend.label} has no port ${targetPort}`,
      advice: `Select the pods of ${other.label}, or target a port of ${backend.label}`,
    };
  }
  return {
    id: 'service-port',
    severity: isUsed ? 'error' : 'warning',
    advisory: true,
    path,
    workload: backend.label,
    advice: `Target a port of the pods (${open.join(', ') || 'they declare none'}), or declare this one`,
    edits: isUsed && unused[0] ? [{ object: labelOf(service), path, value: unused[0] }] : undefined,
    unverifiable: doubtAbout(unused, backend),
  };
}

/** Every open port answers in a simulation, so a rerun cannot show that it is the one for clients. */
function doubtAbout([port, second]: readonly number[], backend: Workload): string | undefined {
  if (second) return 'The pods have several ports, and any of them would answer';
  const first = backend.pod.containers[0]!;
  if (knownPorts(first).length === 0)
    return `Container ${first.name} declares no port, and may be the server`;
  const { name = '' } =
    serverFields(backend)
      .flatMap(({ container }) => container.ports ?? [])
      .find(({ containerPort }) => containerPort === port) ?? {};
  return isMonitoring({ name }) || /health|probe|admin|management|debug/.test(name)
    ? `Port ${port} is named ${name}, so clients may need a port that the pods do not declare`
    : undefined;
}

/** A workload that the Service does not select, and may be meant for: it has the Service's name or its target port. */
function otherBackend(
  { workloads }: Application,
  service: Service,
  backend: Workload,
  port: number | string,
): Workload | undefined {
  const { namespace, name } = service.metadata;
  const others = workloads.filter(
    (one) => one.namespace === namespace && !isBatch(one) && !one.services.includes(service),
  );
  const words = name.split('-');
  const likeness = (one: Workload): number =>
    one.name.split('-').filter((word) => words.includes(word)).length;
  // A workload that has a Service already is ruled out only if this one is named after the selected workload.
  const isRuledOut = (one: Workload): boolean =>
    one.services.length > 0 && (backend.name === name || likeness(backend) > likeness(one));
  const mayServe = (one: Workload): boolean =>
    !isRuledOut(one) && serverFields(one).some(({ container }) => hasPort(container, port));
  return others.find((one) => one.name === name) ?? others.find(mayServe);
}

function wrongSelector({ objects, workloads }: Application, service: Service): Diagnosis {
  const { namespace, name } = service.metadata;
  const wanted = Object.entries(service.spec!.selector!);
  const letters = (text = ''): string => [...text.toLowerCase()].sort().join('');
  const likeness = (workload: Workload): number =>
    (workload.name === name ? wanted.length : 0) +
    wanted.filter(([key, value]) => letters(workload.podLabels[key]) === letters(value)).length +
    (workload.services.length === 0 ? 0.5 : -0.5);
  const neighbors = workloads.filter((workload) => workload.namespace === namespace && !isBatch(workload));
  const [best, second] = neighbors
    .filter((workload) => likeness(workload) >= wanted.length)
    .sort((left, right) => likeness(right) - likeness(left));
  const base = { id: 'service-selector', path: 'spec.selector' } as const;
  const may = ({ object }: Workload, verbs: string[], resources: string[]): boolean =>
    verbs.some((verb) =>
      resources.some((resource) => isAllowed(object, verb, { resource, namespace }, objects)),
    );
  // Replicated databases often label their leader themselves.
  const labeler = neighbors.find(
    (workload) =>
      wanted.every(([key, value]) => (workload.podLabels[key] ?? value) === value) &&
      may(workload, ['patch', 'update'], ['pods']),
  );
  const creator = labeler ?? workloads.find((workload) => may(workload, ['create'], POD_OWNERS));
  if (labeler || (creator && !best)) {
    const advice =
      `Check that ${creator!.label} ` +
      `${labeler ? 'adds the missing label' : 'creates the pods'}, as its role allows`;
    return { ...base, severity: 'info', workload: creator!.label, advice };
  }
  // An operator, or another set of manifests, may create the pods.
  const isComplete = !creator && neighbors.length > 0 && objects.every((object) => BUILT_IN.of(object));
  if (!best) {
    const advice = 'Correct the selector, or accept the finding if something else creates the pods';
    const hasClients = clientPortOf(service) !== undefined;
    return {
      ...base,
      severity: isComplete && hasClients ? 'error' : 'warning',
      advisory: !hasClients,
      advice,
    };
  }
  const found = { ...base, severity: creator ? 'warning' : 'error', workload: best.label } as const;
  if (second) {
    const cause = `The selector matches no pod, and may be meant for either ${best.label} or ${second.label}`;
    return { ...found, cause, advice: `Select the pods of ${best.label}, or those of ${second.label}` };
  }
  const value = valueAt(best.object, 'spec.selector.matchLabels') ?? best.podLabels;
  const edits = [{ object: labelOf(service), path: base.path, value }];
  return { ...found, advice: `Select the pods of ${best.label}`, edits };
}

/** A pod that declares no port may still listen, so it is an error only for a Job or if it declares others. */
function overlap(app: Application, service: Service, backends: readonly Workload[]): Diagnosis | undefined {
  const running = backends.filter(({ replicas }) => replicas > 0);
  const pods = running.map(podOf);
  const ports = service.spec?.clusterIP === 'None' || !clientPortOf(service) ? [] : service.spec!.ports!;
  for (const servicePort of ports.filter((one) => !isMonitoring(one))) {
    const target = servicePort.targetPort ?? servicePort.port;
    const found = strayPods(servicePort, pods);
    const strays = running.filter(
      (one, index) => found.includes(pods[index]!) && !isMentioned(app, one, target),
    );
    const [stray] = strays;
    const server = running.find(
      (_, index) => declaredPorts(pods[index]!)[0] && !found.includes(pods[index]!),
    );
    if (!stray || !server) continue;
    const own = Object.entries(server.podLabels).find(([key, value]) =>
      strays.every(({ podLabels }) => podLabels[key] !== value),
    );
    const runsOnce = isBatch(stray) && stray.kind !== 'CronJob';
    const isCertain = !runsOnce && (isBatch(stray) || declaredPorts(podOf(stray)).length > 0);
    return {
      id: 'service-overlap',
      severity: isCertain ? 'error' : 'warning',
      path: 'spec.selector',
      workload: server.label,
      effect:
        `${stray.replicas} of ${stray.replicas + server.replicas} endpoints refuse requests` +
        `${isBatch(stray) ? ' while the Job runs' : ''}`,
      cause: `The Service also selects the pods of ${stray.label}, which do not declare port ${target}`,
      advice: `Select a label that only the pods of ${server.label} have`,
      edits: own && [{ object: labelOf(service), path: `spec.selector[${own[0]}]`, value: own[1] }],
      ...(stray.name === service.metadata.name &&
        !isBatch(stray) && {
          cause:
            `Either the Service should not select ${stray.label}, which does not declare port ${target}, ` +
            `or it is meant for those pods and targets the port of ${server.label}`,
          advice: 'Select only one of the two workloads, and target its port',
          edits: undefined,
        }),
    };
  }
  return undefined;
}

function localOnly(
  { snapshot, timeline }: Run,
  service: Service,
  backends: readonly Workload[],
): Diagnosis | undefined {
  const [backend] = backends;
  if (service.spec?.internalTrafficPolicy !== 'Local' || !backend) return undefined;
  if (backends.some(({ kind }) => kind === 'DaemonSet')) return undefined;
  const nodes = objectsOf(snapshot.objects, 'nodes').length;
  const own = timeline.pods.filter(({ pod }) => pod.startsWith(`${pathOf(backend.object)}-`));
  const empty = nodes - new Set(own.map(({ node }) => node)).size;
  const path = 'spec.internalTrafficPolicy';
  if (empty === 0) return undefined;
  return {
    id: 'local-traffic',
    severity: 'warning',
    path,
    workload: backend.label,
    effect: `Requests from ${empty} of ${nodes} nodes are dropped`,
    cause: 'internalTrafficPolicy Local sends only to pods on the node of the client',
    advice: 'Use the policy Cluster, or run the pods in a DaemonSet',
    edits: [{ object: labelOf(service), path }],
  };
}
