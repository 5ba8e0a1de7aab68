// Computes the replicas that one metric needs, by the algorithm of the Kubernetes autoscaler.

import type { AutoscalerSpec, MetricTarget, MetricValue } from '../../../schemas/autoscaler/spec.ts';
import { findCondition } from '../../../schemas/conditions.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { isSidecar } from '../../../schemas/pod/resource-amounts.ts';
import { addQuantities, nanosOf } from '../../../schemas/quantity.ts';
import type { NodeUse } from '../../../schemas/usage.ts';
import { isPodReady } from '../../pod/disruption/observe.ts';

/** During this period after a pod starts, its CPU usage counts only if it was ready for the whole sample. */
const CPU_STARTUP_MS = 300_000;
/** An unready pod whose readiness last changed within this time of its start has never been ready. */
const FIRST_READINESS_MS = 30_000;

export interface Sample {
  readonly containers: NodeUse['pods'][number]['containers'];
  /** The start of the measurement, by the node's clock. */
  readonly since: number;
}

export interface Workload {
  readonly replicas: number;
  /** Excludes failed and terminating pods. */
  readonly pods: readonly Pod[];
  /** Samples by pod UID. */
  readonly samples: ReadonlyMap<string, Sample>;
  readonly behavior: AutoscalerSpec['behavior'];
}

export interface Estimate {
  readonly replicas: number;
  readonly current: MetricValue;
}

interface ResourceMetric {
  readonly name: string;
  readonly container?: string;
  readonly target: MetricTarget;
}

const millisOf = (quantity: string) => Number(nanosOf(quantity)) / 1e6;
const quantityOf = (millis: number) => addQuantities(`${Math.floor(millis)}m`);
const total = (values: readonly number[]) => values.reduce((sum, value) => sum + value, 0);

function isTolerated(value: number, goal: number, { behavior }: Workload): boolean {
  const { tolerance = '0.1' } = (value > goal ? behavior?.scaleUp : behavior?.scaleDown) ?? {};
  return Math.abs(value - goal) * 1_000 <= millisOf(tolerance) * goal;
}

/** Estimates replicas for a metric that does not come from the pods, such as a backlog. */
export function estimateExternal(value: number, target: MetricTarget, workload: Workload): Estimate {
  const { replicas, pods } = workload;
  const millis = value * 1_000;
  if (target.averageValue) {
    const goal = millisOf(target.averageValue);
    return {
      replicas: isTolerated(millis, goal * replicas, workload) ? replicas : Math.ceil(millis / goal),
      current: { averageValue: quantityOf(millis / Math.max(1, replicas)) },
    };
  }
  const goal = millisOf(target.value!);
  const needed = Math.ceil((millis * Math.max(1, pods.filter(isPodReady).length)) / goal);
  // Do not scale down just because some pods are still starting.
  const keepsReplicas =
    replicas > 0 && (isTolerated(millis, goal, workload) || (millis > goal && needed < replicas));
  return { replicas: keepsReplicas ? replicas : needed, current: { value: quantityOf(millis) } };
}

/** Throws when the metric cannot be computed. */
export function estimateResource(metric: ResourceMetric, workload: Workload): Estimate {
  const {
    name,
    target: { averageUtilization, averageValue },
  } = metric;
  if (name !== 'cpu' && name !== 'memory') throw new Error('only cpu and memory are measured');
  if (workload.pods.length === 0)
    throw new Error('no pods returned by selector while calculating replica count');
  const goal = averageUtilization ?? millisOf(averageValue!);
  const pods = workload.pods.map((pod) => {
    const sample = workload.samples.get(pod.metadata.uid!);
    const isStarting =
      pod.status?.phase === 'Pending' || (name === 'cpu' && sample && isWarmingUp(pod, sample));
    return {
      isStarting,
      used: usageOf(sample, metric),
      request: averageUtilization ? requestOf(pod, metric) : 0,
    };
  });
  const levelOf = (subset: typeof pods) => {
    const used = total(subset.map((pod) => pod.used!));
    return Math.floor(
      averageUtilization ? (used * 100) / total(subset.map((pod) => pod.request)) : used / subset.length,
    );
  };
  const measured = pods.filter(({ isStarting, used }) => !isStarting && used !== undefined);
  if (measured.length === 0)
    throw new Error('did not receive metrics for targeted pods (pods might be unready)');
  const level = levelOf(measured);
  if (!Number.isFinite(level)) throw new Error(`the pods request no ${name}`);
  const current = {
    averageValue: quantityOf(total(measured.map((pod) => pod.used!)) / measured.length),
    ...(averageUtilization && { averageUtilization: level }),
  };

  // Pods without a usable sample dampen the change: they count as idle when scaling up, and as busy when scaling down.
  const isUp = level > goal;
  const assumed = pods
    .filter(({ isStarting, used }) => (isStarting ? isUp : used === undefined))
    .map((pod) => {
      const busy = averageUtilization ? (pod.request * Math.max(100, goal)) / 100 : goal;
      return { ...pod, used: isUp ? 0 : busy };
    });
  const dampened = levelOf([...measured, ...assumed]);
  const needed = Math.ceil((dampened * (measured.length + assumed.length)) / goal);
  const isReversed = isUp !== dampened > goal || isUp !== needed > workload.replicas;
  return {
    replicas: isReversed || isTolerated(dampened, goal, workload) ? workload.replicas : needed,
    current,
  };
}

function usageOf(sample: Sample | undefined, { name, container }: ResourceMetric): number | undefined {
  const containers = sample?.containers.filter((one) => !container || one.name === container);
  if (!containers?.length) return undefined;
  return total(
    containers.map((one) => (name === 'cpu' ? Math.ceil(one.cpuNanoCores / 1e6) : one.memoryBytes * 1e3)),
  );
}

function requestOf({ metadata, spec }: Pod, { name, container }: ResourceMetric): number {
  const podLevel = !container && spec!.resources?.requests?.[name];
  if (podLevel) return millisOf(podLevel);
  const running = [...spec!.containers, ...(spec!.initContainers ?? []).filter(isSidecar)];
  const counted = running.filter((one) => !container || one.name === container);
  if (counted.length === 0) throw new Error(`container ${container} not found in Pod ${metadata.name}`);
  const lacking = counted.find(({ resources }) => !resources?.requests?.[name]);
  if (lacking)
    throw new Error(`missing request for ${name} in container ${lacking.name} of Pod ${metadata.name}`);
  return total(counted.map(({ resources }) => millisOf(resources!.requests![name]!)));
}

function isWarmingUp({ status }: Pod, { since }: Sample): boolean {
  const ready = findCondition(status?.conditions, 'Ready');
  if (!ready?.lastTransitionTime || !status?.startTime) return true;
  const [startedAt, changedAt] = [Date.parse(status.startTime), Date.parse(ready.lastTransitionTime)];
  if (since - startedAt < CPU_STARTUP_MS) return ready.status === 'False' || since < changedAt;
  return ready.status === 'False' && changedAt - startedAt < FIRST_READINESS_MS;
}
