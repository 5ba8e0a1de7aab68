// The attributes by which a request is authorized, and Kubernetes' error for a denial.
import { TroupeError } from '../errors.ts';
import type { UserInfo } from './user.ts';

/** An action on a resource, or on a non-resource URL if `path` is set. Absent fields count as empty. */
export interface Attributes {
  readonly verb: string;
  readonly group?: string;
  readonly resource?: string;
  readonly subresource?: string;
  readonly namespace?: string;
  readonly name?: string;
  readonly path?: string;
}

/** The name that a list or watch is restricted to, which rules with `resourceNames` can match. */
export function selectedName(fieldSelector: unknown): string | undefined {
  if (typeof fieldSelector !== 'string' || fieldSelector.includes('\\')) return undefined;
  return /(?:^|,)metadata\.name==?([^,=!\s]+)(?:,|$)/.exec(fieldSelector)?.[1];
}

/** A Namespace counts as part of itself, so that a RoleBinding can grant access to it. */
export function withOwnNamespace(attributes: Attributes): Attributes {
  const { group, resource, namespace, name } = attributes;
  return !group && resource === 'namespaces' && !namespace ? { ...attributes, namespace: name } : attributes;
}

export function denial({ username }: UserInfo, attributes: Attributes): TroupeError {
  const { verb, group = '', resource = '', subresource, namespace, name, path } = attributes;
  const cannot = `User ${JSON.stringify(username)} cannot ${verb}`;
  if (path !== undefined) return new TroupeError('FORBIDDEN', `forbidden: ${cannot} path "${path}"`);
  const object = `${resource}${group && `.${group}`}${name ? ` "${name}"` : ''}`;
  const what = `resource "${resource}${subresource ? `/${subresource}` : ''}" in API group "${group}"`;
  const where = namespace ? `in the namespace "${namespace}"` : 'at the cluster scope';
  return new TroupeError('FORBIDDEN', `${object} is forbidden: ${cannot} ${what} ${where}`, {
    details: { ...(name && { name }), ...(group && { group }), kind: resource },
  });
}
