// Decides whether a fault explains the exit of a container. A fault causes an exit only where it acts on the container
// itself, so a service that exits because its database was killed, is unreachable or has a full disk has crashed. Pure.
import { resolveContainerPort } from '../../../actors/node/agent/probes/run-probe.ts';
import type { Event } from '../../../schemas/event.ts';
import type { Container } from '../../../schemas/pod/container.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { ContainerState } from '../../../schemas/pod/pod-status.ts';
import { type ObjectIndex, pathOf } from '../../engine/objects.ts';
import { isTrafficFault } from '../../engine/targets.ts';
import type { Injection, WorldFault } from '../../engine/world.ts';
import { writesToNodeDisk } from './spared-volumes.ts';

/** The times in a pod's status and in Events are rounded down to this. */
const PRECISION_MS = 1_000;
/** A probe or a write that a fault has failed ends its container within this time after the fault. */
const AFTERMATH_MS = 5_000;
/** A probe with TLS takes up to four round trips, and a fault can delay both directions. */
const DELAYS_PER_PROBE = 8;
/** The exit codes for SIGKILL and SIGTERM. */
const SIGNALLED = [137, 143];

export type Exit = NonNullable<ContainerState['terminated']>;
type Sides = Pick<Injection, 'targets' | 'peers'>;

export interface ExitedRun {
  readonly pod: Pod;
  readonly container: string;
  readonly exit: Exit;
}

/** A fault that can end containers. Times are on the wall clock. */
export interface Cause extends Sides {
  readonly effect: 'power' | 'full' | 'stall' | 'pause' | 'traffic';
  readonly port?: number;
  readonly delayMs?: number;
  readonly startMs: number;
  endMs: number;
}

/** `if-killed`: a fault can fail the container's probe, which explains no exit that the container chose itself. */
export type Excuse = 'caused' | 'if-killed' | 'none';

const EFFECTS: Partial<Record<WorldFault['type'], Cause['effect']>> = {
  'node-kill': 'power',
  'disk-full': 'full',
  'disk-stall': 'stall',
  'node-pause': 'pause',
  'pod-pause': 'pause',
};

function effectOf(fault: WorldFault): Cause['effect'] | undefined {
  if (!('direction' in fault && isTrafficFault(fault))) return EFFECTS[fault.type];
  // Each probe opens a new connection to its pod.
  const sparesProbes =
    fault.type === 'connection-reset' || (fault.type === 'connection-refusal' && fault.direction === 'out');
  return sparesProbes ? undefined : 'traffic';
}

export function causeOf(fault: WorldFault, sides: Sides, startMs: number): Cause | undefined {
  const effect = effectOf(fault);
  const port = 'port' in fault ? fault.port : undefined;
  const delayMs = fault.type === 'network-delay' ? fault.delayMs : undefined;
  return effect && { ...sides, effect, port, delayMs, startMs, endMs: Number.POSITIVE_INFINITY };
}

export function excuseOf(run: ExitedRun, causes: readonly Cause[], objects: ObjectIndex): Excuse {
  if (run.exit.reason === 'OOMKilled') return 'none';
  const excuses = causes.map((cause) => excuseBy(cause, run, objects));
  if (excuses.includes('caused')) return 'caused';
  if (!excuses.includes('if-killed')) return 'none';
  // A fault can lose Events, and these codes need none.
  return SIGNALLED.includes(run.exit.exitCode) ? 'caused' : 'if-killed';
}

/** An ID for each time that the node has killed the container for a failed probe during this run. */
export function probeKillsOf({ pod, container, exit }: ExitedRun, kills: readonly Event[]): string[] {
  const startedMs = Date.parse(exit.startedAt ?? '');
  const finishedMs = Date.parse(exit.finishedAt ?? '');
  return kills
    .filter(({ message = '' }) => message.startsWith(`Container ${container} failed `))
    .flatMap(({ firstTimestamp, lastTimestamp }) => [firstTimestamp, lastTimestamp])
    .map((timestamp) => Date.parse(timestamp ?? ''))
    .filter((atMs) => atMs >= startedMs && atMs <= finishedMs + PRECISION_MS)
    .map((atMs) => `${pod.metadata.uid}/${container}/${atMs}`);
}

function excuseBy(cause: Cause, { pod, container: name, exit }: ExitedRun, objects: ObjectIndex): Excuse {
  const { effect, targets, startMs, endMs } = cause;
  const { initContainers = [], containers, nodeName, terminationGracePeriodSeconds = 30 } = pod.spec!;
  const container = [...initContainers, ...containers].find((one) => one.name === name);
  const isHit = targets.some((one) => one.name === (one.kind === 'Pod' ? pathOf(pod) : nodeName));
  const finishedMs = Date.parse(exit.finishedAt ?? '');
  if (!isHit || !container || finishedMs + PRECISION_MS < startMs) return 'none';
  if (effect === 'power') return Date.parse(exit.startedAt ?? '') <= endMs ? 'caused' : 'none';
  if (effect === 'full' && isEvictedByNode(pod)) return 'caused';
  const isOnDisk =
    (effect === 'full' || effect === 'stall') &&
    (exit.reason === 'StartError' || writesToNodeDisk(pod, container, objects));
  if (isOnDisk && finishedMs <= endMs + AFTERMATH_MS) return 'caused';
  // A container that has failed its probe gets the grace period to exit.
  const isInTime = finishedMs <= endMs + AFTERMATH_MS + terminationGracePeriodSeconds * 1_000;
  const failsProbe =
    effect === 'traffic' ? meetsProbe(cause, container, nodeName) : effect !== 'full' || isOnDisk;
  const isProbed = Boolean(container.livenessProbe ?? container.startupProbe);
  return isProbed && failsProbe && isInTime ? 'if-killed' : 'none';
}

function isEvictedByNode({ status }: Pod): boolean {
  return (status?.conditions ?? []).some(
    ({ type, reason }) => type === 'DisruptionTarget' && reason === 'TerminationByKubelet',
  );
}

/** A probe goes from a node to its own pod, so a fault of a Node's traffic never meets it. */
function meetsProbe(
  { targets, peers, port, delayMs }: Cause,
  container: Container,
  nodeName?: string,
): boolean {
  if (targets[0]?.kind !== 'Pod' || (peers && !peers.some(({ name }) => name === nodeName))) return false;
  return [container.livenessProbe, container.startupProbe].some((probe) => {
    const probed = (probe?.httpGet ?? probe?.tcpSocket ?? probe?.grpc)?.port;
    if (probed === undefined) return false;
    if (delayMs !== undefined && delayMs * DELAYS_PER_PROBE < (probe?.timeoutSeconds || 1) * 1_000)
      return false;
    return port === undefined || port === resolveContainerPort(container, probed);
  });
}
