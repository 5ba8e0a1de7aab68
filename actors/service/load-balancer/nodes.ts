// Determines which nodes can announce a load balancer IP.

import { isConditionTrue } from '../../../schemas/conditions.ts';
import { LOAD_BALANCERS_UNAVAILABLE, type Node } from '../../../schemas/node.ts';
import { isPodReady } from '../../pod/disruption/observe.ts';
import { summarize } from '../../resources/index.ts';
import type { ViewEntry } from '../../runtime/index.ts';

/** The Kubernetes label that excludes a node from load balancers. */
const EXCLUDED = 'node.kubernetes.io/exclude-from-external-load-balancers';

/** A cordoned node is healthy, so it keeps announcing its IPs. */
export const mayAnnounce = summarize(({ record: { object: node } }: ViewEntry<Node>): boolean => {
  const { labels, deletionTimestamp } = node.metadata;
  const { conditions = [] } = node.status ?? {};
  const cannotBalance = isConditionTrue(conditions, LOAD_BALANCERS_UNAVAILABLE);
  return (
    deletionTimestamp === undefined && labels?.[EXCLUDED] === undefined && !cannotBalance && isPodReady(node)
  );
});
