// The kind ResourceQuota, v1: limits on the total resources and object counts of a namespace.

import type * as t from 'io-ts';
import { age, type Column, name } from './columns/column.ts';
import type { Findings } from './findings.ts';
import { sameJson } from './json.ts';
import type { Kind } from './kind.ts';
import { meta } from './meta.ts';
import { NOT_NEGATIVE } from './metadata-rules.ts';
import { qualifiedNameErrors } from './names.ts';
import { type KubeObject, objectOf } from './object.ts';
import { nanosOf } from './quantity.ts';
import { quantity, text } from './scalars.ts';
import { list, map, struct } from './shape.ts';

const requirement = struct(
  'ScopedResourceSelectorRequirement',
  {
    operator: meta(text, 'In, NotIn, Exists or DoesNotExist.'),
    scopeName: meta(text, 'The scope to test, such as PriorityClass.'),
  },
  { values: meta(list(text), 'For In and NotIn: the names of classes.') },
);

const quotaSpec = struct(
  'ResourceQuotaSpec',
  {},
  {
    hard: meta(map(quantity), 'The limit for each resource, such as requests.cpu or count/jobs.batch.'),
    scopeSelector: meta(
      struct(
        'ScopeSelector',
        {},
        {
          matchExpressions: meta(
            list(requirement),
            'Requirements that an object must all meet to be counted.',
          ),
        },
      ),
      {
        description: 'Counts only objects that match all expressions.',
        mapType: 'atomic',
      },
    ),
    scopes: meta(list(text), 'Counts only objects that are in all of these scopes, such as BestEffort.'),
  },
);

const quotaStatus = struct(
  'ResourceQuotaStatus',
  {},
  { hard: meta(map(quantity), 'The enforced limits.'), used: meta(map(quantity), 'The current usage.') },
);

export type ScopeRequirement = t.TypeOf<typeof requirement>;
export type QuotaSpec = t.TypeOf<typeof quotaSpec>;
export type ResourceQuota = KubeObject<QuotaSpec, t.TypeOf<typeof quotaStatus>>;

const COMPUTE = /^((requests|limits)\.)?(cpu|memory)$/;
const STORAGE = /^((requests|limits)\.)?ephemeral-storage$|^requests\.storage$|^(requests\.)?hugepages-/;
/** Object counts that need no `count/` prefix. */
export const COUNTED_RESOURCES: readonly string[] = [
  'configmaps',
  'persistentvolumeclaims',
  'pods',
  'replicationcontrollers',
  'resourcequotas',
  'secrets',
  'services',
  'services.loadbalancers',
  'services.nodeports',
];

const ofPods = (resource: string) => resource === 'pods' || COMPUTE.test(resource);
/** The standard resources that a quota with each scope may limit. */
const SCOPES: ReadonlyMap<string, (resource: string) => boolean> = new Map([
  ['Terminating', ofPods],
  ['NotTerminating', ofPods],
  ['BestEffort', (resource) => resource === 'pods'],
  ['NotBestEffort', ofPods],
  ['PriorityClass', ofPods],
  ['CrossNamespacePodAffinity', ofPods],
  ['VolumeAttributesClass', (resource) => ['persistentvolumeclaims', 'requests.storage'].includes(resource)],
]);

function usageColumn(header: string, isLimit: boolean): Column {
  const cell = ({ status: { hard = {}, used = {} } = {} }: ResourceQuota) =>
    Object.keys(hard)
      .sort()
      .filter((resource) => resource.startsWith('limits.') === isLimit)
      .map((resource) => `${resource}: ${used[resource] ?? 0}/${hard[resource]}`)
      .join(', ');
  return { header, cell };
}

export const resourceQuotaKind: Kind<'resourcequotas', ResourceQuota> = {
  kind: 'ResourceQuota',
  apiVersion: 'v1',
  plural: 'resourcequotas',
  singular: 'resourcequota',
  shortNames: ['quota'],
  namespaced: true,
  categories: [],
  columns: [name, usageColumn('Request', false), usageColumn('Limit', true), age],
  codec: meta(
    objectOf('ResourceQuota', 'v1', quotaSpec, quotaStatus),
    'Limits the total resources and the number of objects in a namespace.',
  ),
  rules: checkQuota,
  updateRules(before: ResourceQuota, after: ResourceQuota, findings) {
    const [oldScopes, newScopes] = [before, after].map(({ spec }) => [...new Set(spec?.scopes)].sort());
    if (!sameJson(oldScopes, newScopes))
      findings.invalid('spec.scopes', after.spec?.scopes, 'field is immutable');
  },
};

export function isStandardQuotaResource(resource: string): boolean {
  return COMPUTE.test(resource) || STORAGE.test(resource) || COUNTED_RESOURCES.includes(resource);
}

function checkQuota({ spec = {} }: ResourceQuota, findings: Findings): void {
  const { hard = {}, scopes = [], scopeSelector } = spec;
  for (const [resource, amount] of Object.entries(hard)) {
    const field = `spec.hard[${resource}]`;
    findings.invalidEach(field, resource, qualifiedNameErrors(resource));
    if (!resource.includes('/') && !isStandardQuotaResource(resource)) {
      findings.invalid(field, resource, 'must be a standard resource type or fully qualified');
      findings.invalid(field, resource, 'must be a standard resource for quota');
    }
    if (nanosOf(amount) < 0n) findings.invalid(field, amount, NOT_NEGATIVE);
    const isCount = COUNTED_RESOURCES.includes(resource) || resource.startsWith('count/');
    if (isCount && nanosOf(amount) % nanosOf('1') !== 0n)
      findings.invalid(field, amount, 'must be an integer');
  }
  const standard = Object.keys(hard).filter(isStandardQuotaResource);
  findings.invalidEach('spec.scopes', scopes, scopeErrors(scopes, standard));
  const expressions = scopeSelector?.matchExpressions ?? [];
  const path = 'spec.scopeSelector.matchExpressions';
  findings.invalidEach(
    path,
    scopeSelector,
    scopeErrors(
      expressions.map(({ scopeName }) => scopeName),
      standard,
    ),
  );
  for (const expression of expressions) checkRequirement(expression, path, findings);
}

function scopeErrors(scopes: readonly string[], resources: readonly string[]): string[] {
  const distinct = new Set(scopes);
  return [...distinct].flatMap((scope) => {
    const allows = SCOPES.get(scope);
    if (!allows) return ['unsupported scope'];
    if (!resources.every(allows)) return ['unsupported scope applied to resource'];
    return distinct.has(`Not${scope}`) ? ['conflicting scopes'] : [];
  });
}

function checkRequirement(
  { scopeName, operator, values }: ScopeRequirement,
  path: string,
  findings: Findings,
): void {
  if (!scopeName.endsWith('Class') && operator !== 'Exists') {
    findings.invalid(`${path}.operator`, operator, `must be 'Exists' when scope is ${scopeName}`);
  } else if (operator === 'In' || operator === 'NotIn') {
    const detail = "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector";
    if (!values?.length) findings.required(`${path}.values`, detail);
  } else if (operator === 'Exists' || operator === 'DoesNotExist') {
    const detail = "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector";
    if (values?.length) findings.invalid(`${path}.values`, values, detail);
  } else findings.invalid(`${path}.operator`, operator, 'not a valid selector operator');
}
