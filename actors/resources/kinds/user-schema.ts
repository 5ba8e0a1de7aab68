// The API of a user's kind: its CustomResourceDefinition, and the codecs of its objects and events.

import type * as t from 'io-ts';
import { customKind } from '../../../schemas/custom/custom-kind.ts';
import { type CustomResourceDefinition, definitionKind, HOSTED } from '../../../schemas/custom/definition.ts';
import { shapeFor } from '../../../schemas/custom/io-ts-shape.ts';
import { type JsonSchema, jsonSchemaOf, PRESERVE } from '../../../schemas/custom/json-schema.ts';
import {
  isStandardSchema,
  standardShape,
  structuralSchemaOf,
} from '../../../schemas/custom/standard-schema.ts';
import { DEAD_LETTER_RETENTION } from '../../../schemas/dead-letter.ts';
import { describe } from '../../../schemas/describe.ts';
import type { Kind, ScalePaths } from '../../../schemas/kind.ts';
import { objectMeta, objectOf } from '../../../schemas/object.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { anything, text } from '../../../schemas/scalars.ts';
import { struct } from '../../../schemas/shape.ts';
import { parseDuration } from '../../../schemas/time.ts';
import { validate } from '../../../schemas/validate.ts';
import type { Codec, Options } from './user-options.ts';

export function isCodec(value: unknown): value is Codec {
  return isStandardSchema(value) || typeof (value as t.Mixed | undefined)?.decode === 'function';
}

export function schemaFor({ kind, spec }: Options, crd: CustomResourceDefinition): Kind {
  const {
    versions: _one,
    rules: _rules,
    updateRules: _updates,
    status: _computed,
    ...names
  } = customKind(crd);
  if (spec) {
    const shape = isStandardSchema(spec) ? standardShape(spec) : shapeFor(spec as t.Mixed);
    return { ...names, codec: objectOf(kind, names.apiVersion, shape, anything) };
  }
  const required = { apiVersion: text, kind: text, metadata: objectMeta };
  return { ...names, codec: struct(kind, required, { spec: anything, status: anything }) };
}

export function retentionMsOf(value: unknown): number | undefined {
  return typeof value === 'string' ? parseDuration(value) : typeof value === 'number' ? value : undefined;
}

function specSchema(spec: Codec | undefined): JsonSchema {
  if (!spec) return { [PRESERVE]: true };
  return isStandardSchema(spec) ? structuralSchemaOf(spec) : jsonSchemaOf(describe(spec as t.Mixed));
}

/** Errors: `INVALID`. */
export function crdFor(options: Options, scale: ScalePaths | undefined): CustomResourceDefinition {
  const { group = 'actors.troupe.dev', version = 'v1', kind, shortNames, categories, spec } = options;
  const { namespaced = true, columns = [{ name: 'Phase', path: '.status.phase' }] } = options;
  const {
    plural = `${kind
      .toLowerCase()
      .replace(/([^aeiou])y$/, '$1ie')
      .replace(/(s|x|ch|sh)$/, '$1e')}s`,
  } = options;
  const properties = { spec: specSchema(spec), status: { type: 'object', [PRESERVE]: true } };
  const only = {
    name: version,
    served: true,
    storage: true,
    schema: { openAPIV3Schema: { type: 'object', ...(spec && { required: ['spec'] }), properties } },
    subresources: { status: {}, scale },
    selectableFields: options.selectableFields?.map((field) => ({
      jsonPath: `.${field.replace(/^\./, '')}`,
    })),
    additionalPrinterColumns: [
      ...columns.map(({ name, path, wide }) => ({
        name,
        type: 'string',
        jsonPath: path,
        priority: wide ? 1 : 0,
      })),
      { name: 'Age', type: 'date', jsonPath: '.metadata.creationTimestamp' },
    ],
  };
  const retentionMs = retentionMsOf(options.deadLetterRetention);
  const retention = retentionMs && { [DEAD_LETTER_RETENTION]: String(retentionMs) };
  const definition = {
    apiVersion: definitionKind.apiVersion,
    kind: definitionKind.kind,
    metadata: { name: `${plural}.${group}`, annotations: { [HOSTED]: 'true', ...retention } },
    spec: {
      group,
      names: { kind, plural, shortNames, categories },
      scope: namespaced ? 'Namespaced' : 'Cluster',
      versions: [only],
    },
  };
  return orThrow(validate(definition, { strict: true })).object as CustomResourceDefinition;
}
