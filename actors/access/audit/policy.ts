// An `audit.k8s.io/v1` Policy, and how it selects the level of a request: the first rule that matches decides.
import type { Attributes } from '../../../schemas/access/attributes.ts';
import type { UserInfo } from '../../../schemas/access/user.ts';

export const AUDIT_VERSION = 'audit.k8s.io/v1';
export const LEVELS = ['None', 'Metadata', 'Request', 'RequestResponse'] as const;
export const STAGES = ['RequestReceived', 'ResponseStarted', 'ResponseComplete', 'Panic'] as const;

export type AuditLevel = (typeof LEVELS)[number];
export type AuditStage = (typeof STAGES)[number];

export interface GroupResources {
  /** Default: the core group. */
  readonly group?: string;
  readonly resources?: readonly string[];
  readonly resourceNames?: readonly string[];
}

/** An absent or empty list matches everything. */
export interface AuditRule {
  readonly level: AuditLevel;
  readonly users?: readonly string[];
  readonly userGroups?: readonly string[];
  readonly verbs?: readonly string[];
  readonly resources?: readonly GroupResources[];
  readonly namespaces?: readonly string[];
  readonly nonResourceURLs?: readonly string[];
  readonly omitStages?: readonly AuditStage[];
  readonly omitManagedFields?: boolean;
}

export interface AuditPolicy {
  readonly apiVersion: typeof AUDIT_VERSION;
  readonly kind: 'Policy';
  readonly metadata?: object;
  readonly rules: readonly AuditRule[];
  readonly omitStages?: readonly AuditStage[];
  readonly omitManagedFields?: boolean;
}

export type AuditSettings = Required<Pick<AuditRule, 'level' | 'omitStages' | 'omitManagedFields'>>;

/** `user` is undefined if authentication failed. */
export function settingsFor(
  policy: AuditPolicy,
  user: UserInfo | undefined,
  request: Attributes,
): AuditSettings {
  const rule = policy.rules.find((one) => matchesUser(one, user) && matchesRequest(one, request));
  return {
    level: rule?.level ?? 'None',
    omitStages: [...(policy.omitStages ?? []), ...(rule?.omitStages ?? [])],
    omitManagedFields: rule?.omitManagedFields ?? policy.omitManagedFields ?? false,
  };
}

function emptyOrSome<T>(list: readonly T[] | undefined, test: (item: T) => boolean): boolean {
  return !list?.length || list.some(test);
}

function matchesUser({ users, userGroups }: AuditRule, user: UserInfo | undefined): boolean {
  return (
    emptyOrSome(users, (name) => name === user?.username) &&
    emptyOrSome(userGroups, (group) => user?.groups.includes(group) === true)
  );
}

function matchesRequest(
  { verbs, resources, namespaces, nonResourceURLs }: AuditRule,
  request: Attributes,
): boolean {
  const { path } = request;
  if (!emptyOrSome(verbs, (verb) => verb === request.verb)) return false;
  if (path !== undefined) {
    const matchesPath = (url: string) =>
      url.endsWith('*') ? path.startsWith(url.slice(0, -1)) : url === path;
    return !resources?.length && !namespaces?.length && emptyOrSome(nonResourceURLs, matchesPath);
  }
  return (
    !nonResourceURLs?.length &&
    emptyOrSome(namespaces, (namespace) => namespace === (request.namespace ?? '')) &&
    emptyOrSome(resources, (one) => matchesResource(one, request))
  );
}

/** As in Kubernetes, `pods/*` matches pods themselves too. */
function matchesResource(
  { group = '', resources, resourceNames }: GroupResources,
  request: Attributes,
): boolean {
  const { resource, subresource } = request;
  const own = subresource ? [`${resource}/${subresource}`, `*/${subresource}`] : [resource];
  const patterns = ['*', `${resource}/*`, ...own];
  return (
    (group === '*' || group === (request.group ?? '')) &&
    emptyOrSome(resources, (pattern) => patterns.includes(pattern)) &&
    emptyOrSome(resourceNames, (name) => name === (request.name ?? ''))
  );
}
