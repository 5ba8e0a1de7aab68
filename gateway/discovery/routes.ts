// The routes of the discovery and OpenAPI documents. Each request asks a host for the kinds, so it shows every change.
import type { Discovery } from '../../client/discovery.ts';
import { inParallel } from '../../messaging/parallel.ts';
import { SERVED_KINDS } from '../../schemas/built-in-kinds.ts';
import { isSharedName, type Kind, type KindTable } from '../../schemas/kinds.ts';
import { DocumentCache } from '../document-cache.ts';
import { openapiDocument, openapiIndex } from '../openapi/documents.ts';
import { openapiV2, v2TypeFor } from '../openapi/v2.ts';
import type { Aggregation } from '../proxy/aggregation.ts';
import type { JsonResponse } from '../responses.ts';
import type { Route } from '../routes.ts';
import { aggregatedVersion, groupDocument, groupsResponse, resourcesDocument } from './documents.ts';
import { type Resources, resourcesFor } from './resources.ts';

/** A document's URL changes with its content, so clients can cache it. */
const IMMUTABLE = { 'Cache-Control': 'public, max-age=31536000, immutable' };
const SCHEMAS_AT_ONCE = 8;

const resourcesByTable = new WeakMap<KindTable, Resources>();

/** GET routes by path. */
export function discoveryRoutes(kinds: Discovery, aggregation: Aggregation): Record<string, Route> {
  const core = resourcesFor(SERVED_KINDS);
  const ofCore = new DocumentCache();
  const ofGroups = new DocumentCache();
  const served = async (name: string, build: (resources: Resources) => JsonResponse | undefined) => {
    const resources = await aggregation.withResources(resourcesIn(await kinds.refresh()));
    return ofGroups.get(resources, name, () => build(resources));
  };
  return {
    '/api': ({ headers }) => {
      const form = aggregatedVersion(headers.accept);
      return ofCore.get(core, `groups ${form}`, () => groupsResponse(core, true, headers.accept));
    },
    '/api/:version': (_request, { version }) =>
      ofCore.get(core, `resources ${version}`, () => asResponse(resourcesDocument(core, version!))),
    '/apis': ({ headers }) => {
      const form = aggregatedVersion(headers.accept);
      return served(`groups ${form}`, (all) => groupsResponse(all, false, headers.accept));
    },
    '/apis/:group': (_request, { group }) =>
      served(`group ${group}`, (all) => asResponse(groupDocument(all, group!))),
    '/apis/:group/:version': (_request, { group, version }) =>
      served(`resources ${group}/${version}`, (all) =>
        asResponse(resourcesDocument(all, `${group}/${version}`)),
      ),
  };
}

/** GET routes by path. */
export function openapiRoutes(kinds: Discovery): Record<string, Route> {
  const cache = new DocumentCache();
  const cached = async (name: string, build: (custom: Kind[]) => Promise<JsonResponse | undefined>) => {
    const table = await kinds.refresh();
    return cache.get(table, name, () => build(table.all.filter((kind) => !SERVED_KINDS.includes(kind))));
  };
  const withSchemas = async (custom: readonly Kind[]) => {
    const described: Kind[][] = [];
    await inParallel(custom, SCHEMAS_AT_ONCE, async (kind, index) => {
      described[index] = await kinds.withSchema(kind);
    });
    return described.flat();
  };
  const document: Route = async ({ query }, { group, version }) => {
    const groupVersion = group === undefined ? version! : `${group}/${version}`;
    const response = await cached(`v3 ${groupVersion}`, async (custom) => {
      const described = await withSchemas(custom.filter(({ apiVersion }) => apiVersion === groupVersion));
      return asResponse(openapiDocument(groupVersion, SERVED_KINDS, described));
    });
    return query.has('hash') ? { ...response, headers: IMMUTABLE } : response;
  };
  return {
    '/openapi/v3': () => cached('v3', async (custom) => ({ value: openapiIndex(SERVED_KINDS, custom) })),
    '/openapi/v3/api/:version': document,
    '/openapi/v3/apis/:group/:version': document,
    '/openapi/v2': ({ headers }) => {
      const type = v2TypeFor(headers.accept);
      return cached(`v2 ${type}`, async (custom) => openapiV2(await withSchemas(custom), type));
    },
  };
}

function resourcesIn(table: KindTable): Resources {
  // kubectl resolves a name in the first group that has it.
  const rank = ({ plural }: Kind) => Number(isSharedName(plural));
  if (!resourcesByTable.has(table))
    resourcesByTable.set(table, resourcesFor(table.all.toSorted((a, b) => rank(a) - rank(b))));
  return resourcesByTable.get(table)!;
}

function asResponse(value: object | undefined): JsonResponse | undefined {
  return value && { value };
}
