// Validates the NATS annotations of a ServiceAccount, and lets a user add only what an RBAC rule gives that user.
import type { ActorId } from '../../../messaging/identity.ts';
import {
  ACTOR_ANNOTATIONS,
  coversSubject,
  declaredGrant,
  GRANT_PARTS,
  type GrantPart,
  ISOLATED_ANNOTATION,
  invalidAnnotation,
  isExempt,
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
import { grantFor, waitForCurrentView } from '../authorizer.ts';
import { heldRules, missingLines, withMissingRules } from '../escalation.ts';
import { ruleAllows, uncoveredPermissions } from '../rules.ts';
import { rulesOf, type ServiceGrant, serviceGrantIn, serviceGrantOf } from '../service-grant.ts';
import { identityProblem } from './pod-identity.ts';

/** The resource and verb of the rule that gives each part of a grant. */
const RULES: Readonly<Record<GrantPart, readonly [resource: string, verb: string]>> = {
  publish: ['subjects', 'publish'],
  subscribe: ['subjects', 'subscribe'],
  streams: ['streams', 'consume'],
  buckets: ['buckets', 'write'],
  readOnlyBuckets: ['buckets', 'read'],
  services: ['services', 'request'],
  objectStores: ['objectstores', 'write'],
  readOnlyObjectStores: ['objectstores', 'read'],
  advisories: ['streams', 'consume'],
};

export const natsGrantAdmission: AdmissionPlugin<ServiceAccount> = {
  name: 'NatsGrant',
  kinds: ['serviceaccounts'],
  validate({ id, object, oldObject, user }, host) {
    const { annotations } = object.metadata;
    if (!annotations || sameJson(annotations, oldObject?.metadata.annotations)) return undefined;
    const account = { metadata: { namespace: id.namespace, name: id.name, annotations } };
    const invalid = (problem: string) =>
      new TroupeError('INVALID', `ServiceAccount "${id.name}" is invalid: ${problem}`);
    const problem = identityProblem(account, host.cluster);
    if (problem) throw invalid(problem);
    const [grant, service] = [declaredGrant(account), serviceGrantOf(account)];
    const limited = user && !isAdministrator(user) && user;
    const exempts = isExempt(annotations) && !isExempt(oldObject?.metadata.annotations);
    if (!service && !((grant || exempts) && limited)) return undefined;
    const serviceBefore = oldObject && serviceGrantOf(oldObject);
    const grantBefore = declaredGrant(oldObject);
    return waitForCurrentView(host).then(() => {
      const { view } = host;
      if (limited && exempts) refuseExemption(view, id, limited);
      if (limited)
        refuseIfMissing(id, limited, [
          ...(grant ? missingNatsRules(view, limited, id.namespace, grant, grantBefore) : []),
          ...(service ? missingKindRules(view, limited, service, serviceBefore) : []),
        ]);
      const conflict = service && hostedElsewhere(view, service, serviceBefore);
      if (conflict) throw invalid(conflict);
    });
  },
};

/** An exempt pod can damage the streams of every namespace, so no rule short of `cluster-admin` is enough. */
function refuseExemption(view: View, id: ActorId, user: UserInfo): void {
  if (grantFor(view, user, { verb: '*', group: '*', resource: '*' })) return;
  const reason = `only a cluster administrator may set ${ISOLATED_ANNOTATION} to "false"`;
  const text = `serviceaccounts "${id.name}" is forbidden: ${reason}, which lets pods affect all streams`;
  throw new TroupeError('FORBIDDEN', text, { details: { name: id.name, kind: id.plural } });
}

function refuseIfMissing(id: ActorId, user: UserInfo, missing: readonly string[]): void {
  if (missing.length === 0) return;
  const reason = `user ${JSON.stringify(user.username)} is attempting to grant NATS permissions not currently held`;
  const text = `serviceaccounts "${id.name}" is forbidden: ${reason}`;
  const details = { name: id.name, kind: id.plural };
  throw withMissingRules(new TroupeError('FORBIDDEN', text, { details }), missing);
}

function addedKinds({ kinds }: ServiceGrant, before: ServiceGrant | undefined): string[] {
  return kinds.filter((name) => !before?.kinds.includes(name));
}

/** A host defines its kind for all namespaces and receives their requests, so that takes a cluster-wide rule. */
function missingKindRules(view: View, user: UserInfo, grant: ServiceGrant, before?: ServiceGrant): string[] {
  const hosting = addedKinds(grant, before).map((name) => ({
    verb: 'host',
    group: NATS_GROUP,
    resource: 'kinds',
    name,
  }));
  const held = [...heldRules(view, user, grant.namespace!), ...(before ? rulesOf(before) : [])];
  return [
    ...missingLines(hosting.filter((one) => !grantFor(view, user, one))).map(
      (line) => `${line} at the cluster scope`,
    ),
    ...missingLines(uncoveredPermissions(held, rulesOf(grant))),
  ];
}

/** Replicas share the shards of a kind, and would refuse the actors of each other's namespaces. */
function hostedElsewhere(view: View, grant: ServiceGrant, before?: ServiceGrant): string | undefined {
  const added = addedKinds(grant, before);
  for (const entry of added.length > 0 ? view.all('serviceaccounts') : []) {
    const other = serviceGrantIn(entry);
    const shared = other?.namespace !== grant.namespace && other?.kinds.find((name) => added.includes(name));
    if (!shared) continue;
    const reason = `ServiceAccount "${other!.namespace}/${other!.serviceAccount}" hosts it in another namespace`;
    return invalidAnnotation(
      ACTOR_ANNOTATIONS.kinds,
      shared,
      `${reason}: give one of the kinds another group`,
    );
  }
  return undefined;
}

/** Describes the rules that the user lacks for what `grant` adds to `before`. */
export function missingNatsRules(
  view: View,
  user: UserInfo,
  namespace: string,
  grant: NatsGrant,
  before?: NatsGrant,
): string[] {
  const held = heldRules(view, user, namespace);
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
  const verbs = verb === 'read' ? [verb, 'write'] : [verb];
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
