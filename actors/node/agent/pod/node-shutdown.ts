// Terminates the containers of a node that shuts down, with their preStop hooks and grace periods. It needs only the
// runtime and the checkpoints, so it also works if the agent is dead or of an earlier release. An agent that runs must
// be suspended first, or it would restart the containers.
import type { Clock } from '../../../../messaging/ports.ts';
import { sharedAbortController } from '../../../../messaging/shared-abort.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Prober } from '../../ports/prober.ts';
import type { Container, Runtime } from '../../ports/runtime.ts';
import { runHook } from '../container/hooks.ts';
import { MIN_GRACE_SECONDS } from '../container/run.ts';
import { LABEL } from '../scope.ts';
import type { PodCheckpoint } from './checkpoint.ts';
import { containerOf, podSettings } from './containers.ts';

/** That of `system-cluster-critical`. Such pods terminate last, because the others may need them. */
const CRITICAL_PRIORITY = 2_000_000_000;
/** The exit code after SIGKILL. */
const KILLED = 137;
/** For a pod whose checkpoint is lost. */
const DEFAULT_SETTINGS = { graceSeconds: 30, sidecars: [] as readonly string[] };

/** The longest grace period of a pod whose cluster is erased, unless the caller sets another. */
export const REMOVAL_GRACE_SECONDS = 5;

/** The groups of pods, in the order in which they terminate. */
export const SHUTDOWN_GROUPS = ['regular', 'critical'] as const;
export type ShutdownGroup = (typeof SHUTDOWN_GROUPS)[number];

export function shutdownGroupOf(pod: Pod | undefined): ShutdownGroup {
  return (pod?.spec?.priority ?? 0) >= CRITICAL_PRIORITY ? 'critical' : 'regular';
}

export interface TerminatingPod {
  /** `namespace/name` */
  readonly name: string;
  readonly graceSeconds: number;
}

export interface ShutdownOptions {
  readonly clock: Clock;
  /** Shortens longer grace periods. Default: each pod gets its own. */
  readonly maxGraceSeconds?: number;
  /** Ends all grace periods: the remaining containers get the minimum. */
  readonly interrupt?: AbortSignal;
  /** Awaited before the critical pods terminate. */
  readonly beforeCritical?: () => Promise<unknown>;
  /** Called with the pods that are terminating, whenever they change. */
  readonly onProgress?: (pods: readonly TerminatingPod[]) => void;
  /** Called for a container that did not exit in time. */
  readonly onKilled?: (pod: TerminatingPod, container: string) => void;
  readonly log?: (line: string) => void;
}

export interface ShutdownScope extends ShutdownOptions {
  readonly cluster: string;
  readonly node: string;
  /** The address of pods on the host network. */
  readonly hostIP: string;
  readonly runtime: Runtime;
  readonly prober: Prober;
  readonly checkpoints: readonly PodCheckpoint[];
  /** Awaited before these containers get their hooks and signals. */
  readonly beforeTerminating?: (containers: readonly Container[]) => Promise<void>;
}

interface RunningPod extends TerminatingPod {
  readonly checkpoint: PodCheckpoint | undefined;
  readonly containers: readonly Container[];
  readonly sidecars: readonly string[];
}

/** Resolves to the containers that were running. Errors: those of listing them. */
export async function terminatePods(scope: ShutdownScope): Promise<Container[]> {
  const pods = await runningPods(scope);
  for (const name of SHUTDOWN_GROUPS) {
    const group = pods.filter(({ checkpoint }) => shutdownGroupOf(checkpoint?.pod) === name);
    if (name === 'critical') await scope.beforeCritical?.();
    if (group.length > 0) await scope.beforeTerminating?.(group.flatMap(({ containers }) => containers));
    const remaining = new Set(group);
    const report = () => remaining.size > 0 && scope.onProgress?.([...remaining]);
    report();
    await Promise.all(
      group.map(async (pod) => {
        await terminatePod(scope, pod);
        remaining.delete(pod);
        report();
      }),
    );
  }
  return pods.flatMap(({ containers }) => containers);
}

async function runningPods(scope: ShutdownScope): Promise<RunningPod[]> {
  const { runtime, cluster, node, clock, checkpoints, maxGraceSeconds = Number.POSITIVE_INFINITY } = scope;
  const own = { [LABEL.cluster]: cluster, [LABEL.node]: node };
  const all = await runtime.listContainers({ state: 'running', labels: own });
  return [...new Set(all.map(({ labels }) => labels[LABEL.podUid]))].map((uid) => {
    const containers = all.filter(({ labels }) => labels[LABEL.podUid] === uid);
    const { labels } = containers[0]!;
    const checkpoint = checkpoints.find(({ pod }) => pod.metadata.uid === uid);
    const { graceSeconds, sidecars } = checkpoint ? podSettings(checkpoint.pod) : DEFAULT_SETTINGS;
    // A pod that was deleted keeps its deadline.
    const seconds = checkpoint?.stopBy ? secondsIn(checkpoint.stopBy - clock.now()) : graceSeconds;
    const name = `${labels[LABEL.podNamespace]}/${labels[LABEL.podName]}`;
    return { name, graceSeconds: Math.min(seconds, maxGraceSeconds), checkpoint, containers, sidecars };
  });
}

/** All hooks start at once. Sidecars get their signal last and in reverse order, or else when the grace period ends. */
async function terminatePod(scope: ShutdownScope, pod: RunningPod): Promise<void> {
  const { clock, runtime, interrupt, log, onKilled } = scope;
  const endsAt = clock.monotonic() + pod.graceSeconds * 1_000;
  const finished = sharedAbortController();
  const signal = AbortSignal.any([finished.signal, ...(interrupt ? [interrupt] : [])]);
  const graceOver = clock.sleep(pod.graceSeconds * 1_000, signal);
  const minSeconds = Math.min(MIN_GRACE_SECONDS, pod.graceSeconds);
  const stop = async (container: Container, turn?: Promise<unknown>) => {
    const { id, name } = container;
    try {
      await Promise.race([
        Promise.all([runPreStop(scope, pod, container, finished.signal), turn]),
        graceOver,
      ]);
      const stopped = runtime.stopContainer(id, Math.max(minSeconds, secondsIn(endsAt - clock.monotonic())));
      await Promise.race([stopped, graceOver]);
      await (interrupt?.aborted ? runtime.stopContainer(id, minSeconds) : stopped);
      if (pod.graceSeconds > 0 && (await runtime.containerStatus(id)).exitCode === KILLED)
        onKilled?.(pod, name);
    } catch (error) {
      log?.(`failed to stop container "${name}" of pod ${pod.name}: ${(error as Error).message}`);
    }
  };
  const stops = pod.containers.filter(({ name }) => !pod.sidecars.includes(name)).map((one) => stop(one));
  for (const sidecar of pod.sidecars.toReversed())
    for (const one of pod.containers) if (one.name === sidecar) stops.push(stop(one, Promise.all(stops)));
  await Promise.all(stops);
  finished.abort();
}

/** A hook's output may contain secrets, so it is left out. */
async function runPreStop(
  { runtime, prober, clock, hostIP, log }: ShutdownScope,
  { checkpoint, graceSeconds, name: podName }: RunningPod,
  { id, name, sandboxId }: Container,
  signal: AbortSignal,
): Promise<void> {
  const container = checkpoint && containerOf(checkpoint.pod, name);
  if (!container?.lifecycle?.preStop || graceSeconds === 0) return;
  const sandbox = await runtime.podSandboxStatus(sandboxId).catch(() => undefined);
  const call = <T>(operation: (one: Runtime) => Promise<T>) => operation(runtime);
  const node = { runtime: { call }, prober, clock, signal };
  const failure = await runHook(
    { node, container, address: sandbox?.ip || hostIP },
    'preStop',
    id,
    graceSeconds,
  );
  if (failure !== undefined && !signal.aborted)
    log?.(`the preStop hook of container "${name}" of pod ${podName} failed`);
}

function secondsIn(ms: number): number {
  return Math.max(0, Math.ceil(ms / 1_000));
}
