// Server-side apply: several say what they want of one object, each of its own fields. What one no longer says is
// removed, unless somebody else wants it too; who would change what another has set is told of the conflict. Who owns
// what stands in `metadata.managedFields`. It is kept from the first such apply on, as Kubernetes' own server can do:
// until then objects carry nothing for it. Pure.
import { TroupeError } from '../../../../schemas/errors.ts';
import type { Kind } from '../../../../schemas/kinds.ts';
import { type Description, describe } from '../../../../schemas/meta.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import { sameJson } from '../../../../schemas/same-json.ts';
import { validate } from '../../../../schemas/validate.ts';
import { LAST_APPLIED, lastApplied, withLastApplied } from '../merge.ts';
import { type Owner, ownersOf, pathText, withOwners } from './managed-fields.ts';
import { BETWEEN, type Fields, fieldsOf, merged, without } from './parts.ts';

export interface Applying {
  readonly kind: Kind;
  readonly manager: string;
  /** Takes over what others have set. */
  readonly force: boolean;
  /** RFC 3339. */
  readonly now: string;
}

/** Who changes an object and does not say who he is. */
export const UNKNOWN_MANAGER = 'unknown';
const LONGEST_MANAGER = 128;
/** Owns what was there before anybody was noted. */
const BEFORE = 'before-first-apply';
/** kubectl's name for itself with `apply --server-side`. What it had applied before, from its side, is its own. */
const KUBECTL = 'kubectl';

/** Fields that are nobody's: they name the object, or the cluster writes them. */
const NOBODYS = new Set([
  ...['apiVersion', 'kind', 'status', 'metadata'].map((name) => `f:${name}`),
  ...[
    ...['name', 'namespace', 'uid', 'resourceVersion', 'generation', 'creationTimestamp', 'selfLink'],
    ...['managedFields', 'deletionTimestamp', 'deletionGracePeriodSeconds'],
  ].map((name) => `f:metadata${BETWEEN}f:${name}`),
]);
const ANNOTATION = ['f:metadata', 'f:annotations', `f:${LAST_APPLIED}`].join(BETWEEN);

const descriptions = new WeakMap<Kind, Description>();

/** Errors: `INVALID` for no name, or one that is too long. */
export function checkManager(manager: unknown): void {
  if (typeof manager === 'string' && manager !== '' && manager.length <= LONGEST_MANAGER) return;
  const why =
    manager === ''
      ? 'is required for apply patch'
      : `must be a string of at most ${LONGEST_MANAGER} characters`;
  const kind = manager === '' ? 'Required value' : 'Invalid value';
  throw new TroupeError('INVALID', `PatchOptions.meta.k8s.io "" is invalid: fieldManager: ${kind}: ${why}`);
}

/** Errors: `CONFLICT`, naming who has set the fields; `BAD_REQUEST`. */
export function applyAsOwner(
  current: KubeObject | undefined,
  document: KubeObject,
  { kind, manager, force, now }: Applying,
): KubeObject {
  if (document.metadata.managedFields !== undefined) {
    throw new TroupeError('BAD_REQUEST', 'metadata.managedFields must be nil');
  }
  const about = descriptionOf(kind);
  const isOwn = (owner: Owner) => owner.manager === manager && owner.operation === 'Apply';
  const owners = current ? startedOwners(current, kind, manager, now) : [];
  const others = owners.filter((owner) => !isOwn(owner));
  const former = owners.find(isOwn);
  const paths = new Set(ownable(fieldsOf(document, about)).keys());

  const held = withPathsAbove([paths, ...others.map((owner) => owner.paths)]);
  // What held nothing but its fields goes with them, and with what was filled in there.
  const lost = withPathsAbove(former ? [former.paths] : []);
  const isGone = (path: string) => lost.has(path) && !held.has(path) && !NOBODYS.has(path);
  const wanted = without(merged(current ?? {}, document, about), about, isGone) as KubeObject;

  const change = changeOf(current, wanted, about);
  const conflicts = others
    .map((owner) => ({ owner, paths: [...owner.paths].filter((path) => change.set.has(path)) }))
    .filter((conflict) => conflict.paths.length > 0);
  if (!force && conflicts.length > 0) throw conflictOf(conflicts);

  const isSame = former !== undefined && sameJson([...former.paths].sort(), [...paths].sort());
  const own: Owner = {
    manager,
    operation: 'Apply',
    apiVersion: kind.apiVersion,
    time: isSame && change.isNone ? former.time : now,
    paths,
  };
  const next = [...others.map((owner) => lessOf(owner, change)), own];
  const result = withOwners(wanted, next);
  const isNoted = manager === KUBECTL && current?.metadata.annotations?.[LAST_APPLIED] !== undefined;
  return isNoted ? withLastApplied(result, kind.redact?.(document) ?? document) : result;
}

/** Notes who has changed what in another way. Nothing is noted on objects that nobody has applied so. */
export function noteUpdate(
  before: KubeObject,
  after: KubeObject,
  { kind, manager, now }: Omit<Applying, 'force'>,
): KubeObject {
  const { managedFields } = after.metadata.managedFields ? after.metadata : before.metadata;
  if (!managedFields) return after;
  const change = changeOf(before, after, descriptionOf(kind));
  const noted = { ...after, metadata: { ...after.metadata, managedFields } };
  if (change.isNone) return withOwners(noted, ownersOf(noted));
  const isOwn = (owner: Owner) =>
    owner.manager === manager && owner.operation === 'Update' && !owner.subresource;
  const owners = ownersOf(noted);
  const former = owners.find(isOwn)?.paths ?? [];
  const paths = new Set([...[...former].filter((path) => !change.gone.has(path)), ...change.set]);
  const own: Owner = { manager, operation: 'Update', apiVersion: kind.apiVersion, time: now, paths };
  return withOwners(noted, [
    ...owners.filter((owner) => !isOwn(owner)).map((owner) => lessOf(owner, change)),
    own,
  ]);
}

interface Change {
  /** Paths that are new or have another value. */
  readonly set: ReadonlySet<string>;
  readonly gone: ReadonlySet<string>;
  readonly isNone: boolean;
}

function changeOf(before: KubeObject | undefined, after: KubeObject, about: Description): Change {
  const old = before ? ownable(fieldsOf(before, about)) : new Map<string, unknown>();
  const fresh = ownable(fieldsOf(after, about));
  const set = new Set(
    [...fresh]
      .filter(([path, value]) => !old.has(path) || !sameJson(old.get(path), value))
      .map(([path]) => path),
  );
  const gone = new Set([...old.keys()].filter((path) => !fresh.has(path)));
  return { set, gone, isNone: set.size + gone.size === 0 };
}

function lessOf(owner: Owner, { set, gone }: Change): Owner {
  return { ...owner, paths: new Set([...owner.paths].filter((path) => !set.has(path) && !gone.has(path))) };
}

/** At the first apply: what kubectl had applied from its side is kubectl's, and the rest is of the time before. */
function startedOwners(current: KubeObject, kind: Kind, manager: string, time: string): Owner[] {
  const owners = ownersOf(current);
  if (owners.length > 0) return owners;
  const about = descriptionOf(kind);
  const all = ownable(fieldsOf(current, about));
  const document = manager === KUBECTL ? lastApplied(current) : undefined;
  const whole = document && validate(document, { strict: false, kind });
  const noted = whole?._tag === 'Right' ? fieldsOf(whole.right.object, about) : new Map<string, unknown>();
  // Of a Secret the names alone were noted.
  const seen = kind.redact ? fieldsOf(kind.redact(current), about) : all;
  const isNoted = ([path]: [string, unknown]) => noted.has(path) && sameJson(noted.get(path), seen.get(path));
  const entry = { apiVersion: kind.apiVersion, time };
  const pathsOf = (fields: [string, unknown][]) => new Set(fields.map(([path]) => path));
  const rest = [...all].filter((field) => !isNoted(field) && field[0] !== ANNOTATION);
  return [
    { ...entry, manager, operation: 'Apply' as const, paths: pathsOf([...all].filter(isNoted)) },
    { ...entry, manager: BEFORE, operation: 'Update' as const, paths: pathsOf(rest) },
  ].filter(({ paths }) => paths.size > 0);
}

function ownable(fields: Fields): Fields {
  const isNobodys = (path: string) => NOBODYS.has(path) || path.startsWith(`f:status${BETWEEN}`);
  return new Map([...fields].filter(([path]) => !isNobodys(path)));
}

/** All these paths, and every path that leads to one of them. */
function withPathsAbove(sets: readonly ReadonlySet<string>[]): Set<string> {
  const all = new Set<string>();
  for (const path of sets.flatMap((set) => [...set])) {
    for (let end = path.length; end > 0; end = path.lastIndexOf(BETWEEN, end - 1))
      all.add(path.slice(0, end));
  }
  return all;
}

function descriptionOf(kind: Kind): Description {
  const known = descriptions.get(kind) ?? describe(kind.codec);
  descriptions.set(kind, known);
  return known;
}

function conflictOf(conflicts: readonly { owner: Owner; paths: readonly string[] }[]): TroupeError {
  const named = conflicts.map(({ owner, paths }) => {
    const by = `${JSON.stringify(owner.manager)}${owner.operation === 'Update' ? ` using ${owner.apiVersion}` : ''}`;
    return { by, fields: paths.map(pathText).sort() };
  });
  named.sort((left, right) => (left.by < right.by ? -1 : 1));
  const causes = named.flatMap(({ by, fields }) =>
    fields.map((field) => ({ reason: 'FieldManagerConflict', message: `conflict with ${by}`, field })),
  );
  const [first] = causes;
  const text =
    causes.length === 1
      ? `1 conflict: ${first!.message}: ${first!.field}`
      : `${causes.length} conflicts: ${named
          .flatMap(({ by, fields }) => [`conflicts with ${by}:`, ...fields.map((field) => `- ${field}`)])
          .join('\n')}`;
  return new TroupeError('CONFLICT', `Apply failed with ${text}`, { details: { causes } });
}
