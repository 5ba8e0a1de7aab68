// What a server says about its resources, in discovery and in its OpenAPI document.
import type { Api } from '../../../bench/versus/api.ts';

export interface Resource {
  /** The collection in all namespaces. */
  readonly path: string;
  readonly apiVersion: string;
  readonly kind: string;
  readonly namespaced: boolean;
  readonly verbs: readonly string[];
}

export const read = async (api: Api, path: string): Promise<any> =>
  JSON.parse(String(await api.send('GET', path)));

export async function listableResources(api: Api): Promise<Resource[]> {
  const { groups } = await read(api, '/apis');
  const versions = groups.flatMap((group: any) => group.versions.map((one: any) => one.groupVersion));
  const found: Resource[] = [];
  for (const apiVersion of ['v1', ...versions]) {
    const base = `/${apiVersion === 'v1' ? 'api' : 'apis'}/${apiVersion}`;
    for (const { name, kind, namespaced, verbs } of (await read(api, base)).resources)
      if (verbs.includes('list'))
        found.push({ path: `${base}/${name}`, apiVersion, kind, namespaced, verbs });
  }
  return found;
}

/** The definitions of an OpenAPI v2 document. */
export class Schemas {
  readonly #definitions: Record<string, any>;
  readonly #kinds = new Map<string, any>();

  constructor(definitions: Record<string, any>) {
    this.#definitions = definitions;
    for (const [name, schema] of Object.entries(definitions))
      for (const { group, version, kind } of schema['x-kubernetes-group-version-kind'] ?? [])
        this.#kinds.set(`${group && `${group}/`}${version} ${kind}`, { $ref: name });
  }

  of({ apiVersion, kind }: { apiVersion: string; kind: string }): any {
    return this.#kinds.get(`${apiVersion} ${kind}`);
  }

  resolve(schema: any): any {
    return schema?.$ref ? this.#definitions[schema.$ref.split('/').at(-1)] : schema;
  }
}
