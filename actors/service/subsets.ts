// Builds the subsets of the legacy Endpoints API, which group addresses that have the same ports. Pure.
import { groupBy } from '../../schemas/group-by.ts';
import type { EndpointPort, EndpointSubset } from '../../schemas/service/endpoints.ts';
import type { Service } from '../../schemas/service/kind.ts';
import { addressFor, type Backend, resolveTargetPorts } from './backend.ts';

/** Limit on the addresses in one Endpoints object, as in Kubernetes. The rest are truncated. */
export const MAX_ENDPOINTS_ADDRESSES = 1_000;
/** The annotation on truncated Endpoints. */
export const OVER_CAPACITY = 'endpoints.kubernetes.io/over-capacity';

export interface Subsets {
  readonly subsets: EndpointSubset[];
  readonly isTruncated: boolean;
}

/** When the list is truncated, ready addresses take precedence. */
export function subsetsFor(service: Service, backends: readonly Backend[]): Subsets {
  const isPublished = service.spec?.publishNotReadyAddresses === true;
  const shown = backends.filter(({ isTerminating }) => isPublished || !isTerminating);
  const isServing = ({ isReady }: Backend) => isPublished || isReady;
  const inOrder = [...shown.filter(isServing), ...shown.filter((one) => !isServing(one))].slice(
    0,
    MAX_ENDPOINTS_ADDRESSES,
  );
  const groups = groupBy(inOrder, (backend) => JSON.stringify(resolveTargetPorts(service, backend)));
  const subsets = [...groups]
    .sort(([left], [right]) => (left < right ? -1 : 1))
    .map(([key, group]) => {
      const addresses = group
        .filter(isServing)
        .sort(byAddress)
        .map((one) => addressFor(service, one));
      const notReadyAddresses = group
        .filter((one) => !isServing(one))
        .sort(byAddress)
        .map((one) => addressFor(service, one));
      const ports = JSON.parse(key) as EndpointPort[];
      return {
        ...(addresses.length > 0 && { addresses }),
        ...(notReadyAddresses.length > 0 && { notReadyAddresses }),
        ...(ports.length > 0 && { ports }),
      };
    });
  return { subsets, isTruncated: shown.length > MAX_ENDPOINTS_ADDRESSES };
}

function byAddress(left: Backend, right: Backend): number {
  return left.ip < right.ip ? -1 : left.ip > right.ip ? 1 : 0;
}
