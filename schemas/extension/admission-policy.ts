// The kinds ValidatingAdmissionPolicy and ValidatingAdmissionPolicyBinding, admissionregistration.k8s.io/v1.
import type * as t from 'io-ts';
import { age, name } from '../columns/column.ts';
import { checkCompiles, DEFINITION_BUDGET, withinBudget } from '../custom/budget.ts';
import { compile, type Program } from '../custom/cel.ts';
import type { Findings } from '../findings.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { subdomainErrors } from '../names.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { ATOMIC_MAP, labelSelector } from '../references.ts';
import { choice, int64, text, time } from '../scalars.ts';
import { checkLabelSelector } from '../selector.ts';
import { list, struct } from '../shape.ts';
import {
  checkRules,
  matchConditions,
  matchPolicy,
  RULE_FIELDS,
  RULE_SCOPE,
} from './webhook-configuration.ts';

const API_VERSION = 'admissionregistration.k8s.io/v1';
const BY_NAME = { listType: 'map', mergeKey: 'name' } as const;

const namedRule = struct('NamedRuleWithOperations', RULE_FIELDS, {
  ...RULE_SCOPE,
  resourceNames: list(text),
});

const matchResources = meta(
  struct(
    'MatchResources',
    {},
    {
      excludeResourceRules: list(namedRule),
      matchPolicy,
      namespaceSelector: labelSelector,
      objectSelector: labelSelector,
      resourceRules: list(namedRule),
    },
  ),
  ATOMIC_MAP,
);

const validation = struct(
  'Validation',
  { expression: meta(text, 'A CEL expression that must be true.') },
  {
    message: text,
    messageExpression: meta(text, 'A CEL expression for the message. If it fails, message is used.'),
    reason: meta(choice('Forbidden', 'Invalid', 'RequestEntityTooLarge'), { default: 'Invalid' }),
  },
);

const policySpec = struct(
  'ValidatingAdmissionPolicySpec',
  { matchConstraints: matchResources },
  {
    auditAnnotations: list(struct('AuditAnnotation', { key: text, valueExpression: text }, {})),
    failurePolicy: meta(choice('Fail', 'Ignore'), {
      description: 'What a failed expression or a missing parameter means for the request.',
      default: 'Fail',
    }),
    matchConditions,
    paramKind: meta(struct('ParamKind', { apiVersion: text, kind: text }, {}), ATOMIC_MAP),
    validations: list(validation),
    variables: meta(list(struct('Variable', { name: text, expression: text }, {})), BY_NAME),
  },
);

const condition = struct(
  'Condition',
  { type: text, status: text },
  { lastTransitionTime: time, message: text, observedGeneration: int64, reason: text },
);
const expressionWarning = struct('ExpressionWarning', { fieldRef: text, warning: text }, {});
const policyStatus = struct(
  'ValidatingAdmissionPolicyStatus',
  {},
  {
    conditions: meta(list(condition), { listType: 'map', mergeKey: 'type' }),
    observedGeneration: int64,
    typeChecking: struct('TypeChecking', {}, { expressionWarnings: list(expressionWarning) }),
  },
);

const paramRef = struct(
  'ParamRef',
  { parameterNotFoundAction: choice('Allow', 'Deny') },
  { name: text, namespace: meta(text, 'Default: the namespace of the request.'), selector: labelSelector },
);

const bindingSpec = struct(
  'ValidatingAdmissionPolicyBindingSpec',
  {
    policyName: text,
    validationActions: meta(
      list(choice('Audit', 'Deny', 'Warn')),
      'Whether a request that fails the policy is denied or gets a warning. Audit has no effect.',
    ),
  },
  { matchResources, paramRef: meta(paramRef, ATOMIC_MAP) },
);

export type MatchResources = t.TypeOf<typeof matchResources>;
export type Validation = t.TypeOf<typeof validation>;
export type AdmissionPolicy = KubeObject<t.TypeOf<typeof policySpec>, t.TypeOf<typeof policyStatus>>;
export type AdmissionPolicyBinding = KubeObject<t.TypeOf<typeof bindingSpec>>;

const SHARED = { apiVersion: API_VERSION, shortNames: [], namespaced: false, categories: ['api-extensions'] };

export const admissionPolicyKind: Kind<'validatingadmissionpolicies', AdmissionPolicy> = {
  ...SHARED,
  kind: 'ValidatingAdmissionPolicy',
  plural: 'validatingadmissionpolicies',
  singular: 'validatingadmissionpolicy',
  statusMetadata: [],
  columns: [
    name,
    { header: 'Validations', cell: ({ spec }) => String(spec!.validations?.length ?? 0) },
    { header: 'ParamKind', cell: ({ spec }) => spec!.paramKind?.kind ?? '<unset>' },
    age,
  ],
  codec: meta(
    objectOf('ValidatingAdmissionPolicy', API_VERSION, policySpec, policyStatus),
    'CEL expressions that writes must satisfy. A binding puts it into effect.',
  ),
  defaults(policy: AdmissionPolicy) {
    if (policy.spec) policy.spec.failurePolicy ||= 'Fail';
    defaultMatch(policy.spec?.matchConstraints);
    return policy;
  },
  rules: checkPolicy,
};

export const admissionPolicyBindingKind: Kind<'validatingadmissionpolicybindings', AdmissionPolicyBinding> = {
  ...SHARED,
  kind: 'ValidatingAdmissionPolicyBinding',
  plural: 'validatingadmissionpolicybindings',
  singular: 'validatingadmissionpolicybinding',
  status: 'none',
  columns: [
    name,
    { header: 'PolicyName', cell: ({ spec }) => spec!.policyName },
    {
      header: 'ParamRef',
      cell: ({ spec }) => spec!.paramRef?.name ?? (spec!.paramRef ? '<selector>' : '<unset>'),
    },
    age,
  ],
  codec: meta(
    objectOf('ValidatingAdmissionPolicyBinding', API_VERSION, bindingSpec),
    'Applies a ValidatingAdmissionPolicy to some resources, with parameters.',
  ),
  defaults(binding: AdmissionPolicyBinding) {
    defaultMatch(binding.spec?.matchResources);
    return binding;
  },
  rules: checkBinding,
};

/** Throws for an expression that does not compile. */
export function compilePolicyExpression(expression: string): Program {
  return compile(expression, {}, [
    'object',
    'oldObject',
    'request',
    'params',
    'namespaceObject',
    'variables',
    'authorizer',
  ]);
}

function defaultMatch(match: MatchResources | undefined): void {
  if (!match) return;
  match.matchPolicy ||= 'Equivalent';
  match.namespaceSelector ??= {};
  match.objectSelector ??= {};
  for (const rule of [...(match.resourceRules ?? []), ...(match.excludeResourceRules ?? [])])
    rule.scope ||= '*';
}

function checkMatch(match: MatchResources | undefined, path: string, findings: Findings): void {
  checkLabelSelector(match?.namespaceSelector, `${path}.namespaceSelector`, findings);
  checkLabelSelector(match?.objectSelector, `${path}.objectSelector`, findings);
  checkRules(match?.resourceRules, `${path}.resourceRules`, findings);
  checkRules(match?.excludeResourceRules, `${path}.excludeResourceRules`, findings);
}

function checkPolicy({ spec }: AdmissionPolicy, findings: Findings): void {
  const {
    matchConstraints,
    validations = [],
    variables = [],
    matchConditions = [],
    auditAnnotations,
  } = spec!;
  if (!matchConstraints?.resourceRules?.length) findings.required('spec.matchConstraints.resourceRules');
  checkMatch(matchConstraints, 'spec.matchConstraints', findings);
  if (validations.length === 0 && !auditAnnotations?.length)
    findings.required('spec.validations', 'validations or auditAnnotations must contain at least one item');
  for (const [index, { name }] of variables.entries()) {
    if (!/^[_a-zA-Z]\w*$/.test(name))
      findings.invalid(`spec.variables[${index}].name`, name, 'name is not a valid CEL identifier');
  }
  const check = (path: string, expression: string) =>
    checkCompiles(expression, path, findings, compilePolicyExpression);
  withinBudget(DEFINITION_BUDGET, 'spec', findings, () => {
    for (const [field, items] of Object.entries({ matchConditions, variables, validations }))
      for (const [index, { expression }] of items.entries())
        check(`spec.${field}[${index}].expression`, expression);
    for (const [index, { messageExpression }] of validations.entries())
      if (messageExpression) check(`spec.validations[${index}].messageExpression`, messageExpression);
  });
}

function checkBinding({ spec }: AdmissionPolicyBinding, findings: Findings): void {
  const { policyName, validationActions = [], matchResources, paramRef } = spec!;
  findings.invalidEach('spec.policyName', policyName, subdomainErrors(policyName));
  if (validationActions.length === 0)
    findings.required('spec.validationActions', 'at least one validation action is required');
  if (validationActions.includes('Deny') && validationActions.includes('Warn'))
    findings.invalid('spec.validationActions', validationActions, 'must not contain both Deny and Warn');
  checkMatch(matchResources, 'spec.matchResources', findings);
  if (paramRef && !paramRef.name === !paramRef.selector)
    findings.invalid('spec.paramRef', paramRef, 'exactly one of name and selector must be specified');
  checkLabelSelector(paramRef?.selector, 'spec.paramRef.selector', findings);
}
