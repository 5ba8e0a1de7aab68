// The grant of a service credential: the kinds that the service hosts, and what else its actors may use.

import {
  type ActorGrant,
  actorGrantProblem,
  declaredActorGrant,
  type KindAccess,
} from '../../schemas/access/actor-grant.ts';
import { ACTOR_ANNOTATIONS, declaredGrant, GRANT_ANNOTATIONS } from '../../schemas/access/nats-grant.ts';
import type { PolicyRule } from '../../schemas/access/rbac.ts';
import { storagePlural } from '../../schemas/custom/custom-kind.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { groupOf } from '../../schemas/kind.ts';
import { findKind } from '../../schemas/kind-table.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { summarize } from '../resources/index.ts';

export interface ServiceGrant extends ActorGrant {
  /** Subjects, which may have wildcards. */
  readonly publish: readonly string[];
  readonly streams: readonly string[];
  /** Undefined: all namespaces, and cluster-scoped objects. */
  readonly namespace?: string;
  /** Set for a pod. It publishes and consumes with its other credential, and hosts relay neither. */
  readonly serviceAccount?: string;
}

/** The flag of `troupe credential create` for each part of a grant, and the action that it allows. */
const PERMISSIONS = {
  kinds: ['--kind', 'host'],
  owns: ['--owns', 'own'],
  watches: ['--watches', 'watch'],
  sends: ['--sends', 'send events to'],
  publish: ['--publish', 'publish to'],
  streams: ['--stream', 'consume the stream'],
} as const;

/** Hosting a kind includes every other access to it, and owning a kind includes watching it. */
const INCLUDED_IN: Readonly<Record<KindAccess, readonly KindAccess[]>> = {
  kinds: ['kinds'],
  owns: ['kinds', 'owns'],
  watches: ['kinds', 'owns', 'watches'],
  sends: ['kinds', 'sends'],
};

/** Undefined if the account names no kind, or an invalid one. */
export function serviceGrantOf({ metadata }: Pick<KubeObject, 'metadata'>): ServiceGrant | undefined {
  const { name: serviceAccount, namespace = 'default', annotations } = metadata;
  const grant = declaredActorGrant(annotations);
  if (!grant || actorGrantProblem(grant)) return undefined;
  const publish = declaredGrant({ metadata })?.publish ?? [];
  return { ...grant, publish, streams: [], namespace, serviceAccount };
}

export const serviceGrantIn = summarize(({ record }) => serviceGrantOf(record.object));

export function allowsKind(grant: ServiceGrant, access: KindAccess, plural: string): boolean {
  return INCLUDED_IN[access].some((list) => grant[list].some((name) => storagePlural(name) === plural));
}

/** Errors: `FORBIDDEN`. */
export function checkKind(grant: ServiceGrant, access: KindAccess, plural: string): void {
  if (!allowsKind(grant, access, plural)) throw missingPermission(grant, access, plural.replaceAll('_', '.'));
}

/** A service that hosts a kind controls its records anyway. Errors: `FORBIDDEN`. */
export function checkMayNameCaller(grant: ServiceGrant | undefined, plural: string, namespace: string): void {
  if (grant && allowsKind(grant, 'kinds', plural) && allowsNamespace(grant, namespace)) return;
  const text = `only an administrator, or a service that may host ${plural.replaceAll('_', '.')}, may name a caller`;
  throw new TroupeError('FORBIDDEN', text);
}

export function allowsNamespace(grant: ServiceGrant, namespace: string): boolean {
  return grant.namespace === undefined || grant.namespace === namespace;
}

/** Errors: `FORBIDDEN`. */
export function checkNamespace(grant: ServiceGrant, plural: string, namespace: string): void {
  if (allowsNamespace(grant, namespace)) return;
  const scope = namespace === '' ? 'at the cluster scope' : `in the namespace "${namespace}"`;
  const text = `this credential is limited to the namespace "${grant.namespace}"`;
  const fix = grant.serviceAccount
    ? 'the actors of a pod must all be in its namespace'
    : remedy('--all-namespaces');
  throw new TroupeError(
    'FORBIDDEN',
    `${text} and may not use ${plural.replaceAll('_', '.')} ${scope}: ${fix}`,
  );
}

/** Errors: `FORBIDDEN`. */
export function checkPublish(grant: ServiceGrant, subject: string): void {
  const tokens = subject.split('.');
  const matches = (pattern: string[]) =>
    (pattern.at(-1) === '>' ? tokens.length >= pattern.length : tokens.length === pattern.length) &&
    pattern.every((token, index) => token === '*' || token === '>' || token === tokens[index]);
  if (!grant.publish.some((pattern) => matches(pattern.split('.'))))
    throw missingPermission(grant, 'publish', subject);
}

export function missingPermission(
  { serviceAccount }: ServiceGrant,
  part: keyof typeof PERMISSIONS,
  name: string,
): TroupeError {
  const [flag, action] = PERMISSIONS[part];
  const annotation = { ...GRANT_ANNOTATIONS, ...ACTOR_ANNOTATIONS }[part];
  const fix = serviceAccount
    ? `add it to the annotation ${annotation} of ServiceAccount "${serviceAccount}"`
    : remedy(`${flag} ${name}`);
  return new TroupeError('FORBIDDEN', `this credential may not ${action} ${name}: ${fix}`);
}

/** The RBAC rules that a credential or a ServiceAccount has with the grant. */
export function rulesOf({ kinds, owns, watches, sends }: ActorGrant): PolicyRule[] {
  const read = ['get', 'list', 'watch'];
  const write = [...read, 'create', 'update', 'patch', 'delete'];
  const rules = (names: readonly string[], verbs: string[], suffixes: readonly string[] = ['']) =>
    names.map((name) => {
      const [resource, ...group] = name.split('.');
      const apiGroups = [group.length > 0 ? group.join('.') : groupOf(findKind(name)!)];
      return { apiGroups, resources: suffixes.map((suffix) => resource + suffix), verbs };
    });
  return [
    ...rules(kinds, write, ['', '/send', '/scale', '/status', '/log']),
    ...rules(owns, write),
    ...rules(watches, read),
    // A first message creates its receiver.
    ...rules(sends, ['create'], ['', '/send']),
  ];
}

function remedy(flag: string): string {
  return `issue one with "troupe credential create" and ${flag}`;
}
