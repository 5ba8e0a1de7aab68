// A node's cached view of Services and their EndpointSlices. The DNS server, the Service proxy and container
// environments read it instead of querying the cluster.
import type { EndpointSlice } from '../../../schemas/service/endpoint-slice.ts';
import type { Service } from '../../../schemas/service/kind.ts';

export interface ServiceView {
  /** False until this agent or a previous one has received a complete list. */
  readonly hasSynced: boolean;
  /** Resolves when `hasSynced` becomes true or `signal` is aborted. */
  waitForSync(signal: AbortSignal): Promise<void>;
  /** `namespace/name` of every Service that exists or that an EndpointSlice refers to. */
  keys(): Iterable<string>;
  service(key: string): Service | undefined;
  slices(key: string): readonly EndpointSlice[];
  /**
   * Calls `listener` with a Service's key whenever it or one of its slices is created, updated or deleted. Existing
   * objects are not replayed. Returns a function that unsubscribes.
   */
  onChange(listener: (key: string) => void): () => void;
}
