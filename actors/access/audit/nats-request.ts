// Describes a request of the NATS API as the Kubernetes request that needs the same permission, so that one audit
// policy covers both APIs. The request may be malformed in any way.

import { decode, HEADER } from '../../../messaging/envelope.ts';
import type { Message } from '../../../messaging/ports.ts';
import { type ApiAddress, parseApi } from '../../../messaging/subjects.ts';
import { STREAM_OPTIONS } from '../../../messaging/verb-options.ts';
import type { Attributes } from '../../../schemas/access/attributes.ts';
import { DISCOVERY } from '../../../schemas/discovery.ts';
import { isPlainObject } from '../../../schemas/json.ts';
import { groupOf, resourceOf } from '../../../schemas/kind.ts';
import { IMAGES_VERB, type ImagesImport, type ImagesRemoval } from '../../../schemas/protocols/images.ts';
import { READ_VERBS, type Registry, servedKind, withJsonBody } from '../../resources/index.ts';
import { parseOptionsHeader } from '../../runtime/index.ts';
import { IMPORT_RULE } from '../image-names.ts';
import { permissionsFor } from '../nats-verbs.ts';
import { ANNOTATION } from './event.ts';
import type { AuditedRequest } from './request-audit.ts';

export interface NatsRequest extends AuditedRequest {
  /** True if the body is an object, a patch or an event for a known kind. */
  readonly hasObjectBody: boolean;
  /** The status code of a successful response. */
  readonly successCode: number;
}

/** Before a request is authorized, no more than this is parsed for the audit log. */
const MAX_UNAUTHORIZED_BYTES = 4_096;
const MAX_YAML_BYTES = 4_096;

export function orUndefined<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** Undefined for a malformed body, and for long YAML, which is too slow to parse a second time. */
export function jsonBodyOf(message: Message): unknown {
  return orUndefined(() => decode(withJsonBody(message, MAX_YAML_BYTES).data));
}

/** `subject` is the API subject that the message addresses. */
export function describeNatsRequest(
  registry: Registry,
  message: Message,
  subject: string,
  isAuthorized: boolean,
): NatsRequest {
  const annotations = {
    [ANNOTATION.subject]: message.subject,
    [ANNOTATION.requestId]: message.headers[HEADER.id],
  };
  const address = orUndefined(() => parseApi(subject));
  if (!address || (address.plural === DISCOVERY && address.verb === 'get')) {
    const path = address ? '/apis' : '/';
    const attributes = { verb: 'get', path };
    return {
      uri: path,
      attributes,
      annotations,
      isLongRunning: false,
      hasObjectBody: false,
      successCode: 200,
    };
  }
  if (address.verb === IMAGES_VERB)
    return { ...describeImagesRequest(address.plural, isAuthorized && jsonBodyOf(message)), annotations };
  const isStream = Object.hasOwn(STREAM_OPTIONS, address.verb);
  const hasOptionsBody = isStream || READ_VERBS.has(address.verb);
  const size = message.data.length + (message.headers[HEADER.options]?.length ?? 0);
  const isParsed = isAuthorized || size <= MAX_UNAUTHORIZED_BYTES;
  const inBody = isParsed && hasOptionsBody ? jsonBodyOf(message) : undefined;
  const inHeader = isParsed ? orUndefined(() => parseOptionsHeader(message.headers)) : undefined;
  const { subresource, ...options } = { ...(isPlainObject(inBody) && inBody), ...inHeader } as Record<
    string,
    unknown
  >;
  const kind = orUndefined(() => servedKind(registry, address.plural));
  const permission =
    kind &&
    orUndefined(
      () =>
        permissionsFor(kind, address, { ...options, subresource }, isParsed ? message.data : undefined)[0],
    );
  const attributes: Attributes = {
    ...(permission ?? {
      verb: address.verb,
      group: kind && groupOf(kind),
      resource: kind ? resourceOf(kind) : address.plural,
      namespace: address.namespace,
    }),
    name: address.name || permission?.name,
  };
  const apiVersion = attributes.group === 'metrics.k8s.io' ? 'v1beta1' : kind?.apiVersion.split('/').at(-1);
  return {
    uri: uriOf(address, attributes, apiVersion, options),
    attributes,
    apiVersion,
    annotations,
    isTruncated: hasOptionsBody && message.data.length > 0 && inBody === undefined,
    isLongRunning: isStream || address.verb === 'watch',
    // The body for a misspelt kind or verb may be that of a Secret.
    hasObjectBody: permission !== undefined && !hasOptionsBody,
    successCode:
      isStream && address.verb !== 'logs'
        ? 101
        : ['create', 'evict', 'token'].includes(address.verb)
          ? 201
          : 200,
  };
}

/** The names of the images are in the URI. */
function describeImagesRequest(verb: string, body: unknown): Omit<NatsRequest, 'annotations'> {
  const { names, images } = (body || {}) as Partial<ImagesImport & ImagesRemoval>;
  const image = orUndefined(() => images?.map(({ name }) => name) ?? names) ?? [];
  const attributes = { ...IMPORT_RULE, verb };
  const address = { verb, plural: attributes.resource, namespace: '', name: '' };
  const uri = uriOf(address, attributes, undefined, { image });
  return { uri, attributes, isLongRunning: true, hasObjectBody: false, successCode: 101 };
}

function uriOf(
  { verb, namespace, name }: ApiAddress,
  { group, resource = '', subresource }: Attributes,
  apiVersion = 'v1',
  options: object,
): string {
  const segments = [
    ...(group ? ['apis', group] : ['api']),
    apiVersion,
    ...(namespace ? ['namespaces', namespace] : []),
    resource,
    verb === 'create' ? '' : name,
    subresource ?? '',
  ];
  const query = new URLSearchParams(verb === 'watch' ? { watch: 'true' } : {});
  for (const [option, given] of Object.entries(options)) {
    for (const value of [given].flat())
      if (typeof value !== 'object')
        query.append(option, option === 'dryRun' && value === true ? 'All' : String(value));
  }
  const path = segments.filter(Boolean).map((text) => new URLSearchParams({ '': text }).toString().slice(1));
  return `/${path.join('/')}${query.size > 0 ? `?${query}` : ''}`;
}
