// What a NATS identity may use, as the annotations of a ServiceAccount or the flags of `troupe credential create`
// declare it. Pure.
import { parseDuration } from '../time.ts';

/** The prefix of the annotations, and the API group of the RBAC rules that let a user set them. */
export const NATS_GROUP = 'nats.troupe.dev';

export interface NatsGrant {
  readonly publish: readonly string[];
  readonly subscribe: readonly string[];
  /** `STREAM` or `STREAM/CONSUMER`. */
  readonly streams: readonly string[];
  readonly buckets: readonly string[];
  readonly readOnlyBuckets: readonly string[];
  /** `NAMESPACE/NAME`. */
  readonly services: readonly string[];
  readonly objectStores: readonly string[];
  readonly readOnlyObjectStores: readonly string[];
  /** `STREAM` or `STREAM/CONSUMER`. */
  readonly advisories: readonly string[];
}

export type GrantPart = keyof NatsGrant;
type Annotations = Readonly<Record<string, string>>;

export const GRANT_ANNOTATIONS: Readonly<Record<GrantPart, string>> = {
  publish: `${NATS_GROUP}/publish`,
  subscribe: `${NATS_GROUP}/subscribe`,
  streams: `${NATS_GROUP}/streams`,
  buckets: `${NATS_GROUP}/buckets`,
  readOnlyBuckets: `${NATS_GROUP}/read-only-buckets`,
  services: `${NATS_GROUP}/services`,
  objectStores: `${NATS_GROUP}/object-stores`,
  readOnlyObjectStores: `${NATS_GROUP}/read-only-object-stores`,
  advisories: `${NATS_GROUP}/advisories`,
};
export const GRANT_PARTS = Object.keys(GRANT_ANNOTATIONS) as GrantPart[];
/** The parts that 0.10.0 does not know. */
const LATER_PARTS: readonly GrantPart[] = ['objectStores', 'readOnlyObjectStores', 'advisories'];

/** See actor-grant.ts. */
export const ACTOR_ANNOTATIONS = {
  kinds: `${NATS_GROUP}/kinds`,
  sends: `${NATS_GROUP}/calls`,
  owns: `${NATS_GROUP}/owns`,
  watches: `${NATS_GROUP}/watches`,
} as const;

export const ISOLATED_ANNOTATION = `${NATS_GROUP}/isolated`;
export const LIFETIME_ANNOTATION = `${NATS_GROUP}/lifetime`;
const DEFAULT_LIFETIME_MS = 3_600_000;
const MIN_LIFETIME_MS = 10_000;
const MAX_LIFETIME_MS = 86_400_000;

const TOKEN = String.raw`[^\s.*>\p{C}]+`;
const SUBJECT = new RegExp(String.raw`^${TOKEN}(\.(${TOKEN}|\*))*(\.>)?$`, 'u');
/** `$SRV` is how NATS micro services are discovered. */
const RESERVED_SUBJECT = /^(\$(?!SRV\.)|_INBOX|_R_|_GR_|troupe(\.|$))/;
const NAME = String.raw`[^\s.*>/\\\p{C}]{1,255}`;
const STREAM = new RegExp(`^${NAME}(/${NAME})?$`, 'u');
const LABEL = '[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?';
const SERVICE = new RegExp(`^${LABEL}/${LABEL}$`);

/** Builds a grant from each part's values. A Service without a namespace is in `namespace`. */
export function grantFrom(valuesOf: (part: GrantPart) => readonly string[], namespace: string): NatsGrant {
  const values = (part: GrantPart) =>
    valuesOf(part)
      .map((value) => value.trim())
      .filter(Boolean)
      .map((value) => (part === 'services' && !value.includes('/') ? `${namespace}/${value}` : value));
  const entries = GRANT_PARTS.map((part) => [part, [...new Set(values(part))].sort()]);
  return Object.fromEntries(entries) as Record<GrantPart, string[]>;
}

export function isEmptyGrant(grant: NatsGrant): boolean {
  return GRANT_PARTS.every((part) => grant[part].length === 0);
}

/** The grant as a hash covers it. A grant that 0.10.0 can declare keeps its hash, so an upgrade revokes nothing. */
export function hashedParts(grant: NatsGrant | undefined): Partial<NatsGrant> {
  const parts = GRANT_PARTS.filter((part) => !LATER_PARTS.includes(part) || grant?.[part].length);
  return grant ? Object.fromEntries(parts.map((part) => [part, grant[part]])) : {};
}

/** The grant of a ServiceAccount, or undefined if it declares nothing. It is not validated. */
export function declaredGrant(
  account: { metadata: { namespace?: string; annotations?: Annotations } } | undefined,
): NatsGrant | undefined {
  const { annotations, namespace = 'default' } = account?.metadata ?? {};
  if (!annotations) return undefined;
  const grant = grantFrom((part) => annotations[GRANT_ANNOTATIONS[part]]?.split(/[,\n]/) ?? [], namespace);
  return isEmptyGrant(grant) ? undefined : grant;
}

export function declaredLifetimeMs(annotations: Annotations = {}): number {
  return parseDuration(annotations[LIFETIME_ANNOTATION] ?? '') ?? DEFAULT_LIFETIME_MS;
}

/** Whether the account's new pods connect to NATS without their node's proxy, which checks reply subjects. */
export function isExempt(annotations: Annotations = {}): boolean {
  return annotations[ISOLATED_ANNOTATION] === 'false';
}

export interface GrantProblem {
  readonly part: GrantPart;
  readonly value: string;
  readonly rule: string;
}

export function grantProblems(grant: NatsGrant): GrantProblem[] {
  return GRANT_PARTS.flatMap((part) =>
    grant[part].flatMap((value) => {
      const rule = brokenRule(part, value);
      return rule ? [{ part, value, rule }] : [];
    }),
  );
}

function brokenRule(part: GrantPart, value: string): string | undefined {
  switch (part) {
    case 'publish':
    case 'subscribe':
      // With a literal first token, no wildcard can match the subjects of NATS, of Troupe or of replies.
      if (SUBJECT.test(value) && !RESERVED_SUBJECT.test(value)) return undefined;
      return 'must be a subject that starts with neither a wildcard, "$", "_INBOX" nor "troupe."';
    case 'streams':
    case 'advisories':
      if (STREAM.test(value) && !value.startsWith('KV_troupe_')) return undefined;
      return "must be STREAM or STREAM/CONSUMER, without wildcards, and not one of Troupe's buckets";
    case 'buckets':
    case 'readOnlyBuckets':
    case 'objectStores':
    case 'readOnlyObjectStores':
      if (/^[-\w]{1,252}$/.test(value) && !value.startsWith('troupe_')) return undefined;
      return "must consist of letters, digits, '-' and '_', and not be one of Troupe's buckets";
    case 'services':
      return SERVICE.test(value) ? undefined : 'must be the NAME or NAMESPACE/NAME of a Service';
  }
}

export function invalidAnnotation(key: string, value: string, rule: string): string {
  return `metadata.annotations[${key}]: Invalid value: ${JSON.stringify(value)}: ${rule}`;
}

/** The invalid annotations of a ServiceAccount, as Kubernetes words them. */
export function annotationProblems(metadata: { namespace?: string; annotations?: Annotations }): string[] {
  const grant = declaredGrant({ metadata });
  const problems = (grant ? grantProblems(grant) : []).map(({ part, value, rule }) =>
    invalidAnnotation(GRANT_ANNOTATIONS[part], value, rule),
  );
  const known = [
    ...Object.values(GRANT_ANNOTATIONS),
    ...Object.values(ACTOR_ANNOTATIONS),
    LIFETIME_ANNOTATION,
    ISOLATED_ANNOTATION,
  ];
  for (const [key, value] of Object.entries(metadata.annotations ?? {})) {
    if (key.startsWith(`${NATS_GROUP}/`) && !known.includes(key))
      problems.push(invalidAnnotation(key, value, `unknown annotation: use ${known.join(', ')}`));
    if (key === ISOLATED_ANNOTATION && value !== 'true' && value !== 'false')
      problems.push(invalidAnnotation(key, value, 'must be "true" or "false"'));
    if (key !== LIFETIME_ANNOTATION) continue;
    const ms = parseDuration(value) ?? 0;
    if (ms < MIN_LIFETIME_MS || ms > MAX_LIFETIME_MS)
      problems.push(invalidAnnotation(key, value, 'must be a duration from 10s to 24h'));
  }
  return problems;
}

/** True if `outer` matches every subject that `inner` matches. */
export function coversSubject(outer: string, inner: string): boolean {
  const [wide, narrow] = [outer.split('.'), inner.split('.')];
  for (const [at, token] of wide.entries()) {
    if (at >= narrow.length) return false;
    if (token === '>') return at === wide.length - 1;
    if (token === '*' ? narrow[at] === '>' : token !== narrow[at]) return false;
  }
  return wide.length === narrow.length;
}
