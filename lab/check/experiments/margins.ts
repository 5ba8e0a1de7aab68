// Experiments on what the manifests cannot say about an image: its start time, its memory and what its probes check.
import type { Container } from '../../../schemas/pod/container.ts';
import type { Probe } from '../../../schemas/pod/probe.ts';
import { labelOf, pathOf } from '../../engine/objects.ts';
import { pluralize } from '../../reports/report.ts';
import {
  type Application,
  type ContainerField,
  containerFields,
  isBatch,
  objectsOf,
  serverFields,
  type Workload,
} from '../application.ts';
import type { Edit, Observation } from '../findings.ts';
import { durationText, exitsOf } from '../measure.ts';
import { hasClaims } from '../nodes.ts';
import { EXTERNAL_SERVICE, type Experiment, type Plan, type Trials } from '../trial.ts';

/** A container should survive a start of this length. */
const START_SECONDS = 60;
/** Most servers start within this time, so a wider margin is only worth a note. */
const USUAL_START_SECONDS = 30;
const OUTAGE = '3m';
const MIB = 2 ** 20;
/** What a runtime needs beside its heap, at the least. */
const OVERHEAD_BYTES = 32 * MIB;
const READINESS_NAME = /read(y|iness)/i;
const LIVENESS_NAME = /live|ping|healthy/i;

const isServer = (workload: Workload): boolean => !isBatch(workload) && workload.replicas > 0;

/** These experiments concern a container, so one pod is enough. */
function onePod(workload: Workload): Pick<Plan, 'subjects' | 'edits' | 'nodes'> {
  const { label, object, autoscaler, pod } = workload;
  const edits: Edit[] = [
    ...(object.spec?.replicas || autoscaler ? [{ object: label, path: 'spec.replicas', value: 1 }] : []),
    ...(autoscaler ? [{ object: labelOf(autoscaler), path: '' }] : []),
  ];
  const needsOthers = pod.affinity ?? pod.nodeSelector ?? pod.topologySpreadConstraints;
  return { subjects: [workload], edits, nodes: needsOthers || hasClaims(workload) ? undefined : 1 };
}

async function forEachContainer(
  fields: readonly ContainerField[],
  perform: (field: ContainerField) => Promise<Observation | undefined>,
): Promise<Observation[]> {
  const observations: (Observation | undefined)[] = [];
  for (const field of fields) observations.push(await perform(field));
  return observations.filter((one) => one !== undefined);
}

const handlerOf = ({ exec, httpGet, tcpSocket, grpc }: Probe = {}): Probe => ({
  ...(exec && { exec }),
  ...(httpGet && { httpGet }),
  ...(tcpSocket && { tcpSocket }),
  ...(grpc && { grpc }),
});

const handlerText = ({ exec, httpGet, grpc }: Probe = {}): string =>
  httpGet?.path ?? exec?.command?.join(' ') ?? grpc?.service ?? '';

const killable = (workload: Workload): ContainerField[] =>
  serverFields(workload).filter(({ container }) => container.livenessProbe ?? container.startupProbe);

export const slowStart: Experiment = {
  name: 'slow-start',
  appliesTo: (workload) => isServer(workload) && killable(workload).length > 0,
  perform: (workload, trials) =>
    forEachContainer(killable(workload), (field) => startMargin(workload, field, trials)),
};

/** The time of the failure at which the probe gives up. */
export const allowedSeconds = ({
  initialDelaySeconds = 0,
  periodSeconds = 10,
  failureThreshold = 3,
}: Probe): number => initialDelaySeconds + periodSeconds * (failureThreshold - 1);

/** A configured start time was already tested by the install. */
async function startMargin(workload: Workload, { container, path }: ContainerField, trials: Trials) {
  if (trials.configured(workload, container).startTimeMs !== undefined) return undefined;
  const attempt = async (seconds: number) => {
    const run = await trials.run({
      ...onePod(workload),
      description: `Let container ${container.name} take ${START_SECONDS}s to start`,
      assume: ({ name }) => (name === container.name ? { startTimeMs: seconds * 1_000 } : undefined),
      setupTimeout: `${seconds + 10}s`,
      steps: [{ type: 'wait', duration: `${seconds}s` }],
    });
    return exitsOf(run, workload, container.name).length > 0 ? run : undefined;
  };
  const type = container.startupProbe ? 'startup' : 'liveness';
  const probe = container[`${type}Probe`]!;
  const { initialDelaySeconds = 0, periodSeconds = 10, failureThreshold = 3 } = probe;
  const allowed = allowedSeconds(probe);
  const run = allowed < START_SECONDS && (await attempt(START_SECONDS));
  if (!run) return undefined;
  const failures = `${pluralize(failureThreshold, 'failure')} ${periodSeconds}s apart`;
  const value = { ...handlerOf(probe), periodSeconds: 10, failureThreshold: 30 };
  return {
    id: 'liveness-kills-slow-start',
    severity: allowed > USUAL_START_SECONDS ? 'info' : 'warning',
    advisory: true,
    object: workload.label,
    path: `${path}.${type}Probe`,
    effect: `The container is killed by its ${type} probe if it takes over ${allowed}s to start`,
    cause: `The probe begins after ${initialDelaySeconds}s and gives up after ${failures}, at every restart`,
    advice: 'Allow for the slowest start with a startup probe',
    edits: [{ object: workload.label, path: `${path}.startupProbe`, value }],
    run,
  } satisfies Observation;
}

/** A TCP check, a command such as `pg_isready` and a handler that is named for liveness check only the process. */
function mayCheckDependency({ livenessProbe, readinessProbe }: Container): boolean {
  if (!livenessProbe || livenessProbe.tcpSocket) return false;
  const text = handlerText(livenessProbe);
  if (livenessProbe.exec && !/\b(curl|wget)\b/.test(text)) return false;
  const isShared = JSON.stringify(handlerOf(livenessProbe)) === JSON.stringify(handlerOf(readinessProbe));
  return !LIVENESS_NAME.test(text) && (isShared || READINESS_NAME.test(text));
}

/** A Service of another workload that the container's arguments, environment or ConfigMaps name. */
function namedDependency(app: Application, workload: Workload, container: Container): string | undefined {
  const { args, command, env, envFrom } = container;
  const own = JSON.stringify([args, command, env, envFrom]);
  const maps = objectsOf(app.objects, 'configmaps').filter(({ metadata }) =>
    own.includes(`"${metadata.name}"`),
  );
  const values = [
    args,
    command,
    env?.map(({ value }) => value),
    maps.map(({ data }) => Object.values(data ?? {})),
  ];
  const words = new Set(JSON.stringify(values).split(/[^\w-]+/));
  const services = objectsOf(app.objects, 'services').filter((one) => !workload.services.includes(one));
  const named = services.find(({ metadata }) => words.has(metadata.name));
  return named && labelOf(named);
}

/** Whether the container may be given the address of something outside the manifests. */
const mayConnect = ({ args, command, env, envFrom }: Container): boolean =>
  !!envFrom?.length || /:\/\/|(HOST|URL|URI|DSN|ADDR|ADDRESS)"/.test(JSON.stringify([args, command, env]));

export const dependencyOutage: Experiment = {
  name: 'dependency-outage',
  appliesTo: (workload, trials) =>
    isServer(workload) &&
    serverFields(workload).some(
      ({ container }) =>
        container.livenessProbe &&
        (trials.configured(workload, container).dependsOn ?? mayCheckDependency(container)),
    ),
  perform: (workload, trials) =>
    forEachContainer(
      serverFields(workload).filter(({ container }) => container.livenessProbe),
      (field) => restartsInOutage(workload, field, trials),
    ),
};

async function restartsInOutage(workload: Workload, { container, path }: ContainerField, trials: Trials) {
  const { label: object, namespace } = workload;
  const { name, livenessProbe: probe, startupProbe } = container;
  const metadata = { namespace, name: 'assumed-dependency' };
  const standIn = {
    apiVersion: 'v1',
    kind: 'Service',
    metadata,
    spec: EXTERNAL_SERVICE,
  };
  const { dependsOn: known } = trials.configured(workload, container);
  const dependsOn = known ?? [pathOf(standIn)];
  const named = namedDependency(trials.app, workload, container);
  const checking = mayCheckDependency(container) ? [{ probe: 'liveness' } as const] : [];
  const plan = onePod(workload);
  const outages = dependsOn.map(
    (service) => ({ type: 'service-outage', service, duration: OUTAGE }) as const,
  );
  const hasNeighbors = trials.app.workloads.some((one) => one !== workload && one.services.length > 0);
  const asksReadiness = READINESS_NAME.test(handlerText(probe));
  const isLikely = known ?? named ?? (asksReadiness && (hasNeighbors || mayConnect(container)));
  // Without such evidence, only a readiness endpoint, or a health endpoint next to other Services, is worth a note.
  const isPossible = asksReadiness || (hasNeighbors && /health|status/i.test(probe!.httpGet?.path ?? ''));
  if (outages.length === 0 || !(isLikely || isPossible)) return undefined;
  const run = await trials.run({
    ...plan,
    description: `Take ${known?.join(', ') ?? named ?? 'a dependency'} down for ${OUTAGE}`,
    edits: [...plan.edits!, { object: labelOf(standIn), path: '', value: standIn }],
    assume: (one) =>
      one.name === name ? { dependsOn, probes: [...checking, { dependsOn: [] }] } : undefined,
    steps: [{ type: 'parallel', steps: outages }],
  });
  const [first] = exitsOf(run, workload, name).filter(({ atMs }) => atMs >= 0);
  if (!first) return undefined;
  const { exec, httpGet, grpc, tcpSocket, ...timing } = probe!;
  const port = (httpGet ?? grpc)?.port ?? container.ports?.[0]?.containerPort;
  const hasOwnHandler = startupProbe && LIVENESS_NAME.test(handlerText(startupProbe));
  const handler = hasOwnHandler ? handlerOf(startupProbe) : port && { tcpSocket: { port } };
  const what = httpGet ? (httpGet.path?.split('?')[0] ?? '/') : 'its handler';
  return {
    id: 'liveness-on-dependency',
    severity: isLikely ? 'warning' : 'info',
    advisory: !known,
    object,
    path: `${path}.livenessProbe`,
    effect: `If ${what} checks the dependency, container ${name} is restarted after ${durationText(first.atMs)}`,
    cause: 'The liveness probe makes a readiness check, so it fails although a restart cannot help',
    advice: 'Give the liveness probe a handler that checks only the process',
    edits: handler
      ? [{ object, path: `${path}.livenessProbe`, value: { ...handler, ...timing } }]
      : undefined,
    run,
  } satisfies Observation;
}

/** Options that let a process use an amount of memory, each with the unit of a plain number. */
const MEMORY_OPTIONS: readonly [RegExp, number][] = [
  [/-Xm[sx](\d+)([kmg]?)\b/gi, 1],
  [/-XX:MaxHeapSize=(\d+)([kmg]?)\b/gi, 1],
  [/--max[-_]old[-_]space[-_]size[= ](\d+)()\b/g, MIB],
  [/--maxmemory[= ](\d+)([kmg]?)b?\b/gi, 1],
  [/(?:shared_buffers|innodb[-_]buffer[-_]pool[-_]size)=(\d+)([kmg])b?\b/gi, 1],
];

/** The largest amount that an option allows. Of repeated options, the last one counts. */
function configuredMemory({ env = [], command = [], args = [] }: Container) {
  const text = [...env.map(({ value }) => value), ...command, ...args].join(' ');
  const amounts = MEMORY_OPTIONS.flatMap(([pattern, plain]) =>
    [...text.matchAll(pattern)].map(([option, amount, unit]) => ({
      option,
      bytes: Number(amount) * (unit ? 1_024 ** ('kmg'.indexOf(unit.toLowerCase()) + 1) : plain),
    })),
  );
  const last = new Map(amounts.map((one) => [one.option.replace(/\d.*/, ''), one]));
  return [...last.values()].sort((left, right) => left.bytes - right.bytes).at(-1);
}

const sized = (workload: Workload): ContainerField[] =>
  containerFields(workload).filter(({ container }) => configuredMemory(container));

export const memoryUse: Experiment = {
  name: 'memory',
  appliesTo: (workload) => workload.replicas > 0 && sized(workload).length > 0,
  perform: (workload, trials) =>
    forEachContainer(sized(workload), async ({ container, path }) => {
      const { option, bytes } = configuredMemory(container)!;
      const mebibytes = (amount: number): string => `${Math.ceil(amount / MIB)}Mi`;
      const memory = mebibytes(bytes + OVERHEAD_BYTES);
      const plan = onePod(workload);
      const everyMinute = { object: workload.label, path: 'spec.schedule', value: '* * * * *' };
      const run = await trials.run({
        ...plan,
        ...(workload.kind === 'CronJob' && { edits: [everyMinute] }),
        description: `Let container ${container.name} use the memory that ${option} allows, plus 32Mi`,
        assume: ({ name }) => (name === container.name ? { memory } : undefined),
        setupTimeout: '2m',
        steps: [{ type: 'wait', duration: '2m' }],
      });
      const kills = exitsOf(run, workload, container.name).filter(({ reason }) => reason === 'OOMKilled');
      if (kills.length === 0) return undefined;
      const where = { object: workload.label, path: `${path}.resources.limits.memory` };
      const limit = container.resources?.limits?.memory ?? 'the LimitRange';
      return {
        id: 'oom-killed',
        severity: 'error',
        ...where,
        effect: `The container is OOMKilled ${pluralize(kills.length, 'time')} in 2m`,
        cause: `It needs ${memory}, which is above the memory limit of ${limit}`,
        advice: `Raise the limit, or lower ${option}`,
        edits: [{ ...where, value: mebibytes(1.5 * bytes + OVERHEAD_BYTES) }],
        run,
      };
    }),
};
