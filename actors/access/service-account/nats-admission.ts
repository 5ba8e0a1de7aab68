// Validates the NATS annotations of a ServiceAccount, and lets a user add only what an RBAC rule gives that user.
import { grantSizeProblem } from '../../../messaging/application-account.ts';
import {
  annotationProblems,
  coversSubject,
  declaredGrant,
  GRANT_PARTS,
  type GrantPart,
  NATS_GROUP,
  type NatsGrant,
} from '../../../schemas/access/nats-grant.ts';
import type { PolicyRule } from '../../../schemas/access/rbac.ts';
import { isAdministrator, type UserInfo } from '../../../schemas/access/user.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import type { ServiceAccount } from '../../../schemas/service-account.ts';
import type { AdmissionPlugin } from '../../resources/index.ts';
import type { View } from '../../runtime/index.ts';
import { grantsOf, waitForCurrentView } from '../authorizer.ts';
import { ruleAllows } from '../rules.ts';

/** The resource and verb of the rule that gives each part of a grant. */
const RULES: Readonly<Record<GrantPart, readonly [resource: string, verb: string]>> = {
  publish: ['subjects', 'publish'],
  subscribe: ['subjects', 'subscribe'],
  streams: ['streams', 'consume'],
  buckets: ['buckets', 'write'],
  readOnlyBuckets: ['buckets', 'read'],
  services: ['services', 'request'],
};

export const natsGrantAdmission: AdmissionPlugin<ServiceAccount> = {
  name: 'NatsGrant',
  kinds: ['serviceaccounts'],
  validate({ id, object, oldObject, user }, host) {
    const { annotations } = object.metadata;
    if (!annotations || sameJson(annotations, oldObject?.metadata.annotations)) return undefined;
    const metadata = { namespace: id.namespace, annotations };
    const grant = declaredGrant({ metadata });
    const [problem = grant && grantSizeProblem(grant, host.cluster)] = annotationProblems(metadata);
    if (problem) throw new TroupeError('INVALID', `ServiceAccount "${id.name}" is invalid: ${problem}`);
    if (!grant || !user || isAdministrator(user)) return undefined;
    const before = declaredGrant(oldObject);
    return waitForCurrentView(host).then(() => {
      const missing = missingNatsRules(host.view, user, id.namespace, grant, before);
      if (missing.length === 0) return;
      const reason = `user ${JSON.stringify(user.username)} is attempting to grant NATS permissions not currently held`;
      const text = `serviceaccounts "${id.name}" is forbidden: ${reason}:\n${missing.join('\n')}`;
      throw new TroupeError('FORBIDDEN', text, { details: { name: id.name, kind: id.plural } });
    });
  },
};

/** Describes the rules that the user lacks for what `grant` adds to `before`. */
export function missingNatsRules(
  view: View,
  user: UserInfo,
  namespace: string,
  grant: NatsGrant,
  before?: NatsGrant,
): string[] {
  const held = [...grantsOf(view, user, namespace)].flatMap(({ rules = [] }) => rules);
  return GRANT_PARTS.flatMap((part) =>
    grant[part]
      .filter((value) => !before?.[part].some((kept) => covers(part, kept, value)))
      .filter((value) => !held.some((rule) => gives(rule, part, value)))
      .map((value) => describeRule(part, value)),
  );
}

function gives(rule: PolicyRule, part: GrantPart, value: string): boolean {
  const [resource, verb] = RULES[part];
  const name = rule.resourceNames?.find((one) => covers(part, one, value)) ?? value;
  const verbs = part === 'readOnlyBuckets' ? [verb, 'write'] : [verb];
  return verbs.some((one) => ruleAllows(rule, { group: NATS_GROUP, resource, verb: one, name }));
}

function covers(part: GrantPart, outer: string, inner: string): boolean {
  if (part === 'publish' || part === 'subscribe') return coversSubject(outer, inner);
  // A stream includes its consumers, and a namespace its Services.
  return outer === inner || inner.startsWith(`${outer}/`);
}

function describeRule(part: GrantPart, value: string): string {
  const [resource, verb] = RULES[part];
  const names = `ResourceNames:[${JSON.stringify(value)}]`;
  return `{APIGroups:["${NATS_GROUP}"], Resources:["${resource}"], ${names}, Verbs:["${verb}"]}`;
}
