// The `authorizer` variable of admission expressions, which checks what a user may do.
import type { CelFunc } from '@bufbuild/cel';
import type { Attributes } from '../../access/attributes.ts';
import { serviceAccountUser, type UserInfo } from '../../access/user.ts';
import { labelErrors, subdomainErrors } from '../../names.ts';
import { charge } from '../budget.ts';
import type { Lookup } from '../costly.ts';
import { libraries } from '../libraries.ts';
import { Opaque } from './opaque.ts';

/** A check reads all the bindings of a user. */
const CHECK_COST = 350_000;

export interface Decision {
  readonly allowed: boolean;
  readonly reason: string;
}

export interface Check {
  readonly user: UserInfo;
  /** For the `authorizer` variable, the target of the request. */
  readonly target: Omit<Attributes, 'verb'>;
  readonly decide: (user: UserInfo, attributes: Attributes) => Decision;
}

/** The part of a check that can be copied to another thread. Its decisions are then lookups. */
export type CheckData = Omit<Check, 'decide'>;

type Question = Parameters<Check['decide']>;

export function lookupFor({ decide }: Check): Lookup {
  return (question: Question) => decide(...question);
}

export function checkFrom(data: CheckData, lookup: Lookup): Check {
  return { ...data, decide: (...question) => lookup(question as never) as Decision };
}

const checkType = (name: string) =>
  new Opaque<Check>(`kubernetes.authorization.${name}`, ({ user, target }) =>
    JSON.stringify([user.username, target]),
  );

export const authorizer = checkType('Authorizer');
const pathCheck = checkType('PathCheck');
const groupCheck = checkType('GroupCheck');
const resourceCheck = checkType('ResourceCheck');
const decision = new Opaque<Decision>('kubernetes.authorization.Decision', (one) => JSON.stringify(one));

function check({ user, target, decide }: Check, verb: string): unknown {
  charge(CHECK_COST);
  return decision.of(decide(user, { ...target, verb }));
}

function nonEmpty(field: string, value: string): string {
  if (value.trim() === '') throw new Error(`${field} must not be empty`);
  return value;
}

export function authorizerFunctions(): CelFunc[] {
  const { STRING } = libraries().cel.CelScalar;
  const narrowed = (from: Check, more: Check['target']) =>
    resourceCheck.of({ ...from, target: { ...from.target, ...more } });
  return [
    authorizer.method('@requestResource', [], (from) => resourceCheck.of(from)),
    authorizer.method('path', [STRING], (from, path: string) =>
      pathCheck.of({ ...from, target: { path: nonEmpty('path', path) } }),
    ),
    authorizer.method('group', [STRING], (from, group: string) =>
      groupCheck.of({ ...from, target: { group } }),
    ),
    authorizer.method('serviceAccount', [STRING, STRING], (from, namespace: string, name: string) => {
      if (labelErrors(namespace).length > 0) throw new Error('Invalid service account namespace');
      if (subdomainErrors(name).length > 0) throw new Error('Invalid service account name');
      return authorizer.of({ ...from, user: serviceAccountUser(namespace, name) });
    }),
    groupCheck.method('resource', [STRING], (from, resource: string) =>
      narrowed(from, { resource: nonEmpty('resource', resource) }),
    ),
    ...['subresource', 'namespace', 'name'].map((field) =>
      resourceCheck.method(field, [STRING], (from, value: string) =>
        narrowed(from, { [field]: value || undefined }),
      ),
    ),
    // RBAC does not read selectors.
    ...['fieldSelector', 'labelSelector'].map((name) =>
      resourceCheck.method(name, [STRING], (from) => resourceCheck.of(from)),
    ),
    pathCheck.method('check', [STRING], check),
    resourceCheck.method('check', [STRING], check),
    decision.method('allowed', [], ({ allowed }) => allowed),
    decision.method('reason', [], ({ reason }) => reason),
    // A decision is made from the host's view, which cannot fail.
    decision.method('errored', [], () => false),
    decision.method('error', [], () => ''),
  ];
}
