// Decides how far back a read may reach. Only a user whose permission comes from a namespace has a limit.
import { selectedName, withOwnNamespace } from '../../../schemas/access/attributes.ts';
import { isAdministrator } from '../../../schemas/access/user.ts';
import { groupOf, resourceOf } from '../../../schemas/kind.ts';
import type { VerbHost } from '../definition/definition.ts';
import { checkNotBefore, type NamespaceStart, namespaceStart } from '../history/namespace-start.ts';
import type { IsAllowed } from '../inspect/inspector.ts';
import type { ListCriteria } from './listing.ts';
import { parseContinueToken } from './paging.ts';
import { type AddressedRequest, allowsStale } from './requests.ts';

/** The RBAC verb of each verb that can read the past. */
const PERMISSIONS = new Map([
  ['get', 'get'],
  ['history', 'get'],
  ['inspect', 'get'],
  ['list', 'list'],
  ['watch', 'watch'],
]);

/** Returns a promise only if the read may have a limit. */
export function readStartOf(
  host: VerbHost,
  isAllowed: IsAllowed | undefined,
  request: AddressedRequest,
): Promise<NamespaceStart | undefined> | undefined {
  const { kind, address, options, user } = request;
  const verb = PERMISSIONS.get(address.verb);
  if (!verb || !user || isAdministrator(user) || !mayReadPast(request)) return undefined;
  const name = address.name || selectedName(options.fieldSelector);
  const clusterWide = { verb, group: groupOf(kind), resource: resourceOf(kind), name };
  const { namespace } = withOwnNamespace({ ...clusterWide, namespace: address.namespace });
  if (!namespace || isAllowed?.(host.view, user, clusterWide)) return undefined;
  // Another host may have authorized the request, and this one may still see the former namespace.
  const current = allowsStale(options) ? Promise.resolve() : host.view.freshness.confirm();
  return current.then(() => namespaceStart(host, namespace));
}

/** The criteria of a list or watch from the view, within the reader's limit. Errors: `GONE`. */
export function withinStart(
  criteria: ListCriteria,
  { kind, address: { verb }, options }: AddressedRequest,
  start: NamespaceStart | undefined,
): ListCriteria {
  if (!start) return criteria;
  // Events have revisions of their own.
  if (kind.plural === 'events')
    return { ...criteria, notBeforeMs: start.createdAt, id: `${criteria.id} ${start.createdAt}` };
  const isExact = verb === 'watch' ? !options.sendInitialEvents : options.resourceVersionMatch === 'Exact';
  const version = isExact ? Number(options.resourceVersion ?? 0) : 0;
  if (version > 0) checkNotBefore(start, version);
  const continued = parseContinueToken(options.continue, kind.plural)?.revision;
  if (continued !== undefined) checkNotBefore(start, continued);
  return criteria;
}

/** Events and recorded messages outlast their namespace. */
function mayReadPast({ kind, address: { verb }, options }: AddressedRequest): boolean {
  const { asOf, since, cursor, resourceVersion } = options;
  if (verb === 'history' || verb === 'inspect' || kind.plural === 'events') return true;
  return (asOf ?? since ?? cursor) !== undefined || Boolean(options.continue) || Number(resourceVersion) > 0;
}
