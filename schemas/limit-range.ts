// The kind LimitRange, v1: default and allowed resources for each container, pod and claim of a namespace.

import type * as t from 'io-ts';
import { name } from './columns/column.ts';
import type { Findings } from './findings.ts';
import type { Kind } from './kind.ts';
import { meta } from './meta.ts';
import { qualifiedNameErrors } from './names.ts';
import { type KubeObject, objectOf } from './object.ts';
import { compareQuantities, nanosOf } from './quantity.ts';
import { isStandardQuotaResource } from './resource-quota.ts';
import { quantity, text } from './scalars.ts';
import { list, map, struct } from './shape.ts';

const item = struct(
  'LimitRangeItem',
  { type: meta(text, 'Container, Pod or PersistentVolumeClaim.') },
  {
    default: meta(map(quantity), 'Limits of a container that sets none. Default: max.'),
    defaultRequest: meta(map(quantity), 'Requests of a container that sets none. Default: default, or min.'),
    max: meta(map(quantity), 'The largest allowed amounts.'),
    maxLimitRequestRatio: meta(map(quantity), 'The largest allowed limit, as a multiple of the request.'),
    min: meta(map(quantity), 'The smallest allowed amounts.'),
  },
);
const rangeSpec = struct(
  'LimitRangeSpec',
  {},
  { limits: meta(list(item), 'Bounds and defaults for containers, pods and claims in the namespace.') },
);

export type LimitRangeItem = t.TypeOf<typeof item>;
export type LimitRange = KubeObject<t.TypeOf<typeof rangeSpec>, never>;

const TYPES = ['Container', 'Pod', 'PersistentVolumeClaim'];
const AMOUNTS = ['max', 'min', 'default', 'defaultRequest', 'maxLimitRequestRatio'] as const;
/** The field to report, then the smaller and the larger field, each with its name in the message. */
const ORDER = [
  ['min', 'min', 'min', 'max', 'max'],
  ['defaultRequest', 'min', 'min', 'defaultRequest', 'default request'],
  ['defaultRequest', 'defaultRequest', 'default request', 'max', 'max'],
  ['defaultRequest', 'defaultRequest', 'default request', 'default', 'default limit'],
  ['default', 'min', 'min', 'default', 'default'],
  ['default', 'default', 'default', 'max', 'max'],
] as const;

export const limitRangeKind: Kind<'limitranges', LimitRange> = {
  kind: 'LimitRange',
  apiVersion: 'v1',
  plural: 'limitranges',
  singular: 'limitrange',
  shortNames: ['limits'],
  namespaced: true,
  categories: [],
  status: 'none',
  columns: [
    name,
    { header: 'Created At', cell: ({ metadata }: LimitRange) => metadata.creationTimestamp ?? '' },
  ],
  codec: meta(
    objectOf('LimitRange', 'v1', rangeSpec),
    'Sets default and allowed resources for each container, pod and claim in a namespace.',
  ),
  defaults(range: LimitRange) {
    for (const limit of range.spec?.limits ?? []) {
      if (limit.type !== 'Container') continue;
      if (limit.max) limit.default = { ...limit.max, ...limit.default };
      if (limit.min || limit.default) {
        limit.defaultRequest = { ...limit.min, ...limit.default, ...limit.defaultRequest };
      }
    }
    return range;
  },
  rules({ spec }: LimitRange, findings) {
    const seen = new Set<string>();
    for (const [i, limit] of (spec?.limits ?? []).entries()) {
      const path = `spec.limits[${i}]`;
      if (seen.has(limit.type)) findings.duplicate(`${path}.type`, limit.type);
      seen.add(limit.type);
      checkNames(limit, path, findings);
      checkAmounts(limit, path, findings);
    }
  },
};

function checkNames(limit: LimitRangeItem, path: string, findings: Findings): void {
  const { type, min, max } = limit;
  if (!type.includes('/') && !TYPES.includes(type)) {
    findings.invalid(`${path}.type`, type, 'must be a standard limit type or fully qualified');
  }
  for (const field of AMOUNTS) {
    for (const resource of Object.keys(limit[field] ?? {})) {
      findings.invalidEach(`${path}.${field}[${resource}]`, resource, resourceErrors(type, resource));
      if (type === 'Pod' && field.startsWith('default')) {
        findings.forbidden(`${path}.${field}`, "may not be specified when `type` is 'Pod'");
      }
    }
  }
  if (type === 'PersistentVolumeClaim' && !min?.storage && !max?.storage) {
    const detail = 'either minimum or maximum storage value is required, but neither was provided';
    findings.required(`${path}.limits`, detail);
  }
}

function resourceErrors(type: string, resource: string): string[] {
  const errors = [...qualifiedNameErrors(resource)];
  if (resource.includes('/')) return errors;
  if (resource !== 'storage' && !isStandardQuotaResource(resource)) {
    errors.push('must be a standard resource type or fully qualified');
  }
  if (
    (type === 'Container' || type === 'Pod') &&
    !/^(cpu|memory|ephemeral-storage|hugepages-.+)$/.test(resource)
  ) {
    errors.push('must be a standard resource for containers');
  }
  return errors;
}

function checkAmounts(limit: LimitRangeItem, path: string, findings: Findings): void {
  for (const [reported, smaller, smallerName, larger, largerName] of ORDER) {
    for (const [resource, high] of Object.entries(limit[larger] ?? {})) {
      const low = limit[smaller]?.[resource];
      if (typeof low !== 'string' || compareQuantities(low, high) <= 0) continue;
      const detail = `${smallerName} value ${low} is greater than ${largerName} value ${high}`;
      findings.invalid(`${path}.${reported}[${resource}]`, limit[reported]![resource], detail);
    }
  }
  for (const [resource, ratio] of Object.entries(limit.maxLimitRequestRatio ?? {})) {
    const field = `${path}.maxLimitRequestRatio[${resource}]`;
    if (compareQuantities(ratio, '1') < 0) findings.invalid(field, ratio, `ratio ${ratio} is less than 1`);
    const [min, max] = [limit.min?.[resource], limit.max?.[resource]];
    if (typeof min !== 'string' || typeof max !== 'string') continue;
    const maxRatio = Number(nanosOf(max)) / Number(nanosOf(min));
    if (Number(nanosOf(ratio)) / 1e9 > maxRatio) {
      findings.invalid(field, ratio, `ratio ${ratio} is greater than max/min = ${maxRatio.toFixed(6)}`);
    }
  }
}
