// The agent's side of a node's DNS process, whose program is daemon/dns/main.ts.
import type {
  DnsConnection,
  DnsStatus,
  DnsTarget,
} from '../../actors/node/agent/network/dns/supervised-server.ts';
import type { ZoneUpdate } from '../../actors/node/agent/network/dns/zone-updates.ts';
import { DNS_LIMITS } from '../../actors/node/ports/dns-limits.ts';
import {
  connectDetached,
  type DetachedOptions,
  type DetachedProgram,
  processesOf,
  removeDetached,
} from './detached-process.ts';

/** A query leaves little garbage, so a small young generation is enough. */
const NODE_OPTIONS = '--max-semi-space-size=1 --v8-pool-size=1';

const DNS: DetachedProgram = {
  title: 'the DNS process',
  file: 'dns-standby.js',
  folder: 'agent/dns',
  environment: () => ({ ...process.env, NODE_OPTIONS, NODE_EXTRA_CA_CERTS: undefined }),
  limits: DNS_LIMITS.process,
};

export function dnsProcesses(bridge: string): number[] {
  return processesOf(DNS, bridge);
}

export function removeDnsProcess(options: DetachedOptions): Promise<void> {
  return removeDetached(DNS, options);
}

/** A process of another version or address keeps serving until its replacement has the records. */
export async function connectDnsProcess(options: DetachedOptions, target: DnsTarget): Promise<DnsConnection> {
  const connection = await connectDetached(DNS, options, {
    ...target,
    args: [target.address, target.domain],
  });
  const { outdated, close } = connection;
  const send = async (update: ZoneUpdate): Promise<DnsStatus> => {
    const status = await connection.send<DnsStatus>(update);
    if (outdated.length === 0) return status;
    // Only a single predecessor is kept, so that an agent that keeps restarting piles up no processes.
    if (outdated.length === 1 && !update.isComplete) return {};
    await connection.killOutdated();
    return send({ services: {}, isComplete: false });
  };
  return { send, close };
}
