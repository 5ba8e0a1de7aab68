// The FlowSchema kind, which assigns API requests to a priority level.

import { age, name } from '../columns/column.ts';
import { checkConditionTypes } from '../condition-list.ts';
import { findCondition } from '../conditions.ts';
import type { Findings } from '../findings.ts';
import { sameJson } from '../json.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { labelErrors, subdomainErrors } from '../names.ts';
import { objectOf } from '../object.ts';
import { DEFAULT_FLOW_SCHEMAS, MANDATORY_NAMES } from './defaults.ts';
import {
  FLOW_CONTROL_API_VERSION,
  type FlowResourceRule,
  type FlowRule,
  type FlowSchema,
  type FlowSubject,
  flowSchemaSpec,
  flowSchemaStatus,
} from './spec.ts';

const VERBS = ['create', 'delete', 'deletecollection', 'get', 'list', 'patch', 'proxy', 'update', 'watch'];
const SUBJECT_FIELDS = { ServiceAccount: 'serviceAccount', User: 'user', Group: 'group' } as const;

export const flowSchemaKind: Kind<'flowschemas', FlowSchema> = {
  kind: 'FlowSchema',
  apiVersion: FLOW_CONTROL_API_VERSION,
  plural: 'flowschemas',
  singular: 'flowschema',
  shortNames: [],
  namespaced: false,
  categories: [],
  columns: [
    name,
    { header: 'PriorityLevel', cell: ({ spec }: FlowSchema) => spec!.priorityLevelConfiguration.name },
    { header: 'MatchingPrecedence', cell: ({ spec }: FlowSchema) => String(spec!.matchingPrecedence) },
    {
      header: 'DistinguisherMethod',
      cell: ({ spec }: FlowSchema) => spec!.distinguisherMethod?.type ?? '<none>',
    },
    age,
    {
      header: 'MissingPL',
      cell: ({ status }: FlowSchema) => findCondition(status?.conditions, 'Dangling')?.status ?? '?',
    },
  ],
  codec: meta(
    objectOf('FlowSchema', FLOW_CONTROL_API_VERSION, flowSchemaSpec, flowSchemaStatus),
    'Assigns API requests to a priority level.',
  ),
  defaults(object: FlowSchema) {
    object.spec!.matchingPrecedence ||= 1000;
    return object;
  },
  rules: checkFlowSchema,
};

function checkFlowSchema({ metadata: { name }, spec, status }: FlowSchema, findings: Findings): void {
  const { matchingPrecedence, priorityLevelConfiguration, rules = [] } = spec!;
  const invalid = (detail: string) => findings.invalid('spec.matchingPrecedence', matchingPrecedence, detail);
  if (matchingPrecedence <= 0) invalid('must be a positive value');
  if (matchingPrecedence > 10_000) invalid('must not be greater than 10000');
  if (matchingPrecedence === 1 && name !== 'exempt')
    invalid("only the schema named 'exempt' may have matchingPrecedence 1");
  const level = priorityLevelConfiguration.name;
  if (level) findings.invalidEach('spec.priorityLevelConfiguration.name', level, subdomainErrors(level));
  for (const [i, rule] of rules.entries()) checkRule(rule, `spec.rules[${i}]`, findings);
  const fixed =
    MANDATORY_NAMES.includes(name) && DEFAULT_FLOW_SCHEMAS.find((one) => one.metadata.name === name);
  if (fixed && !sameJson(fixed.spec, spec))
    findings.invalid('spec', spec, `spec of '${name}' must equal the fixed value`);
  checkConditionTypes(status?.conditions, findings);
}

function checkRule(rule: FlowRule, path: string, findings: Findings): void {
  const { subjects, resourceRules = [], nonResourceRules = [] } = rule;
  if (subjects.length === 0)
    findings.required(`${path}.subjects`, 'subjects must contain at least one value');
  for (const [i, one] of subjects.entries()) checkSubject(one, `${path}.subjects[${i}]`, findings);
  if (resourceRules.length + nonResourceRules.length === 0)
    findings.required(path, 'at least one of resourceRules and nonResourceRules has to be non-empty');
  for (const [i, one] of resourceRules.entries())
    checkResourceRule(one, `${path}.resourceRules[${i}]`, findings);
  for (const [i, { verbs, nonResourceURLs: urls }] of nonResourceRules.entries()) {
    const field = `${path}.nonResourceRules[${i}].nonResourceURLs`;
    checkVerbs(verbs, `${path}.nonResourceRules[${i}].verbs`, findings);
    if (urls.length === 0) findings.required(field, 'nonResourceURLs must contain at least one value');
    if (checkWildcard(urls, field, 'non-resource URLs', findings)) continue;
    for (const [j, url] of urls.entries()) findings.invalidEach(`${field}[${j}]`, url, urlErrors(url));
  }
}

function checkSubject(subject: FlowSubject, path: string, findings: Findings): void {
  for (const [kind, field] of Object.entries(SUBJECT_FIELDS)) {
    if (kind === subject.kind && !subject[field])
      findings.required(`${path}.${field}`, `${field} is required when subject kind is '${kind}'`);
    if (kind !== subject.kind && subject[field])
      findings.forbidden(`${path}.${field}`, `${field} is forbidden when subject kind is not '${kind}'`);
  }
  const { name, namespace } = subject.serviceAccount ?? {};
  if (name && name !== '*') findings.invalidEach(`${path}.serviceAccount.name`, name, subdomainErrors(name));
  if (namespace) findings.invalidEach(`${path}.serviceAccount.namespace`, namespace, labelErrors(namespace));
}

function checkResourceRule(rule: FlowResourceRule, path: string, findings: Findings): void {
  const { verbs, apiGroups, resources, namespaces = [], clusterScope } = rule;
  checkVerbs(verbs, `${path}.verbs`, findings);
  if (apiGroups.length === 0)
    findings.required(`${path}.apiGroups`, 'resource rules must supply at least one api group');
  checkWildcard(apiGroups, `${path}.apiGroups`, 'api groups', findings);
  if (resources.length === 0)
    findings.required(`${path}.resources`, 'resource rules must supply at least one resource');
  checkWildcard(resources, `${path}.resources`, 'resources', findings);
  const field = `${path}.namespaces`;
  if (namespaces.length === 0 && !clusterScope)
    findings.required(field, 'resource rules that are not cluster scoped must supply at least one namespace');
  if (checkWildcard(namespaces, field, 'namespaces', findings)) return;
  for (const [i, one] of namespaces.entries()) {
    for (const error of labelErrors(one))
      findings.invalid(
        `${field}[${i}]`,
        one,
        `each member of this list must be '*' or a DNS-1123 label; ${error}`,
      );
  }
}

function checkVerbs(verbs: readonly string[], field: string, findings: Findings): void {
  if (verbs.length === 0) findings.required(field, 'verbs must contain at least one value');
  if (!checkWildcard(verbs, field, 'verbs', findings) && !verbs.every((verb) => VERBS.includes(verb)))
    findings.unsupported(field, verbs, VERBS);
}

/** Returns whether the list has a wildcard, which must then be its only item. */
function checkWildcard(items: readonly string[], field: string, what: string, findings: Findings): boolean {
  if (!items.includes('*')) return false;
  if (items.length > 1) findings.invalid(field, items, `if '*' is present, must not specify other ${what}`);
  return true;
}

function urlErrors(url: string): string[] {
  if (url === '') return ['must not be empty'];
  if (!url.startsWith('/')) return ['must start with slash'];
  if (url.includes(' ')) return ['must not contain white-space'];
  if (url.includes('//')) return ['must not contain double slash'];
  return url.replace(/\/\*$/, '').includes('*') ? ['wildcard can only do suffix matching'] : [];
}
