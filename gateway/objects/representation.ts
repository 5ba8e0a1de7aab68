// The representation of objects in a response: complete, as Table rows, or metadata only. The client selects it with
// `Accept`. For an unsupported representation the gateway returns complete objects, which every client can read.

import { withImpliedManager } from '../../actors/resources/index.ts';
import type { WatchEvent } from '../../client/index.ts';
import type { BatchPage } from '../../client/listing.ts';
import { type BatchForm, metadataOnly } from '../../messaging/batch-form.ts';
import { encode } from '../../messaging/envelope.ts';
import { type Kind, listKindOf } from '../../schemas/kind.ts';
import { BUILT_IN } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { textParam } from '../query.ts';
import type { GatewayRequest } from '../request.ts';
import { encodeRows, type TableOptions, tableOf } from './table.ts';

export interface ListContent {
  readonly metadata: object;
  readonly items: readonly KubeObject[];
}

export interface Representation {
  /** Set if a host can send the objects in this representation, so that its bytes can be forwarded. */
  readonly form?: BatchForm;
  /** Set for a Table whose rows can be made from a page in the form `rows`. Returns their JSON array. */
  readonly rows?: (page: BatchPage) => Uint8Array;
  object(object: KubeObject): unknown;
  list(list: ListContent): unknown;
  /** Formats a watch event. Must be called in event order. */
  event(event: WatchEvent): unknown;
}

const META = { apiVersion: 'meta.k8s.io/v1' };

/** Such as `Table`. Undefined if the client asks for complete objects. */
export function requestedForm({ headers: { accept } }: GatewayRequest): string | undefined {
  return /^[^,]*?;\s*as=(\w+)/.exec(accept ?? '')?.[1];
}

export function representationFor(
  request: GatewayRequest,
  kind: Kind,
  omitsItemTypes = false,
): Representation {
  const as = requestedForm(request);
  if (as === 'Table') return tableRepresentation(request, kind);
  if (as === 'PartialObjectMetadata' || as === 'PartialObjectMetadataList')
    return Object.assign(withManagedFields(METADATA, kind), { form: { isMetadata: true } });
  if (omitsItemTypes && BUILT_IN.of(kind))
    return withManagedFields(plainRepresentation(kind, withoutType), kind);
  return Object.assign(withManagedFields(plainRepresentation(kind), kind), { form: {} });
}

/** Adds the managedFields that are implied and not stored. */
function withManagedFields(representation: Representation, kind: Kind): Representation {
  const managed = (object: KubeObject) => withImpliedManager(object, kind);
  return {
    object: (object) => representation.object(managed(object)),
    list: ({ metadata, items }) => representation.list({ metadata, items: items.map(managed) }),
    event: (event) => representation.event({ ...event, object: managed(event.object) }),
  };
}

const METADATA: Representation = {
  object: metadataOnly,
  list: ({ metadata, items }) => {
    return { ...META, kind: 'PartialObjectMetadataList', metadata, items: items.map(METADATA.object) };
  },
  event: ({ type, object }) => ({ type, object: METADATA.object(object) }),
};

function tableRepresentation({ query, clock }: GatewayRequest, kind: Kind): Representation {
  const includeObject = textParam(query, 'includeObject') as TableOptions['includeObject'];
  const toTable = (objects: readonly KubeObject[]) =>
    tableOf(kind, objects, { nowMs: clock.now(), includeObject });
  // The columns of a custom kind can name any field.
  const hasRows = kind.columns && (includeObject ?? 'Metadata') === 'Metadata';
  const rows = (page: BatchPage) =>
    Array.isArray(page) ? encode(toTable(page).rows) : encodeRows(kind, page, clock.now());
  let isFirst = true;
  return {
    ...(hasRows && { rows }),
    object: (object) => toTable([object]),
    list: ({ metadata, items }) => ({ ...toTable(items), metadata }),
    event({ type, object }) {
      const { columnDefinitions, ...table } = toTable([object]);
      // Clients keep the columns of the first event.
      const columns = isFirst && { columnDefinitions };
      isFirst = false;
      const { resourceVersion } = object.metadata;
      return { type, object: { ...table, ...columns, metadata: { resourceVersion } } };
    },
  };
}

const withoutType = ({ apiVersion: _apiVersion, kind: _kind, ...item }: KubeObject): object => item;

function plainRepresentation(kind: Kind, itemOf?: (object: KubeObject) => object): Representation {
  return {
    object: (object) => object,
    list: ({ metadata, items }) => ({
      kind: listKindOf(kind),
      apiVersion: kind.apiVersion,
      metadata,
      items: itemOf ? items.map(itemOf) : items,
    }),
    event: ({ type, object }) => ({ type, object }),
  };
}

/** A watch event as it is sent. */
export function lineOf(value: unknown): string {
  return `${JSON.stringify(value)}\n`;
}
