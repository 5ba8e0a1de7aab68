// How a simulated container answers probes and lifecycle hooks.
import { resolveContainerPort } from '../../actors/node/agent/probes/run-probe.ts';
import type {
  SimulatedExec,
  SimulatedProbeRequest,
  SimulatedProbeResponse,
} from '../../drivers/simulated/runtime-images.ts';
import type { Container } from '../../schemas/pod/container.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { knownPorts, serverContainers } from '../engine/service-ports.ts';
import type { ImageBehavior, ProbeBehavior } from '../scenarios/scenario.ts';

/** `down`: nothing listens. `failing`: the server answers with an error. */
export type Health = 'down' | 'failing' | 'ok';

export interface ProbedContainer {
  readonly pod: Pod | undefined;
  readonly spec: Container | undefined;
  readonly behavior: Partial<ImageBehavior>;
  /** The health of the handler that the entry describes. */
  health(handler: ProbeBehavior): Health;
}

type ProbeRequest = Partial<Pick<SimulatedProbeRequest, 'port' | 'path' | 'service'>> & {
  readonly command?: string;
};

const SLEEP = /(?:^|[\s;&|/"'(])sleep\s+(\d+(?:\.\d+)?)([smh]?)/g;
const UNIT_MS: Readonly<Record<string, number>> = { '': 1_000, s: 1_000, m: 60_000, h: 3_600_000 };

export function answerRequest(
  container: ProbedContainer,
  request: SimulatedProbeRequest,
): SimulatedProbeResponse | undefined {
  if (!listensOn(container, request.port)) return undefined;
  const handler = handlerFor(container, request);
  const health = container.health(handler);
  if (health === 'down' || (health === 'failing' && request.way === 'tcp')) return undefined;
  return {
    takesMs: handler.responseTimeMs,
    ...(health === 'failing' && { status: 503, serving: 'NOT_SERVING' }),
  };
}

/** A hook succeeds, and takes as long as the `sleep` commands in it. Any other command is a probe. */
export function answerCommand(container: ProbedContainer, words: readonly string[]): SimulatedExec {
  const command = words.join(' ');
  const { postStart, preStop } = container.spec?.lifecycle ?? {};
  if ([postStart, preStop].some((hook) => hook?.exec?.command?.join(' ') === command)) {
    const sleeps = [...command.matchAll(SLEEP)].map(([, amount, unit]) => Number(amount) * UNIT_MS[unit!]!);
    return { exitCode: 0, takesMs: sleeps.reduce((sum, ms) => sum + ms, 0) };
  }
  const handler = handlerFor(container, { command });
  return { exitCode: container.health(handler) === 'ok' ? 0 : 1, takesMs: handler.responseTimeMs };
}

/** Without a list of ports, a container answers on all but those of the pod's other containers. */
function listensOn({ pod, spec, behavior }: ProbedContainer, port: number): boolean {
  if (behavior.ports) return behavior.ports.includes(port);
  const containers = pod ? serverContainers(pod) : [];
  const owner =
    containers.find(({ ports }) => ports?.some(({ containerPort }) => containerPort === port)) ??
    containers.find((one) => knownPorts(one).includes(port));
  return !owner || owner.name === spec?.name;
}

function handlerFor({ spec, behavior }: ProbedContainer, request: ProbeRequest): ProbeBehavior {
  const matches = ({ probe, path, port, command }: ProbeBehavior): boolean =>
    (probe === undefined || (spec !== undefined && isSentBy(spec, probe, request))) &&
    (path === undefined || path === request.path || path === request.path?.split('?')[0]) &&
    (port === undefined || port === request.port) &&
    (command === undefined || request.command?.includes(command) === true);
  return behavior.probes?.find(matches) ?? {};
}

function isSentBy(
  spec: Container,
  name: NonNullable<ProbeBehavior['probe']>,
  request: ProbeRequest,
): boolean {
  const { exec, httpGet, tcpSocket, grpc } = spec[`${name}Probe`] ?? {};
  if (exec) return exec.command?.join(' ') === request.command;
  const port = (httpGet ?? tcpSocket ?? grpc)?.port;
  if (port === undefined || resolveContainerPort(spec, port) !== request.port) return false;
  const path = httpGet && `/${(httpGet.path ?? '').replace(/^\//, '')}`;
  return path === request.path && (grpc && (grpc.service ?? '')) === request.service;
}
