// Compares the required fields in the OpenAPI documents of two servers. It follows the fields from each kind, so that a
// type is also compared if the servers give it different names.
import type { Api } from '../../../bench/versus/api.ts';

type Definitions = Record<string, any>;

const read = async (api: Api, path: string) => JSON.parse(String(await api.send('GET', path)));

/** The definitions of each document. */
export async function publishedSchemas(api: Api): Promise<Record<'v2' | 'v3', Definitions[]>> {
  const v3: Definitions[] = [];
  for (const path of Object.keys((await read(api, '/openapi/v3')).paths))
    if (/^apis?\/(.+\/)?v\d/.test(path)) v3.push((await read(api, `/openapi/v3/${path}`)).components.schemas);
  return { v2: [(await read(api, '/openapi/v2')).definitions], v3 };
}

function resolve(schema: any, definitions: Definitions): { name?: string; schema: any } {
  const name = (schema?.allOf?.[0] ?? schema)?.$ref?.split('/').at(-1);
  return { name, schema: name ? definitions[name] : schema };
}

const kindsOf = (schema: any): string[] =>
  (schema['x-kubernetes-group-version-kind'] ?? []).map(
    (one: any) => `${one.group}/${one.version}/${one.kind}`,
  );

/** `stricter` has each `DEFINITION.FIELD` that only `ours` requires, and `compared` the names of our definitions. */
export function compareRequired(ours: Definitions, theirs: Definitions) {
  const stricter = new Set<string>();
  const compared = new Set<string>();
  const pairs = new Set<string>();
  const visit = (left: any, right: any, path: string): void => {
    const { name = path, schema: own } = resolve(left, ours);
    const { name: theirName, schema: other } = resolve(right, theirs);
    if (!own || !other || pairs.has(`${name} ${theirName}`)) return;
    pairs.add(`${name} ${theirName}`);
    compared.add(name);
    for (const field of own.required ?? [])
      if (!other.required?.includes(field)) stricter.add(`${name}.${field}`);
    for (const [field, schema] of Object.entries(own.properties ?? {}))
      visit(schema, other.properties?.[field], `${name}.${field}`);
    for (const key of ['items', 'additionalProperties']) visit(own[key], other[key], `${name}.${key}`);
  };
  for (const [name, schema] of Object.entries(ours)) {
    const [kind = ''] = kindsOf(schema);
    const theirName = Object.keys(theirs).find((one) => kindsOf(theirs[one]).includes(kind)) ?? name;
    visit({ $ref: name }, { $ref: theirName }, name);
  }
  return { stricter: [...stricter].sort(), compared };
}
