// Resets the pods' connections to a gateway that has left the `kubernetes` Service. A watch on a lost machine stays
// silent, so an ingress controller would keep sending requests to that machine's pods.
import type { Trace } from '../../../../../messaging/ports.ts';
import type { ApiRelay, PortRoutes, Target } from '../../../ports/proxy.ts';
import type { PodWorkers } from '../../pod/pod-workers.ts';

const API_ROUTE = 'default/kubernetes/tcp/443';

export class ApiConnections {
  private readonly driver: ApiRelay | undefined;
  private readonly podWorkers: Pick<PodWorkers, 'workers'>;
  private readonly trace: Trace;
  private gateways: readonly Target[] = [];

  constructor(driver: ApiRelay | undefined, podWorkers: Pick<PodWorkers, 'workers'>, trace: Trace) {
    this.driver = driver;
    this.podWorkers = podWorkers;
    this.trace = trace;
  }

  /** Call once the routes are installed, so that a client that connects again reaches another gateway. */
  onRoutes(routes: PortRoutes): void {
    const { clusterIP, port = 0, targets = [] } = routes.get(API_ROUTE) ?? {};
    if (clusterIP === undefined) return;
    const isRouted = (gateway: Target) =>
      targets.some((one) => one.ip === gateway.ip && one.port === gateway.port);
    const withdrawn = this.gateways.filter((gateway) => !isRouted(gateway));
    // The local target is the relay, which closes its own connections.
    this.gateways = targets.filter(({ isLocal }) => !isLocal);
    for (const gateway of withdrawn) {
      const what = `connections to the Kubernetes API at ${gateway.ip}:${gateway.port}`;
      this.driver?.resetConnections?.({ service: { ip: clusterIP, port }, gateway, pods: this.pods() }).then(
        (count) => count > 0 && this.trace.log('info', `reset the ${what}`, { count }),
        (error: unknown) => this.trace.log('warn', `failed to reset the ${what}`, { error: String(error) }),
      );
    }
  }

  private pods(): Map<string, number> {
    const pods = new Map<string, number>();
    for (const { pod, state, isFinished, isReleased } of this.podWorkers.workers()) {
      const { ips: [ip] = [], pid } = state.context.sandbox ?? {};
      // Another pod may have the address of one that has terminated.
      if (ip && pid && !isFinished && !isReleased && !pod.spec?.hostNetwork) pods.set(ip, pid);
    }
    return pods;
  }
}
