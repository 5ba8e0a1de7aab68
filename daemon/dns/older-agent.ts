// COMPAT(0.8.0): its agent serves DNS itself. Before such an agent is terminated and its containers are kept, the DNS
// process is started with the agent's saved Services. It takes the port when the agent releases it.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { namesViewOf } from '../../actors/node/agent/network/dns/service-names.ts';
import { zoneUpdateOf } from '../../actors/node/agent/network/dns/zone-updates.ts';
import { CACHE_FILE, cachedView } from '../../actors/node/agent/network/services/cache.ts';
import { NO_RESOLVER } from '../../actors/node/agent/pod/dns.ts';
import { connectDnsProcess, dnsProcesses } from '../../drivers/computer/dns-process.ts';
import { realNodePaths } from '../../drivers/computer/real-paths.ts';
import { podCidrOfBridge } from '../../drivers/network/bridge.ts';
import type { Clock } from '../../messaging/ports.ts';
import { gatewayAddress } from '../../schemas/pod-gateway.ts';
import { readPlan, type StateDirectory } from '../state/state-directory.ts';
import { roleProcesses } from '../supervision/roles.ts';

const START_MS = 10_000;

/** A failure is only logged, because it must not prevent a stop. */
export async function startDnsForOlderAgent(
  paths: StateDirectory,
  clock: Clock,
  log: (line: string) => void,
): Promise<void> {
  try {
    const plan = readPlan(paths);
    if (plan?.runtime !== 'containerd' || dnsProcesses(plan.bridge).length > 0) return;
    if (!roleProcesses(paths.directory).some(({ role }) => role === 'node')) return;
    const podCIDR = await podCidrOfBridge(plan.bridge);
    if (podCIDR === undefined) return;
    const connection = await connectDnsProcess(
      { bridge: plan.bridge, directory: paths.node, clock },
      {
        address: gatewayAddress(podCIDR),
        domain: NO_RESOLVER.clusterDomain,
        signal: AbortSignal.timeout(START_MS),
        onClose: () => {},
      },
    );
    try {
      const saved = await readFile(join(realNodePaths(paths.node).files, CACHE_FILE)).catch(() => undefined);
      await connection.send(zoneUpdateOf(namesViewOf(cachedView(saved))));
    } finally {
      connection.close();
    }
  } catch (error) {
    log(`pods may have no DNS until the agent runs again: ${(error as Error).message}`);
  }
}
