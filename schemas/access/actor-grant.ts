// The kinds that the pods of a ServiceAccount may host and use, as its annotations declare them. Pure.
import { groupOf } from '../kind.ts';
import { builtInKinds, findKind } from '../kind-table.ts';
import { ACTOR_ANNOTATIONS, invalidAnnotation } from './nats-grant.ts';

export type KindAccess = keyof typeof ACTOR_ANNOTATIONS;
/** A kind is the plural of a built-in kind, such as `pods`, or the name of a CustomResourceDefinition. */
export type ActorGrant = Readonly<Record<KindAccess, readonly string[]>>;
type Annotations = Readonly<Record<string, string>>;

const ACCESSES = Object.keys(ACTOR_ANNOTATIONS) as KindAccess[];
const DEFINITION_NAME = /^[a-z]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?){2,}$/;
const MAX_NAME_LENGTH = 253;
const MAX_KINDS = 100;

const allowsBuiltIn = (access: KindAccess) => access === 'owns' || access === 'watches';

/** The name under which a grant lists the kind. */
export function grantedName(access: KindAccess, name: string): string {
  return (allowsBuiltIn(access) && findKind(name)?.plural) || name;
}

/** RBAC rules name a resource and its group, so a name in a built-in group would grant the built-in kind. */
export function brokenKindRule(access: KindAccess, name: string): string | undefined {
  if (allowsBuiltIn(access) && findKind(name)) return undefined;
  const isBuiltIn = builtInKinds().some((kind) => name.slice(name.indexOf('.') + 1) === groupOf(kind));
  if (name.length <= MAX_NAME_LENGTH && DEFINITION_NAME.test(name) && !isBuiltIn) return undefined;
  const builtIn = allowsBuiltIn(access) ? 'a built-in kind, or ' : '';
  return `must be ${builtIn}the plural and group of a custom kind, such as orders.example.dev`;
}

/** Undefined if the annotations name no kind. It is not validated. */
export function declaredActorGrant(annotations: Annotations | undefined): ActorGrant | undefined {
  if (!annotations) return undefined;
  const entries = ACCESSES.map((access) => {
    const given = (annotations[ACTOR_ANNOTATIONS[access]] ?? '').split(/[,\n]/).map((name) => name.trim());
    const names = given.filter(Boolean).map((name) => grantedName(access, name));
    return [access, [...new Set(names)].sort()] as const;
  });
  if (entries.every(([, names]) => names.length === 0)) return undefined;
  return Object.fromEntries(entries) as Record<KindAccess, string[]>;
}

/** Describes the first invalid annotation. */
export function actorGrantProblem(grant: ActorGrant): string | undefined {
  for (const access of ACCESSES) {
    for (const [at, name] of grant[access].entries()) {
      const rule = at < MAX_KINDS ? brokenKindRule(access, name) : `must have at most ${MAX_KINDS} kinds`;
      if (rule) return invalidAnnotation(ACTOR_ANNOTATIONS[access], name, rule);
    }
  }
  const [unused] = grant.kinds.length === 0 ? grant.owns : [];
  return unused && invalidAnnotation(ACTOR_ANNOTATIONS.owns, unused, `requires ${ACTOR_ANNOTATIONS.kinds}`);
}
