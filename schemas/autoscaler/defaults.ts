// The defaults of a HorizontalPodAutoscaler.
import type { HorizontalPodAutoscaler, MetricSpec } from './spec.ts';

export function cpuMetric(averageUtilization: number): MetricSpec {
  return { type: 'Resource', resource: { name: 'cpu', target: { type: 'Utilization', averageUtilization } } };
}

export function setDefaults(autoscaler: HorizontalPodAutoscaler): HorizontalPodAutoscaler {
  const spec = autoscaler.spec!;
  spec.minReplicas ??= 1;
  if (!spec.metrics?.length) spec.metrics = [cpuMetric(80)];
  const { behavior } = spec;
  if (!behavior) return autoscaler;
  const policy = (type: 'Pods' | 'Percent', value: number) => ({ type, value, periodSeconds: 15 });
  behavior.scaleUp = {
    stabilizationWindowSeconds: 0,
    selectPolicy: 'Max',
    policies: [policy('Pods', 4), policy('Percent', 100)],
    ...behavior.scaleUp,
  };
  behavior.scaleDown = { selectPolicy: 'Max', policies: [policy('Percent', 100)], ...behavior.scaleDown };
  return autoscaler;
}
