// The representation of objects in a response: complete, as Table rows, or metadata only. The client selects it with
// `Accept`. For an unsupported representation the gateway returns complete objects, which every client can read.

import { withImpliedManager } from '../../actors/kernel/api/ownership/update.ts';
import type { WatchEvent } from '../../messaging/client/index.ts';
import type { Kind } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Asked } from '../request.ts';
import { type TableOptions, tableOf } from './table.ts';

export interface ListOf {
  readonly metadata: object;
  readonly items: readonly KubeObject[];
}

export interface Form {
  /** Objects are returned unchanged, so a host's bytes can be forwarded. */
  readonly isPlain?: boolean;
  one(object: KubeObject): unknown;
  list(list: ListOf): unknown;
  /** Formats a watch event. Must be called in event order. */
  event(event: WatchEvent): unknown;
}

const META = { apiVersion: 'meta.k8s.io/v1' };

export function formOf(asked: Asked, kind: Kind): Form {
  const as = /;\s*as=(\w+)/.exec((asked.headers.accept ?? '').split(',')[0]!)?.[1];
  if (as === 'Table') return tableForm(asked, kind);
  if (as === 'PartialObjectMetadata' || as === 'PartialObjectMetadataList')
    return managedForm(METADATA, kind);
  return Object.assign(managedForm(plainForm(kind), kind), { isPlain: true });
}

/** Adds the managedFields that are implied and not stored. */
function managedForm(form: Form, kind: Kind): Form {
  const managed = (object: KubeObject) => withImpliedManager(object, kind);
  return {
    one: (object) => form.one(managed(object)),
    list: ({ metadata, items }) => form.list({ metadata, items: items.map(managed) }),
    event: (event) => form.event({ ...event, object: managed(event.object) }),
  };
}

const METADATA: Form = {
  one: ({ metadata }) => ({ ...META, kind: 'PartialObjectMetadata', metadata }),
  list: ({ metadata, items }) => {
    return { ...META, kind: 'PartialObjectMetadataList', metadata, items: items.map(METADATA.one) };
  },
  event: ({ type, object }) => ({ type, object: METADATA.one(object) }),
};

function tableForm({ query, clock }: Asked, kind: Kind): Form {
  const includeObject = (query.get('includeObject') ?? undefined) as TableOptions['includeObject'];
  const shown = (objects: readonly KubeObject[]) =>
    tableOf(kind, objects, { nowMs: clock.now(), includeObject });
  let isFirst = true;
  return {
    one: (object) => shown([object]),
    list: ({ metadata, items }) => ({ ...shown(items), metadata }),
    event({ type, object }) {
      const { columnDefinitions, ...table } = shown([object]);
      // Clients keep the columns of the first event.
      const columns = isFirst && { columnDefinitions };
      isFirst = false;
      const { resourceVersion } = object.metadata;
      return { type, object: { ...table, ...columns, metadata: { resourceVersion } } };
    },
  };
}

function plainForm({ kind, apiVersion }: Kind): Form {
  return {
    one: (object) => object,
    list: ({ metadata, items }) => ({ kind: `${kind}List`, apiVersion, metadata, items }),
    event: ({ type, object }) => ({ type, object }),
  };
}
