// COMPAT(0.2.0): converts the former names of the agent's options, limits and driver methods.
import type { AnnouncedAddresses } from '../ports/announced-addresses.ts';
import type { PodMessage, PodRequest, PodRequests } from '../ports/pod-requests.ts';
import type { PacketRules } from '../ports/proxy.ts';
import type { PodRoutes } from '../ports/routes.ts';
import type { AgentOptions } from './agent-options.ts';
import { RENAMED_LIMITS, type WithKeep } from './deprecated-options.ts';

/** Converts deprecated names. If both names of an option or limit are set, the current one wins. */
export function upgradeOptions(options: AgentOptions): AgentOptions {
  const { note, routes, packets, addressesHeld, arrivals, requests, limits = {} } = options;
  const renamedLimits = Object.entries(RENAMED_LIMITS).flatMap(([former, current]) => {
    const value = limits[former as keyof typeof RENAMED_LIMITS];
    return value === undefined ? [] : [[current, value]];
  });
  return {
    ...options,
    limits: { ...Object.fromEntries(renamedLimits), ...limits },
    recordEvent: options.recordEvent ?? note,
    podRoutes: options.podRoutes ?? (routes && withReconcile<PodRoutes>(routes)),
    packetRules: options.packetRules ?? (packets && withReconcile<PacketRules>(packets)),
    announcedAddresses:
      options.announcedAddresses ?? (addressesHeld && withReconcile<AnnouncedAddresses>(addressesHeld)),
    pendingConnections:
      options.pendingConnections ?? (arrivals && { hasPending: (pod) => arrivals.areAwaited(pod) }),
    requests: requests && withMostBytes(requests),
  };
}

function withReconcile<Driver extends { reconcile: unknown }>(driver: WithKeep<Driver>): Driver {
  return new Proxy({} as Driver, {
    get(_, name) {
      const member = Reflect.get(driver, name === 'reconcile' ? 'keep' : name);
      return typeof member === 'function' ? member.bind(driver) : member;
    },
  });
}

/** Also passes `maxBytes` under its former name, which existing drivers read. */
function withMostBytes(driver: PodRequests): PodRequests {
  const extend = <Request extends PodRequest | PodMessage>(request: Request) => ({
    ...request,
    mostBytes: request.maxBytes,
  });
  return {
    request: (request) => driver.request(extend(request)),
    ask: (message) => driver.ask(extend(message)),
  };
}
