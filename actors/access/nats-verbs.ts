// The RBAC permissions that each verb of the NATS API requires. A verb that is not listed is denied to limited users.
import { decode } from '../../messaging/envelope.ts';
import type { ApiAddress } from '../../messaging/subjects.ts';
import type { Options } from '../../messaging/verb-options.ts';
import { type Attributes, selectedName, withOwnNamespace } from '../../schemas/access/attributes.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { groupOf, type Kind, resourceOf } from '../../schemas/kind.ts';

const VERBS: Readonly<Record<string, readonly [verb: string, subresource?: string]>> = {
  get: ['get'],
  history: ['get'],
  inspect: ['get'],
  measure: ['get'],
  why: ['get'],
  usage: ['get'],
  list: ['list'],
  failures: ['list'],
  watch: ['watch'],
  create: ['create'],
  replace: ['update'],
  patch: ['patch'],
  apply: ['patch'],
  delete: ['delete'],
  scale: ['patch', 'scale'],
  evict: ['create', 'eviction'],
  redeliver: ['create', 'redeliver'],
  token: ['create', 'token'],
  logs: ['get', 'log'],
  keptlogs: ['get', 'log'],
  exec: ['create', 'exec'],
  attach: ['create', 'attach'],
  portforward: ['create', 'portforward'],
  send: ['create', 'send'],
  ask: ['create', 'send'],
  wait: ['create', 'send'],
  readlog: ['get', 'log'],
  followlog: ['get', 'log'],
  pause: ['create', 'pause'],
  resume: ['create', 'resume'],
  edit: ['create', 'edit'],
  forcedelete: ['create', 'forcedelete'],
  erase: ['create', 'erase'],
  retry: ['create', 'retry'],
  cancel: ['create', 'cancel'],
};

/**
 * Returns the permissions that the user needs, all of them. Errors: `FORBIDDEN` for a verb that only administrators may
 * use.
 */
export function permissionsFor(
  kind: Kind,
  address: Omit<ApiAddress, 'plural'>,
  options: Options = {},
  body: Uint8Array = new Uint8Array(),
): Attributes[] {
  if (!Object.hasOwn(VERBS, address.verb))
    throw new TroupeError('FORBIDDEN', `the verb "${address.verb}" is not available to limited credentials`);
  const [verb, subresource = options.subresource] = VERBS[address.verb]!;
  if (subresource !== undefined && typeof subresource !== 'string')
    throw new TroupeError('BAD_REQUEST', 'subresource: Invalid value: must be a string');
  const { namespace, name } = address;
  const own = { verb, group: groupOf(kind), resource: resourceOf(kind), subresource, namespace, name };
  switch (address.verb) {
    case 'create':
      return [{ ...own, name: undefined }];
    case 'list':
    case 'watch':
      return [withOwnNamespace({ ...own, name: name || selectedName(options.fieldSelector) })];
    case 'scale':
      return [JSON.stringify(decode(body) ?? {}) === '{}' ? { ...own, verb: 'get' } : own];
    case 'usage':
      return [{ ...own, group: 'metrics.k8s.io', verb: name ? 'get' : 'list' }];
    case 'why':
      // The report describes every node.
      return [own, { verb: 'list', resource: 'nodes' }];
    default:
      return [withOwnNamespace(own)];
  }
}
