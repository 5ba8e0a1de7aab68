// A request for a pod stream, and parsers for its query parameters.
import type { Client } from '../../client/index.ts';
import { TroupeError } from '../../schemas/errors.ts';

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

/** Parses a flag as Kubernetes does: it is false only if it is absent, `false` or `0`. */
export function flagParam(query: URLSearchParams, name: string): boolean {
  const text = query.get(name);
  return text !== null && text !== 'false' && text !== '0';
}

/** Errors: `BAD_REQUEST` if the value is not an integer. */
export function integerParam(query: URLSearchParams, name: string): number | undefined {
  const text = query.get(name);
  if (text === null) return undefined;
  const value = Number(text);
  if (/^-?\d+$/.test(text) && Number.isSafeInteger(value)) return value;
  throw new TroupeError('BAD_REQUEST', `${name}: Invalid value: ${JSON.stringify(text)}: must be an integer`);
}
