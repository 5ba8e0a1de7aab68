// The forms in which a gateway can ask a host for the objects of a list, to forward them without decoding.
import type { KubeObject } from '../schemas/object.ts';
import { HEADER } from './envelope.ts';
import type { Headers } from './ports.ts';

/**
 * The header's value on a watch that starts at the revision of a list that was read for the same HTTP request. That
 * list has seen every write that was acknowledged before the request, so a host need not ask the store again.
 */
export const AFTER_LIST = 'after-list';

export interface BatchForm {
  /** Each object is a PartialObjectMetadata. */
  readonly isMetadata?: boolean;
  /** The page is lines of ADDED events instead of an array. */
  readonly isEvents?: boolean;
  /**
   * The page has two lines for each row of a Table: the PartialObjectMetadata, and the object for the cells, which
   * may lack its `managedFields` and `resourceVersion`.
   */
  readonly isRows?: boolean;
}

/** The value of the request's header. Empty for an array of whole objects. */
export function formName({ isMetadata, isEvents, isRows }: BatchForm): string {
  return [isMetadata && 'metadata', isEvents && 'events', isRows && 'rows'].filter(Boolean).join(',');
}

/** Undefined if the request accepts no batch. */
export function requestedBatch(headers: Headers): BatchForm | undefined {
  const name = headers[HEADER.batch];
  if (name === undefined) return undefined;
  return {
    isMetadata: name.includes('metadata'),
    isEvents: name.includes('events'),
    isRows: name === 'rows',
  };
}

export function metadataOnly({ metadata }: Pick<KubeObject, 'metadata'>): KubeObject {
  return { apiVersion: 'meta.k8s.io/v1', kind: 'PartialObjectMetadata', metadata };
}
