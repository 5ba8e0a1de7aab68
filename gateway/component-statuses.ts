// ComponentStatus, v1: the readiness checks as objects, for `kubectl get componentstatuses` and older health probes.
import { name as nameColumn } from '../schemas/columns/column.ts';
import { TroupeError } from '../schemas/errors.ts';
import type { Kind } from '../schemas/kind.ts';
import { type KubeObject, objectMeta } from '../schemas/object.ts';
import { orThrow } from '../schemas/or-throw.ts';
import { text } from '../schemas/scalars.ts';
import { matches, matchesFields, parseFieldSelector, parseSelector } from '../schemas/selector.ts';
import { list, struct } from '../schemas/shape.ts';
import type { Checks } from './health.ts';
import { representationFor } from './objects/representation.ts';
import { methodNotAllowed } from './objects/target.ts';
import { isWatch, selectorsOf } from './query.ts';
import type { GatewayRequest } from './request.ts';
import type { JsonResponse } from './responses.ts';

interface ComponentStatus extends KubeObject {
  conditions: { type: string; status: string; message: string }[];
}

const condition = struct('ComponentCondition', { type: text, status: text, message: text }, {});

const KIND: Kind<'componentstatuses', ComponentStatus> = {
  kind: 'ComponentStatus',
  apiVersion: 'v1',
  plural: 'componentstatuses',
  singular: 'componentstatus',
  shortNames: ['cs'],
  namespaced: false,
  categories: [],
  codec: struct(
    'ComponentStatus',
    { apiVersion: text, kind: text, metadata: objectMeta, conditions: list(condition) },
    {},
  ),
  columns: [
    nameColumn,
    {
      header: 'Status',
      cell: ({ conditions }: ComponentStatus) => (conditions[0]!.status === 'True' ? 'Healthy' : 'Unhealthy'),
    },
    { header: 'Message', cell: ({ conditions }: ComponentStatus) => conditions[0]!.message },
  ],
};

/** The entry in discovery. */
export const COMPONENT_STATUSES = {
  name: KIND.plural,
  singularName: KIND.singular,
  namespaced: false,
  kind: KIND.kind,
  verbs: ['get', 'list'],
  shortNames: KIND.shortNames,
};

/** Responds with the named component, or with the list. Errors: `NOT_FOUND`, `BAD_REQUEST` for an invalid selector. */
export function componentStatuses(checks: Checks, request: GatewayRequest, name?: string): JsonResponse {
  const { query } = request;
  if (name === undefined && isWatch(query)) throw methodNotAllowed();
  const all = Object.entries(checks).map(
    ([check, isOk]): ComponentStatus => ({
      apiVersion: KIND.apiVersion,
      kind: KIND.kind,
      metadata: { name: check },
      conditions: [{ type: 'Healthy', status: isOk ? 'True' : 'False', message: isOk ? 'ok' : 'failed' }],
    }),
  );
  const representation = representationFor(request, KIND);
  if (name !== undefined) {
    const found = all.find(({ metadata }) => metadata.name === name);
    if (!found) throw new TroupeError('NOT_FOUND', `componentstatuses "${name}" not found`);
    return { value: representation.object(found) };
  }
  const { labelSelector = '', fieldSelector = '' } = selectorsOf(query);
  const labels = orThrow(parseSelector(labelSelector));
  const fields = orThrow(parseFieldSelector(fieldSelector, KIND));
  const items = all.filter((one) => matches(labels, {}) && matchesFields(fields, one));
  return { value: representation.list({ metadata: {}, items }) };
}
