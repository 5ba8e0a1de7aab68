// What a node knows of Services: each with its EndpointSlices, as the cluster told them last. Name servers, proxies and
// the variables of containers read it; none of them asks the cluster.
import type { EndpointSlice } from '../../../schemas/service/endpoint-slice.ts';
import type { Service } from '../../../schemas/service/kind.ts';

export interface ServiceView {
  /** False until the cluster has told all there is once, to this agent or to one before it. */
  readonly isKnown: boolean;
  /** Resolves when it is known, or when `signal` is aborted. */
  known(signal: AbortSignal): Promise<void>;
  /** `namespace/name` of all Services that there are, or that there are slices of. */
  keys(): Iterable<string>;
  service(key: string): Service | undefined;
  slices(key: string): readonly EndpointSlice[];
  /**
   * Calls with the key of each Service that was made, changed or deleted, itself or a slice of it; of what is there
   * already nothing is said. Ends when the returned function is called.
   */
  onChange(listener: (key: string) => void): () => void;
}
