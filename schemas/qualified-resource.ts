// How an error names an object: by its resource and API group, as Kubernetes does.
import { TroupeError } from './errors.ts';
import { groupOf, resourceOf } from './kind.ts';
import { kindOfPlural } from './kind-table.ts';

interface Named {
  /** The plural of keys and subjects, which includes the group of a custom kind. */
  readonly plural: string;
  readonly name: string;
}

/** Such as `deployments.apps "web"`. */
export function qualifiedName(id: Named): string {
  const { kind, group } = detailsOf(id);
  return `${kind}${group ? `.${group}` : ''} "${id.name}"`;
}

/** The `details` of a Status, in which `kind` is the resource. */
export function detailsOf({ plural, name }: Named): { name: string; group?: string; kind: string } {
  const builtIn = kindOfPlural(plural);
  const [kind, ...parts] = builtIn ? [resourceOf(builtIn), groupOf(builtIn)] : plural.split('_');
  const group = parts.join('.');
  return { name, ...(group && { group }), kind: kind! };
}

export function notFound(id: Named): TroupeError {
  return new TroupeError('NOT_FOUND', `${qualifiedName(id)} not found`, { details: detailsOf(id) });
}
