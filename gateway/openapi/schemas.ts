// Builds OpenAPI schemas from the descriptions of codecs. Each struct is defined once under its name and referenced
// from there.

import { sameJson } from '../../schemas/json.ts';
import type { Kind } from '../../schemas/kinds.ts';
import { type Description, describe } from '../../schemas/meta.ts';
import { objectMeta } from '../../schemas/object.ts';
import { strategyOf } from '../../schemas/patch/strategy.ts';
import { customSchemaName, definitionName, fieldType, META_PACKAGE } from './names.ts';
import { publishedAsRequired } from './optional-fields.ts';

export type Schema = Readonly<Record<string, unknown>>;

/** Values that Kubernetes gives a schema of their own, by format. `explain` shows their names. */
const VALUES: Readonly<Record<string, readonly [name: string, Schema]>> = {
  quantity: [
    'io.k8s.apimachinery.pkg.api.resource.Quantity',
    { oneOf: [{ type: 'string' }, { type: 'number' }] },
  ],
  'int-or-string': [
    'io.k8s.apimachinery.pkg.util.intstr.IntOrString',
    { format: 'int-or-string', oneOf: [{ type: 'integer' }, { type: 'string' }] },
  ],
  'date-time': [`${META_PACKAGE}.Time`, { type: 'string', format: 'date-time' }],
};

const TYPE_FIELDS = {
  apiVersion: { type: 'string', description: 'APIVersion defines the group and version of this object.' },
  kind: { type: 'string', description: 'The kind of this object.' },
};

const GROUP_VERSION_KIND = 'x-kubernetes-group-version-kind';
const REFERENCE = '#/components/schemas/';

interface StructSchema extends Schema {
  readonly required?: readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
}

/** Where a value is used. `type` is Kubernetes' name for its struct, if that is known. */
interface Place {
  readonly groupVersion: string;
  readonly type: string | undefined;
}

/** The schemas of a set of kinds, which share the types that they have in common. */
export class Schemas {
  readonly #byName = new Map<string, StructSchema>();

  /** The schemas that `value` refers to, directly or through others, sorted by name. */
  referencedBy(value: object): Readonly<Record<string, Schema>> {
    const names = new Set<string>();
    const collect = (node: unknown): void => {
      if (typeof node !== 'object' || node === null) return;
      const { $ref } = node as Schema;
      const name = typeof $ref === 'string' ? $ref.slice(REFERENCE.length) : '';
      if (this.#byName.has(name)) names.add(name);
      else for (const child of Object.values(node)) collect(child);
    };
    collect(value);
    for (const name of names) collect(this.#byName.get(name));
    return Object.fromEntries([...names].sort().map((name) => [name, this.#byName.get(name)!]));
  }

  /** Adds a kind and returns a reference to its schema. */
  add(added: Kind): Schema {
    const { codec, kind, apiVersion: groupVersion, jsonSchema } = added;
    const [version, group = ''] = groupVersion.split('/').reverse();
    const types = { [GROUP_VERSION_KIND]: [{ group, version, kind }] };
    if (jsonSchema) {
      const described = { ...describe(objectMeta), description: "Standard object's metadata." };
      const metadata = this.#field(described, { groupVersion: 'v1', type: 'ObjectMeta' });
      const properties = { ...jsonSchema.properties, ...TYPE_FIELDS, metadata } as StructSchema['properties'];
      this.#byName.set(customSchemaName(added), { type: 'object', ...jsonSchema, properties, ...types });
      return { $ref: REFERENCE + customSchemaName(added) };
    }
    const described = describe(codec);
    const { description } = described;
    return this.#struct(
      described,
      { groupVersion, type: kind },
      { ...(description && { description }), ...types },
    );
  }

  /** Omits the struct's description, which may be specific to the field that contains it. */
  #struct({ name, required = [], fields = {} }: Description, place: Place, more: Schema = {}): Schema {
    const { groupVersion, type = name } = place;
    const properties = Object.entries(fields).map(([key, field]) => [
      key,
      this.#field(field, { groupVersion, type: fieldType(groupVersion, type, key) }),
    ]);
    const definition = definitionName(groupVersion, type);
    return this.#put(definition, {
      type: 'object',
      required: publishedAsRequired(definition, required, GROUP_VERSION_KIND in more),
      properties: Object.fromEntries(properties),
      ...more,
    });
  }

  /** Registers a schema and returns a reference to it. */
  #put(name: string, schema: StructSchema): Schema {
    const { required, properties, ...rest } = merged(this.#byName.get(name) ?? schema, schema);
    // Go's clients drop an empty list or map, so a document with one would not equal its own copy.
    this.#byName.set(name, {
      ...rest,
      ...(required.length > 0 && { required }),
      ...(Object.keys(properties).length > 0 && { properties }),
    });
    return { $ref: REFERENCE + name };
  }

  #field(described: Description, place: Place): Schema {
    const { description, default: preset, listType, mergeKey, listMapKeys } = described;
    const { word: strategy, mergeKey: patchKey } = strategyOf(described);
    const keys = listMapKeys ?? (mergeKey === undefined ? undefined : [mergeKey]);
    const keywords = {
      ...(description !== undefined && { description }),
      ...(preset !== undefined && { default: preset }),
      ...(listType && { 'x-kubernetes-list-type': listType }),
      ...(listType === 'map' && keys !== undefined && { 'x-kubernetes-list-map-keys': keys }),
      ...(strategy && { 'x-kubernetes-patch-strategy': strategy }),
      ...(patchKey && { 'x-kubernetes-patch-merge-key': patchKey }),
    };
    const value = this.#value(described, place);
    if (!('$ref' in value)) return { ...value, ...keywords };
    // OpenAPI ignores the siblings of `$ref`.
    return Object.keys(keywords).length > 0 ? { allOf: [value], ...keywords } : value;
  }

  #value(described: Description, place: Place): Schema {
    const { type, format, items, fields, enum: enumValues } = described;
    const namedSchema = VALUES[format ?? ''];
    if (namedSchema) return this.#put(...namedSchema);
    if (type === 'object') return fields ? this.#struct(described, place) : { type: 'object' };
    if (type === 'array') return { type: 'array', items: this.#field(items!, place) };
    if (type === 'map')
      return { type: 'object', additionalProperties: items ? this.#field(items, place) : {} };
    if (type === 'any' || type === 'union') return { 'x-kubernetes-preserve-unknown-fields': true };
    return { type, ...(format && { format }), ...(enumValues && { enum: enumValues }) };
  }
}

/**
 * One Kubernetes type can have several codecs, such as the metadata of an object and of a template. Its definition
 * accepts the values of all of them.
 */
function merged(first: StructSchema, second: StructSchema) {
  const required = (first.required ?? []).filter((name) => second.required?.includes(name));
  const properties = { ...first.properties };
  for (const [name, field] of Object.entries(second.properties ?? {})) {
    const known = properties[name] ?? field;
    const isShared = ([key, value]: [string, unknown]) =>
      !['enum', 'default'].includes(key) || sameJson(value, field[key]);
    properties[name] = Object.fromEntries(Object.entries(known).filter(isShared));
  }
  return { ...second, ...first, required, properties };
}
