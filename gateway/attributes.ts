// Derives the authorization attributes of a request from its method and URL, before it is routed. Every user may get
// `/api/*` as a non-resource URL, so a path that the router could parse differently is rejected.
import { type Attributes, selectedName, withOwnNamespace } from '../schemas/access/attributes.ts';
import { TroupeError } from '../schemas/errors.ts';
import { isWatch, selectorsOf } from './query.ts';

const VERBS: Readonly<Record<string, string>> = { HEAD: 'get', POST: 'create', PUT: 'update' };
/** A WebSocket opens with GET, but read access must not allow running commands. */
const CONNECTIONS = ['exec', 'attach', 'portforward'];
const STREAMS = [...CONNECTIONS, 'log', 'proxy'];

/** Errors: `BAD_REQUEST`. */
export function unescapeUrl(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new TroupeError('BAD_REQUEST', `invalid URL escape in ${JSON.stringify(text)}`);
  }
}

export function isLongRunning({ verb, subresource = '' }: Attributes): boolean {
  return verb === 'watch' || STREAMS.includes(subresource);
}

/** Errors: `BAD_REQUEST` for an ambiguous path. */
export function requestAttributes(method: string, path: string, query: URLSearchParams): Attributes {
  const escaped = path.replace(/\/$/, '').split('/').slice(1);
  const segments = path.includes('%') ? escaped.map(unescapeUrl) : escaped;
  const [root, ...rest] = segments;
  const group = root === 'apis' ? rest.shift() : '';
  const resourcePath = root === 'api' || root === 'apis' ? rest.slice(1) : [];
  const isNamespaceSubresource =
    resourcePath.length === 3 && ['status', 'finalize'].includes(resourcePath[2]!);
  const namespace =
    resourcePath[0] === 'namespaces' && resourcePath.length > 2 && !isNamespaceSubresource
      ? resourcePath.splice(0, 2)[1]
      : '';
  // The segments after a subresource are a path on the proxy's target.
  const [resource, name, subresource, ...tail] = resourcePath;
  const isAmbiguous =
    !/^\/[^#]*$/.test(path) ||
    segments.some((segment) => segment === '.' || segment === '..') ||
    segments.slice(0, segments.length - tail.length).some((segment) => !/^[^/%]+$/.test(segment));
  if (isAmbiguous) throw new TroupeError('BAD_REQUEST', `invalid path ${JSON.stringify(path)}`);
  if (!resource) return { verb: method.toLowerCase(), path: `/${segments.join('/')}` };
  const verb = VERBS[method] ?? method.toLowerCase();
  const target = { verb, group, resource, subresource, namespace, name };
  if (!group && CONNECTIONS.includes(subresource ?? '')) target.verb = 'create';
  if (!name && verb === 'delete') target.verb = 'deletecollection';
  if (!name && verb === 'get') {
    target.verb = isWatch(query) ? 'watch' : 'list';
    target.name = selectedName(selectorsOf(query).fieldSelector);
  }
  return withOwnNamespace(target);
}
