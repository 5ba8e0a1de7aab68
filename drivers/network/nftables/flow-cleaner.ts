// Deletes the conntrack entries of UDP flows that are routed to the wrong target or not at all, so that their next
// packet is routed again. flows.ts selects them.
import type { PortRoutes } from '../../../actors/node/ports/proxy.ts';
import { gatewayAddress } from '../../../schemas/pod-gateway.ts';
import { parseInterfaceAddresses } from '../ipvs/device.ts';
import type { Run } from '../real-routes.ts';
import { mayLeaveStaleFlows, staleFlows, type UdpFrontends, udpFrontendsOf } from './flows.ts';

const NO_CONNTRACK =
  'conntrack is not installed: UDP flows to a deleted pod are rerouted only after they go idle';

export class UdpFlowCleaner {
  private readonly run: Run;
  private readonly podNetwork: string | undefined;
  private frontends: UdpFrontends | undefined;

  constructor(run: Run, podNetwork?: string) {
    this.podNetwork = podNetwork;
    this.run = run;
  }

  /**
   * Records the UDP frontends that a previous agent installed, in the format of {@link UdpFrontends}. Ignored once
   * frontends are known.
   */
  adoptFrontends(frontends: Iterable<string>): void {
    this.frontends ??= new Map([...frontends].map((frontend) => [frontend, undefined]));
  }

  /** Deletes the flows that the new routes make stale. Resolves to warnings; the routes apply regardless. */
  async deleteStale(ownCIDR: string, routes: PortRoutes): Promise<string[]> {
    const { frontends: before = new Map(), run, podNetwork } = this;
    const now = udpFrontendsOf(routes);
    this.frontends = now;
    if (!mayLeaveStaleFlows(before, now)) return [];
    const { exitCode, stdout } = await run('conntrack', ['-L', '-p', 'udp']);
    if (exitCode === 127) return hasPodTarget(now, ownCIDR) ? [NO_CONNTRACK] : [];
    const { node } = parseInterfaceAddresses((await run('ip', ['-j', '-4', 'address', 'show'])).stdout, '');
    for (const { to, port, replySource: answerer } of staleFlows(stdout, { before, now, node, podNetwork })) {
      const selector = ['--orig-dst', to, '--orig-port-dst', String(port), '--reply-src', answerer];
      // It is not an error if the flows have already expired.
      await run('conntrack', ['-D', '-p', 'udp', ...selector]);
    }
    return [];
  }
}

/** Every node routes `kube-dns` to its own DNS server, whose address does not change. */
function hasPodTarget(frontends: UdpFrontends, ownCIDR: string): boolean {
  const nameServer = gatewayAddress(ownCIDR);
  return [...frontends.values()].some((route) => route?.targets.some(({ ip }) => ip !== nameServer));
}
