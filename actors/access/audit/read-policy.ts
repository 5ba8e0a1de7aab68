// Validates an audit policy by kube-apiserver's rules. An unknown field is an error here, since a rule without its
// misspelt condition would match too much.
import { TroupeError } from '../../../schemas/errors.ts';
import { causesText, child, Findings } from '../../../schemas/findings.ts';
import { isPlainObject } from '../../../schemas/json.ts';
import { locate, parseDocuments } from '../../../schemas/manifest.ts';
import { subdomainErrors } from '../../../schemas/names.ts';
import {
  closedObject,
  must,
  ofType,
  oneOf,
  optional,
  type Rule,
  required,
} from '../../../schemas/options.ts';
import { decodeText } from '../../../schemas/yaml/encoding.ts';
import {
  AUDIT_VERSION,
  type AuditPolicy,
  type AuditRule,
  type GroupResources,
  LEVELS,
  STAGES,
} from './policy.ts';

const listOf =
  (item: Rule): Rule =>
  (value, path, findings) => {
    if (!Array.isArray(value)) return findings.wrongType(path, value, 'must be a list');
    return value.map((one, index) => item(one, `${path}[${index}]`, findings));
  };

const STRINGS = optional(listOf(ofType('string')));
const OMISSIONS = {
  omitStages: optional(listOf(oneOf(...STAGES))),
  omitManagedFields: optional(ofType('boolean')),
};

const GROUP = must(
  'an API group without a version, "" for the core group, or "*"',
  (group) =>
    typeof group === 'string' && (group === '' || group === '*' || subdomainErrors(group).length === 0),
);
const URL_PATTERN = must(
  '"*", or a path that begins with "/" and has "*" only as its last character',
  (url) => typeof url === 'string' && /^(\*|\/[^*]*\*?)$/.test(url),
);

const GROUP_FIELDS = closedObject<GroupResources>({
  group: optional(GROUP),
  resources: STRINGS,
  resourceNames: STRINGS,
});
const GROUP_RESOURCES: Rule = (value, path, findings) => {
  const group = GROUP_FIELDS(value, path, findings);
  if (group.resourceNames?.length && !group.resources?.length)
    findings.forbidden(child(path, 'resourceNames'), 'using resourceNames requires at least one resource');
  return group;
};

const RULE_FIELDS = closedObject<AuditRule>({
  level: required(oneOf(...LEVELS)),
  users: STRINGS,
  userGroups: STRINGS,
  verbs: STRINGS,
  resources: optional(listOf(GROUP_RESOURCES)),
  namespaces: STRINGS,
  nonResourceURLs: optional(listOf(URL_PATTERN)),
  ...OMISSIONS,
});
const RULE: Rule = (value, path, findings) => {
  const rule = RULE_FIELDS(value, path, findings);
  if (rule.nonResourceURLs?.length && (rule.resources?.length || rule.namespaces?.length))
    findings.forbidden(
      child(path, 'nonResourceURLs'),
      'rules cannot apply to both regular resources and non-resource URLs',
    );
  return rule;
};

const POLICY = closedObject<AuditPolicy>({
  apiVersion: required(oneOf(AUDIT_VERSION)),
  kind: required(oneOf('Policy')),
  metadata: optional(must('an object', isPlainObject)),
  rules: required((value, path, findings) => {
    if (Array.isArray(value) && value.length === 0)
      findings.required(path, 'a policy needs at least one rule');
    return listOf(RULE)(value, path, findings);
  }),
  ...OMISSIONS,
});

/** `path` names the policy in errors. Errors: `BAD_REQUEST`. */
export function checkedPolicy(value: unknown, path: string): AuditPolicy {
  const findings = new Findings();
  const policy = POLICY(value, path, findings);
  if (findings.clean) return policy;
  throw new TroupeError('BAD_REQUEST', causesText(findings.causes), { details: { causes: findings.causes } });
}

/** Reads a YAML or JSON file. Errors: `BAD_REQUEST`, with the file and line; `TOO_LARGE`. */
export function parsePolicy(bytes: Uint8Array, file: string): AuditPolicy {
  // Of a repeated key only the last value would count.
  const onWarning = (warning: string) => {
    throw new TroupeError('BAD_REQUEST', warning);
  };
  const documents = parseDocuments(decodeText(bytes, file), file, { onWarning });
  const [document] = documents;
  if (!document || documents.length > 1)
    throw new TroupeError(
      'BAD_REQUEST',
      `${file}: expected one audit Policy, found ${documents.length} documents`,
    );
  try {
    return checkedPolicy(document.value, '');
  } catch (error) {
    throw locate(error as TroupeError, document);
  }
}
