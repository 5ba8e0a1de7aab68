// A request for a pod stream.
import type { Client } from '../../client/index.ts';

export interface PodStreamRequest {
  readonly client: Client;
  readonly namespace: string;
  /** The name of the pod. */
  readonly name: string;
  /** The subresource of the pod. */
  readonly verb: string;
  readonly query: URLSearchParams;
  /** Aborted when the client disconnects or the gateway shuts down. */
  readonly signal: AbortSignal;
}

/** Returns `namespace/name`, the form that the client's methods take. */
export function podKeyOf({ namespace, name }: PodStreamRequest): string {
  return `${namespace}/${name}`;
}
