// Reads the effect on a workload from the measurements of a run.
import type { Service } from '../../schemas/service/kind.ts';
import { shortDuration } from '../../schemas/time.ts';
import { pathOf } from '../engine/objects.ts';
import type { ContainerExit, ServiceMeasurement } from '../engine/result.ts';
import { ownerOf, type Workload } from './application.ts';
import { valueAt } from './patch.ts';
import { counterpart, firstDifference } from './release.ts';
import type { Run } from './trial.ts';

const SIGKILL_EXIT_CODE = 137;
const MONITORING = /metrics|prom|monitor|telemetry|exporter/;

export interface Outage {
  readonly ms: number;
  readonly text: string;
}

/** `5m40s`. */
export const durationText = (ms: number): string =>
  shortDuration(Math.max(1, Math.round(ms / 1_000)) * 1_000);

/** The ports that clients use. A port that only exposes metrics has none. */
export function clientPortsOf({ metadata, spec }: Service): number[] {
  if (/-(metrics|exporter)$/.test(metadata.name)) return [];
  return [...new Set(spec?.ports?.filter((port) => !isMonitoring(port)).map(({ port }) => port))];
}

export const clientPortOf = (service: Service): number | undefined => clientPortsOf(service)[0];

export const isMonitoring = ({ name = '' }: { readonly name?: string }): boolean => MONITORING.test(name);

export function servingServices({ services }: Workload): Service[] {
  return services.filter((service) => clientPortOf(service) !== undefined);
}

export function measurementsOf(run: Run, services: readonly Service[]): ServiceMeasurement[] {
  // A misconfigured Service fails in every run, and has its own finding.
  return run.services.filter((one) => !one.misconfiguration && services.map(pathOf).includes(one.service));
}

/** The longest time without an endpoint, or without a ready pod if the workload has no clients. */
export function outageOf(run: Run, workload: Workload): Outage {
  const [worst] = measurementsOf(run, servingServices(workload)).sort(
    (left, right) => right.longestGapMs - left.longestGapMs,
  );
  if (worst) {
    const ms = worst.longestGapMs;
    return { ms, text: `Service ${worst.service} has no endpoint for ${durationText(ms)}` };
  }
  const counts = readyCounts(run, workload);
  const gaps = counts.map(({ atMs, ready }, index) =>
    ready > 0 ? 0 : (counts[index + 1]?.atMs ?? atMs) - atMs,
  );
  const ms = Math.max(0, ...gaps);
  return { ms, text: `No pod is ready for ${durationText(ms)}` };
}

/** The number of pods that serve, at each change. The last entry is the end of the run. */
export function readyCounts(run: Run, workload: Workload): { atMs: number; ready: number }[] {
  const spans = run.timeline.pods
    .filter(({ pod }) => belongsTo(run, pod, workload))
    .flatMap((row) => row.spans.filter(({ state }) => state === 'Ready'));
  const lastMs = run.timeline.pods.reduce((last, row) => Math.max(last, row.spans.at(-1)?.endMs ?? 0), 0);
  const readyAt = (atMs: number): number =>
    spans.filter(({ startMs, endMs }) => startMs <= atMs && (atMs < endMs || endMs === lastMs)).length;
  const changes = [...new Set(spans.flatMap(({ startMs, endMs }) => [startMs, endMs]))].sort((a, b) => a - b);
  return [...changes, run.endMs].map((atMs) => ({ atMs, ready: readyAt(atMs) }));
}

export function exitsOf(run: Run, workload: Workload, container: string): ContainerExit[] {
  return run.snapshot.exits.filter(
    (exit) => exit.container === container && belongsTo(run, exit.pod, workload),
  );
}

export function killsOf(run: Run, workload: Workload, container: string): number {
  return exitsOf(run, workload, container).filter(({ exitCode }) => exitCode === SIGKILL_EXIT_CODE).length;
}

/** The number of pods that still have the template of `was` at the end of an upgrade. */
export function outdatedPods(run: Run, was: Workload, { object, kind }: Workload): number {
  if (!firstDifference(was.object, object, 'spec.template')) return 0;
  const stored = counterpart(run.snapshot.objects, object);
  const count = (field: string): number => Number(valueAt(stored, `status.${field}`) ?? 0);
  if (kind === 'DaemonSet') return count('currentNumberScheduled') - count('updatedNumberScheduled');
  // The status of a ReplicaSet does not count updated pods.
  if (kind.startsWith('Replica')) return Math.min(was.replicas, count('replicas'));
  return count('replicas') - count('updatedReplicas');
}

/** `path` is the `namespace/name` of a pod, ReplicaSet or Job. */
export function belongsTo({ app }: Run, path: string, { label }: Workload): boolean {
  return ownerOf(app, path)?.label === label;
}

/** Whether a step that waits for the cluster gave up. */
export function timedOut({ violation }: Run): boolean {
  return violation?.invariant === 'settle' || violation?.invariant === 'node-upgrade';
}

/** How long that step waited. */
export function waitedText({ violation }: Run): string {
  return durationText(violation!.atMs - violation!.sinceMs);
}
