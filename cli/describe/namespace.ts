// Describes a Namespace with its ResourceQuotas and LimitRanges, and also a single quota or range.
import type { LimitRange } from '../../schemas/limit-range.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { ResourceQuota } from '../../schemas/resource-quota.ts';
import type { DescribeWriter } from './writer.ts';

/** A list is undefined if the user may not read it. */
export function describeNamespace(
  page: DescribeWriter,
  object: KubeObject,
  quotas: readonly ResourceQuota[] | undefined,
  ranges: readonly LimitRange[] | undefined,
): void {
  page.field(0, 'Name', object.metadata.name);
  page.map('Labels', object.metadata.labels);
  page.annotations(object.metadata.annotations);
  page.field(0, 'Status', object.status?.phase ?? 'Active');
  if (quotas) page.block(quotas.length > 0 ? '\nResource Quotas' : '\nNo resource quota.');
  for (const quota of quotas ?? []) describeQuota(page, quota, 1);
  if (ranges) page.block(ranges.length > 0 ? '\nResource Limits' : '\nNo LimitRange resource.');
  for (const range of ranges ?? []) describeLimitRange(page, range, 1);
}

export function describeQuota(
  page: DescribeWriter,
  { metadata, spec, status }: ResourceQuota,
  level = 0,
): void {
  page.field(level, 'Name', metadata.name);
  if (level === 0) page.field(0, 'Namespace', metadata.namespace);
  if (spec?.scopes) page.field(level, 'Scopes', spec.scopes.join(', '));
  const { hard = {}, used = {} } = status ?? {};
  const rows = Object.keys(hard)
    .sort()
    .map((name) => [name, used[name] ?? '0', hard[name]!]);
  table(page, level, ['Resource', 'Used', 'Hard'], rows);
}

export function describeLimitRange(page: DescribeWriter, { metadata, spec }: LimitRange, level = 0): void {
  page.field(level, 'Name', metadata.name);
  if (level === 0) page.field(0, 'Namespace', metadata.namespace);
  const rows = (spec?.limits ?? []).flatMap((item) => {
    const columns = [item.min, item.max, item.defaultRequest, item.default, item.maxLimitRequestRatio];
    const names = Object.keys(Object.assign({}, ...columns)).sort();
    return names.map((name) => [item.type, name, ...columns.map((amounts) => amounts?.[name] ?? '-')]);
  });
  table(
    page,
    level,
    ['Type', 'Resource', 'Min', 'Max', 'Default Request', 'Default Limit', 'Max Limit/Request Ratio'],
    rows,
  );
}

function table(page: DescribeWriter, level: number, headers: string[], rows: string[][]): void {
  for (const row of [headers, headers.map((text) => '-'.repeat(text.length)), ...rows])
    page.line(level, row.join('\t'));
}
