// Server-side apply. Each manager owns the fields that it applies. A field that it stops applying is removed unless
// another manager owns it too, and changing another manager's field is a conflict.
import { TroupeError } from '../../../../schemas/errors.ts';
import { type KubeObject, LAST_APPLIED } from '../../../../schemas/object.ts';
import { descriptionOf } from '../../../../schemas/patch/strategy.ts';
import { sameJson } from '../../../../schemas/same-json.ts';
import { decodeObject } from '../../../../schemas/validate.ts';
import { lastApplied, withLastApplied } from '../merge.ts';
import {
  afterChange,
  changeOf,
  METADATA_PATH,
  ownable,
  ownableFields,
  type Scope,
  type Writer,
} from './changes.ts';
import { entriesOf, type Owner, ownersOf, pathText, withManagedFields } from './managed-fields.ts';
import { BETWEEN, fieldsOf, merged, PRESENT, without } from './parts.ts';
import { DEFAULT_MANAGER, withImpliedManager } from './update.ts';

export interface Applying extends Writer {
  /** Takes over conflicting fields. */
  readonly force: boolean;
}

const LONGEST_MANAGER = 128;
/** The manager of `kubectl apply --server-side`, which takes over from client-side apply without a conflict. */
const KUBECTL = 'kubectl';

/** Errors: `INVALID` if the name is empty or too long. */
export function checkManager(manager: unknown): void {
  if (typeof manager === 'string' && manager !== '' && manager.length <= LONGEST_MANAGER) return;
  const why =
    manager === ''
      ? 'is required for apply patch'
      : `must be a string of at most ${LONGEST_MANAGER} characters`;
  const kind = manager === '' ? 'Required value' : 'Invalid value';
  throw new TroupeError('INVALID', `PatchOptions.meta.k8s.io "" is invalid: fieldManager: ${kind}: ${why}`);
}

/** Errors: `CONFLICT`, which names the managers of the conflicting fields; `BAD_REQUEST`. */
export function applyAsOwner(
  current: KubeObject | undefined,
  document: KubeObject,
  applying: Applying,
): KubeObject {
  const { kind, manager, force, now, subresource } = applying;
  if (document.metadata.managedFields) {
    throw new TroupeError('BAD_REQUEST', 'metadata.managedFields must be nil');
  }
  const about = descriptionOf(kind);
  const isStatus = subresource === 'status';
  const paths = new Set(fieldsOf(ownable(document, applying), about).keys());
  const own: Owner = {
    manager,
    operation: 'Apply',
    apiVersion: kind.apiVersion,
    time: now,
    subresource,
    paths,
  };
  if (!current)
    return withManagedFields(without(document, about, () => false, true) as KubeObject, entriesOf([own]));

  const isMigrating =
    manager === KUBECTL && !subresource && current.metadata.annotations?.[LAST_APPLIED] !== undefined;
  const inherited = isMigrating ? clientSidePaths(current, applying) : new Set<string>();
  const owners = ownersOf(withImpliedManager(current, kind));
  const former = owners.find(
    (owner) => owner.manager === manager && owner.operation === 'Apply' && owner.subresource === subresource,
  );
  // kubectl itself moves the fields of other client-side managers, in a second request.
  const others = owners
    .filter((owner) => owner !== former)
    .map((owner) =>
      owner.manager === DEFAULT_MANAGER ? afterChange(owner, { set: new Map(), gone: inherited }) : owner,
    );

  const held = withPathsAbove([paths, ...others.map((owner) => owner.paths)]).add(METADATA_PATH);
  const released = withPathsAbove([former?.paths ?? inherited]);
  const whole = merged(current, isStatus ? { status: document.status } : document, about);
  const wanted = without(
    whole,
    about,
    (path) => released.has(path) && !held.has(path),
    isStatus,
  ) as KubeObject;

  const change = changeOf(current, wanted, applying);
  const isConflict = (path: string) => (change.set.get(path) ?? PRESENT) !== PRESENT && !inherited.has(path);
  const conflicts = others
    .map((owner) => ({ owner, paths: [...owner.paths].filter(isConflict) }))
    .filter((conflict) => conflict.paths.length > 0);
  if (!force && conflicts.length > 0) throw conflictOf(conflicts);

  const result = withManagedFields(
    wanted,
    entriesOf([...others.map((owner) => afterChange(owner, change)), own]),
  );
  return isMigrating ? withLastApplied(result, kind.redact?.(document) ?? document) : result;
}

/** The fields that still have the value of the last client-side apply, including its defaults. */
function clientSidePaths(current: KubeObject, scope: Scope): Set<string> {
  const { kind } = scope;
  const last = decodeObject(lastApplied(current), { strict: false, kind });
  if (last._tag === 'Left') return new Set();
  // Troupe's last-applied annotation omits the values of a Secret.
  const fieldsIn = (object: KubeObject) => ownableFields(kind.redact?.(object) ?? object, scope);
  const live = fieldsIn(current);
  const same = [...fieldsIn(last.right.object)].filter(([path, value]) => sameJson(live.get(path), value));
  return new Set(same.map(([path]) => path));
}

/** The given paths and all their ancestors. */
function withPathsAbove(sets: readonly ReadonlySet<string>[]): Set<string> {
  const all = new Set<string>();
  for (const path of sets.flatMap((set) => [...set])) {
    for (let end = path.length; end > 0; end = path.lastIndexOf(BETWEEN, end - 1))
      all.add(path.slice(0, end));
  }
  return all;
}

function conflictOf(conflicts: readonly { owner: Owner; paths: readonly string[] }[]): TroupeError {
  const named = conflicts.map(({ owner, paths }) => {
    const through = owner.subresource ? ` with subresource "${owner.subresource}"` : '';
    const using = owner.operation === 'Update' ? ` using ${owner.apiVersion}` : '';
    const by = `${JSON.stringify(owner.manager)}${through}${using}`;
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
