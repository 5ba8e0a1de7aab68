// Defines the Service kind from its machine, its IP and port allocator, and its status.
//
// `balanced` is the stored load balancer assignment.

import { Findings } from '../../schemas/findings.ts';
import { sameJson } from '../../schemas/json.ts';
import { serviceKind } from '../../schemas/service/kind.ts';
import { invalid } from '../../schemas/validate.ts';
import { type ActorDefinition, defineKind } from '../resources/index.ts';
import { serviceAllocator } from './allocator.ts';
import type { ServiceRanges } from './cluster-ranges.ts';
import { serviceEffects } from './effects.ts';
import { ServiceMessage } from './events.ts';
import { checkServiceStatus, serviceStatus } from './load-balancer/assignment.ts';
import { serviceMachine } from './machine.ts';
import { needsReconcile, observeService, WATCHES } from './observe.ts';
import { addressPool, portPool } from './ranges.ts';

/** Returns the definition of Services that allocate cluster IPs and node ports from these ranges. Throws INVALID. */
export function serviceActor(ranges: ServiceRanges, defaultPool?: string): ActorDefinition {
  return defineKind({
    schema: serviceKind,
    machine: serviceMachine,
    events: ServiceMessage,
    watches: WATCHES,
    needsReconcile,
    observe: observeService(ranges.network, defaultPool),
    firstVersion: 2,
    effects: serviceEffects,
    status: ({ context }) => serviceStatus(context.object, context.balanced, context.moves?.last),
    admission: {
      validate({ subresource, object, oldObject }) {
        if (subresource !== 'status') return;
        if (sameJson(object.status?.loadBalancer ?? {}, oldObject?.status?.loadBalancer ?? {})) return;
        const findings = new Findings();
        checkServiceStatus(object, findings);
        if (findings.causes.length > 0) throw invalid(serviceKind, object.metadata.name, findings.causes);
      },
      reserve: serviceAllocator({
        addresses: addressPool(ranges.network),
        nodePorts: portPool(ranges.nodePorts),
      }),
    },
  });
}
