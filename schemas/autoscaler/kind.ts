// The kind HorizontalPodAutoscaler, autoscaling/v2, and its columns.

import { age, type Column, name } from '../columns/column.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { objectOf } from '../object.ts';
import { setDefaults } from './defaults.ts';
import { checkAutoscaler } from './rules.ts';
import {
  autoscalerSpec,
  autoscalerStatus,
  type HorizontalPodAutoscaler,
  type MetricSpec,
  type MetricStatus,
  SOURCE_FIELDS,
} from './spec.ts';
import { toV2, versionOne } from './v1.ts';

const SHOWN_METRICS = 2;

const column = (
  header: string,
  cell: (object: HorizontalPodAutoscaler) => unknown,
): Column<HorizontalPodAutoscaler> => ({
  header,
  cell: (object) => String(cell(object)),
});

const v2: Kind = {
  kind: 'HorizontalPodAutoscaler',
  apiVersion: 'autoscaling/v2',
  plural: 'horizontalpodautoscalers',
  singular: 'horizontalpodautoscaler',
  shortNames: ['hpa'],
  namespaced: true,
  categories: ['all'],
  columns: [
    name,
    column('Reference', ({ spec }) => `${spec?.scaleTargetRef.kind}/${spec?.scaleTargetRef.name}`),
    column('Targets', targetsOf),
    column('MinPods', ({ spec }) => spec?.minReplicas),
    column('MaxPods', ({ spec }) => spec?.maxReplicas),
    column('Replicas', ({ status }) => status?.currentReplicas ?? 0),
    age,
  ],
  codec: meta(
    objectOf('HorizontalPodAutoscaler', 'autoscaling/v2', autoscalerSpec, autoscalerStatus),
    "Scales a workload by its CPU or memory usage, or by a JetStream consumer's backlog.",
  ),
  convert: toV2,
  defaults: setDefaults,
  rules: checkAutoscaler,
};

export const autoscalerKind: Kind = { ...v2, versions: [v2, versionOne(v2)] };

function targetsOf({ spec, status }: HorizontalPodAutoscaler): string {
  const all = (spec?.metrics ?? []).map((metric, i) => targetOf(metric, status?.currentMetrics?.[i]));
  const more = all.length > SHOWN_METRICS ? ` + ${all.length - SHOWN_METRICS} more...` : '';
  return `${all.slice(0, SHOWN_METRICS).join(', ')}${more}`;
}

function targetOf(metric: MetricSpec, status: MetricStatus | undefined): string {
  const field = SOURCE_FIELDS[metric.type];
  const { target } = metric[field]!;
  const amount = target.averageValue ? 'averageValue' : target.value ? 'value' : 'averageUtilization';
  const unit = amount === 'averageUtilization' ? '%' : '';
  const current = status?.[field]?.current[amount];
  const text = `${current === undefined ? '<unknown>' : `${current}${unit}`}/${target[amount]}${unit}`;
  const resource = metric.resource ?? metric.containerResource;
  if (resource) return `${resource.name}: ${text}`;
  return amount === 'averageValue' && field !== 'pods' ? `${text} (avg)` : text;
}
