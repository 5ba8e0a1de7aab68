// OpenAPI v2. The JSON form is converted from the v3 documents of the built-in kinds. The protobuf form is empty:
// kubectl reads it only before it reports an unknown kind, and fails without it.
import type { Untyped } from '../../schemas/any.ts';
import type { Kind } from '../../schemas/kinds.ts';
import { VERSION } from '../../schemas/version.ts';
import type { GatewayResponse } from '../responses.ts';
import { openapiDocument } from './documents.ts';

const REQUESTED_TYPE = 'application/com.github.proto-openapi.spec.v2@v1.0+protobuf';
/** The response uses a different media type, because Go clients cannot parse the one that they request. */
const RETURNED_TYPE = REQUESTED_TYPE.replace('@', '.');
/** Field 1, `swagger`: the version. All others are absent. */
const EMPTY_DOCUMENT = '\n\x032.0';
const JSON_TYPE = 'application/json';

const texts = new WeakMap<readonly Kind[], string>();

export function openapiV2(kinds: readonly Kind[], accept = ''): GatewayResponse {
  if (accept.includes(REQUESTED_TYPE)) return { text: EMPTY_DOCUMENT, type: RETURNED_TYPE };
  if (!texts.has(kinds)) texts.set(kinds, swaggerOf(kinds));
  return { text: texts.get(kinds)!, type: JSON_TYPE };
}

function swaggerOf(kinds: readonly Kind[]): string {
  const swagger = { swagger: '2.0', info: { title: 'Troupe', version: VERSION }, paths: {}, definitions: {} };
  for (const version of new Set(kinds.map(({ apiVersion }) => apiVersion))) {
    const { paths, components } = openapiDocument(version, kinds) as {
      paths: object;
      components: { schemas: object };
    };
    Object.assign(swagger.paths, paths);
    Object.assign(swagger.definitions, components.schemas);
  }
  return JSON.stringify(swagger, (_key, value) => toV2Node(value)).replaceAll(
    '#/components/schemas/',
    '#/definitions/',
  );
}

/** Rewrites one node that has a different syntax in v2. */
function toV2Node(node: Untyped): unknown {
  if (Array.isArray(node?.oneOf)) return { ...node, oneOf: undefined, type: 'string' };
  if (Array.isArray(node?.allOf)) return { ...node, allOf: undefined, ...node.allOf[0] };
  if (node?.in === 'query' || node?.in === 'path') return { ...node, schema: undefined, ...node.schema };
  if (node?.content?.[JSON_TYPE]) return { ...node, content: undefined, ...node.content[JSON_TYPE] };
  if (!node?.requestBody) return node;
  const body = { name: 'body', in: 'body', required: true, ...node.requestBody };
  return { ...node, requestBody: undefined, parameters: [body, ...node.parameters] };
}
