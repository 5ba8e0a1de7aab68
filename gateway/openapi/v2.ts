// OpenAPI v2, converted from the v3 documents. Terraform reads it as JSON, and client-go as Protocol Buffers.

import { SERVED_KINDS } from '../../schemas/built-in-kinds.ts';
import { fieldSchema, type JsonSchema, PRESERVE } from '../../schemas/custom/json-schema.ts';
import type { Kind } from '../../schemas/kinds.ts';
import { VERSION } from '../../schemas/version.ts';
import type { JsonResponse } from '../responses.ts';
import { openapiDocument } from './documents.ts';
import { customSchemaName } from './names.ts';
import { encodeSwagger } from './v2-protobuf.ts';

const REQUESTED_TYPE = 'application/com.github.proto-openapi.spec.v2@v1.0+protobuf';
/** The response uses a different media type, because Go clients cannot parse the one that they request. */
const RETURNED_TYPE = REQUESTED_TYPE.replace('@', '.');
const JSON_TYPE = 'application/json';

interface Parts {
  readonly paths: Record<string, object>;
  readonly definitions: Record<string, JsonSchema>;
}

let builtIn: Parts | undefined;

/** The media type of the response to this `Accept` header. */
export function v2TypeFor(accept = ''): string {
  return accept.includes(REQUESTED_TYPE) || accept.includes(RETURNED_TYPE) ? RETURNED_TYPE : JSON_TYPE;
}

/** `custom` must have their schemas. */
export function openapiV2(custom: readonly Kind[], type: string): JsonResponse {
  const text = swaggerOf(custom);
  const body = type === JSON_TYPE ? Buffer.from(text) : encodeSwagger(JSON.parse(text));
  return { value: undefined, json: [body], type };
}

function swaggerOf(custom: readonly Kind[]): string {
  builtIn ??= partsOf(SERVED_KINDS);
  // Users' schemas are added afterwards, because `toV2Node` would mistake their field names for keywords.
  const { paths, definitions } = partsOf(custom.map((kind) => ({ ...kind, jsonSchema: {} })));
  for (const kind of custom) {
    const name = customSchemaName(kind);
    const { properties, ...common } = definitions[name]!;
    const own = toV2Schema(kind.jsonSchema!);
    definitions[name] = own[PRESERVE]
      ? common
      : { ...own, ...common, properties: { ...own.properties, ...properties } };
  }
  return JSON.stringify({
    swagger: '2.0',
    info: { title: 'Troupe', version: VERSION },
    paths: { ...paths, ...builtIn.paths },
    definitions: { ...definitions, ...builtIn.definitions },
  });
}

function partsOf(kinds: readonly Kind[]): Parts {
  const parts: Parts = { paths: {}, definitions: {} };
  for (const version of new Set(kinds.map(({ apiVersion }) => apiVersion))) {
    const document =
      kinds === SERVED_KINDS ? openapiDocument(version, kinds) : openapiDocument(version, [], kinds);
    const { paths, components } = document as { paths: object; components: { schemas: object } };
    Object.assign(parts.paths, paths);
    Object.assign(parts.definitions, components.schemas);
  }
  const text = JSON.stringify(parts, (_key, value) => toV2Node(value));
  return JSON.parse(text.replaceAll('#/components/schemas/', '#/definitions/'));
}

/** Drops what v2 cannot express, so that a client that validates by it accepts every valid object. */
function toV2Schema(schema: JsonSchema): JsonSchema {
  const { allOf: _all, anyOf: _any, oneOf: _one, not: _not, default: _default, nullable, ...rest } = schema;
  const { type, properties, items, required, additionalProperties: values, ...keywords } = rest;
  if (nullable || schema[PRESERVE]) return keywords;
  const needed = required?.filter((name) => !fieldSchema(schema, name)?.nullable);
  const fields = Object.entries(properties ?? {}).map(([name, field]) => [name, toV2Schema(field)]);
  return {
    ...keywords,
    type,
    required: needed?.length ? needed : undefined,
    properties: properties && Object.fromEntries(fields),
    items: items && toV2Schema(items),
    additionalProperties: typeof values === 'object' ? toV2Schema(values) : values,
  };
}

/** The keywords of v3 that v2 lacks. Every value of the document is tested for them. */
interface V3Node {
  readonly oneOf?: unknown;
  readonly allOf?: unknown;
  readonly in?: string;
  readonly schema?: object;
  readonly content?: Readonly<Record<string, object>>;
  readonly requestBody?: object;
  /** Present with `requestBody`. */
  readonly parameters: readonly object[];
}

/** Rewrites one node that has a different syntax in v2. */
function toV2Node(node: V3Node | null | undefined): unknown {
  if (Array.isArray(node?.oneOf)) return { ...node, oneOf: undefined, type: 'string' };
  if (Array.isArray(node?.allOf)) return { ...node, allOf: undefined, ...node.allOf[0] };
  if (node?.in === 'query' || node?.in === 'path') return { ...node, schema: undefined, ...node.schema };
  if (node?.content?.[JSON_TYPE]) return { ...node, content: undefined, ...node.content[JSON_TYPE] };
  if (!node?.requestBody) return node;
  const body = { name: 'body', in: 'body', required: true, ...node.requestBody };
  return { ...node, requestBody: undefined, parameters: [body, ...node.parameters] };
}
