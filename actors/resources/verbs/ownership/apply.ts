// Server-side apply. Each manager owns the fields that it applies. A field that it stops applying is removed unless
// another manager owns it too, and changing another manager's field is a conflict.

import { TroupeError } from '../../../../schemas/errors.ts';
import { sameJson } from '../../../../schemas/json.ts';
import { type KubeObject, LAST_APPLIED } from '../../../../schemas/object.ts';
import { descriptionOf } from '../../../../schemas/patch/strategy.ts';
import { decodeObject } from '../../../../schemas/validate.ts';
import { lastApplied, withLastApplied } from '../merge.ts';
import { statusPartOf } from '../status-writes.ts';
import {
  afterChange,
  diffFields,
  type FieldScope,
  type FieldWriter,
  METADATA_PATH,
  ownableFields,
  ownablePart,
} from './changes.ts';
import {
  type FieldOwner,
  formatFieldPath,
  parseManagedFields,
  toManagedFields,
  withManagedFields,
} from './managed-fields.ts';
import { flattenFields, mergeApplied, PATH_SEPARATOR, PRESENT, removeReleased } from './parts.ts';
import { DEFAULT_MANAGER, withImpliedManager } from './update.ts';

export interface ApplyOptions extends FieldWriter {
  /** Takes over conflicting fields. */
  readonly force: boolean;
}

const MAX_MANAGER_LENGTH = 128;
/** The manager of `kubectl apply --server-side`, which takes over from client-side apply without a conflict. */
const KUBECTL = 'kubectl';

/** Errors: `INVALID` if the name is empty or too long. */
export function checkManager(manager: unknown): void {
  if (typeof manager === 'string' && manager !== '' && manager.length <= MAX_MANAGER_LENGTH) return;
  const why =
    manager === ''
      ? 'is required for apply patch'
      : `must be a string of at most ${MAX_MANAGER_LENGTH} characters`;
  const kind = manager === '' ? 'Required value' : 'Invalid value';
  throw new TroupeError('INVALID', `PatchOptions.meta.k8s.io "" is invalid: fieldManager: ${kind}: ${why}`);
}

/** Errors: `CONFLICT`, which names the managers of the conflicting fields; `BAD_REQUEST`. */
export function serverSideApply(
  current: KubeObject | undefined,
  document: KubeObject,
  options: ApplyOptions,
): KubeObject {
  const { kind, manager, force, now, subresource } = options;
  if (document.metadata.managedFields) {
    throw new TroupeError('BAD_REQUEST', 'metadata.managedFields must be nil');
  }
  const description = descriptionOf(kind);
  const isStatus = subresource === 'status';
  const paths = new Set(flattenFields(ownablePart(document, options), description).keys());
  const own: FieldOwner = {
    manager,
    operation: 'Apply',
    apiVersion: kind.apiVersion,
    time: now,
    subresource,
    paths,
  };
  if (!current)
    return withManagedFields(
      removeReleased(document, description, new Set(), true) as KubeObject,
      toManagedFields([own]),
    );

  const isMigrating =
    manager === KUBECTL && !subresource && current.metadata.annotations?.[LAST_APPLIED] !== undefined;
  const inherited = isMigrating ? clientSidePaths(current, options) : new Set<string>();
  const owners = parseManagedFields(withImpliedManager(current, kind));
  const former = owners.find(
    (owner) => owner.manager === manager && owner.operation === 'Apply' && owner.subresource === subresource,
  );
  // kubectl itself moves the fields of other client-side managers, in a second request.
  const others = owners
    .filter((owner) => owner !== former)
    .map((owner) =>
      owner.manager === DEFAULT_MANAGER ? afterChange(owner, { set: new Map(), removed: inherited }) : owner,
    );

  const released = releasedPaths(former?.paths ?? inherited, paths, others);
  const whole = mergeApplied(current, isStatus ? statusPartOf(document, kind) : document, description);
  const wanted = removeReleased(whole, description, released, isStatus) as KubeObject;

  const change = diffFields(current, wanted, options);
  const isConflict = (path: string) =>
    change.set.has(path) && change.set.get(path) !== PRESENT && !inherited.has(path);
  const conflicts = others
    .map((owner) => ({ owner, paths: [...owner.paths].filter(isConflict) }))
    .filter((conflict) => conflict.paths.length > 0);
  if (!force && conflicts.length > 0) throw applyConflictError(conflicts);

  const result = withManagedFields(
    wanted,
    toManagedFields([...others.map((owner) => afterChange(owner, change)), own]),
  );
  return isMigrating ? withLastApplied(result, kind.redact?.(document) ?? document) : result;
}

/** The fields that still have the value of the last client-side apply, including its defaults. */
function clientSidePaths(current: KubeObject, scope: FieldScope): Set<string> {
  const { kind } = scope;
  const last = decodeObject(lastApplied(current), { strict: false, kind });
  if (last._tag === 'Left') return new Set();
  // Troupe's last-applied annotation omits the values of a Secret.
  const fieldsIn = (object: KubeObject) => ownableFields(kind.redact?.(object) ?? object, scope);
  const live = fieldsIn(current);
  const same = [...fieldsIn(last.right.object)].filter(([path, value]) => sameJson(live.get(path), value));
  return new Set(same.map(([path]) => path));
}

/** The paths that the manager no longer applies, and their ancestors, except those with a field that is still owned. */
function releasedPaths(
  former: ReadonlySet<string>,
  applied: ReadonlySet<string>,
  others: readonly FieldOwner[],
): Set<string> {
  const released = withAncestorPaths([...former].filter((path) => !applied.has(path)));
  if (released.size === 0) return released;
  const owned = withAncestorPaths([...applied, ...others.flatMap(({ paths }) => [...paths])]).add(
    METADATA_PATH,
  );
  return new Set([...released].filter((path) => !owned.has(path)));
}

function withAncestorPaths(paths: readonly string[]): Set<string> {
  const all = new Set<string>();
  for (const path of paths) {
    for (let end = path.length; end > 0; end = path.lastIndexOf(PATH_SEPARATOR, end - 1)) {
      const { size } = all;
      // A known path has its ancestors there already.
      if (all.add(path.slice(0, end)).size === size) break;
    }
  }
  return all;
}

function applyConflictError(
  conflicts: readonly { owner: FieldOwner; paths: readonly string[] }[],
): TroupeError {
  const named = conflicts.map(({ owner, paths }) => {
    const through = owner.subresource ? ` with subresource "${owner.subresource}"` : '';
    const using = owner.operation === 'Update' ? ` using ${owner.apiVersion}` : '';
    const by = `${JSON.stringify(owner.manager)}${through}${using}`;
    return { by, fields: paths.map(formatFieldPath).sort() };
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
