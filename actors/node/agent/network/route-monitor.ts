// Probes the routes to other nodes' pods, and reports those that carry no traffic. Heartbeats cannot show this,
// because they use the nodes' own addresses. A round has a fixed maximum size, so in a large cluster nodes take turns.

import { backgroundOf } from '../../../../messaging/background-clock.ts';
import type { PodRoute } from '../../ports/routes.ts';
import { VXLAN_PORT } from '../../ports/routes.ts';
import { type NodeScope, nodeReference } from '../scope.ts';

const INTERVAL_MS = 10_000;
/** Each round probes up to this many routes whose last probe failed, and as many others. */
const ROUTES_PER_ROUND = 16;
const FAILURE_THRESHOLD = 3;
const MAX_NAMED_NODES = 5;

const REMEDIES: Readonly<Record<PodRoute['how'], string>> = {
  direct: 'the network and its firewalls must pass packets with pod addresses',
  vxlan: `UDP port ${VXLAN_PORT} must be open in both directions`,
};

export interface RouteMonitorOptions
  extends Pick<NodeScope, 'node' | 'clock' | 'trace' | 'recordEvent' | 'signal'> {
  /** Returns the routes that should work now, by node name. */
  readonly routes: () => ReadonlyMap<string, PodRoute>;
  /** Resolves to true if the node with this pod CIDR answers. Never rejects. */
  readonly probe: (podCIDR: string) => Promise<boolean>;
  /** Reads the Node, because `routes` can be older than the loss of its machine. Never rejects. */
  readonly isLost: (name: string) => Promise<boolean>;
  /** Called when the report changes, and with undefined when all routes work again. */
  readonly onFailure: (failure: string | undefined) => void;
}

export class RouteMonitor {
  private readonly options: RouteMonitorOptions;
  /** Failures in a row by node name. The node whose last probe is oldest comes first. */
  private readonly failures = new Map<string, number>();
  private reported: string | undefined;

  constructor(options: RouteMonitorOptions) {
    this.options = options;
  }

  /** Runs until the signal is aborted. */
  async run(): Promise<void> {
    const { clock, signal } = this.options;
    await backgroundOf(clock).sleep(INTERVAL_MS, signal);
    while (!signal.aborted) await Promise.all([this.round(), backgroundOf(clock).sleep(INTERVAL_MS, signal)]);
  }

  private async round(): Promise<void> {
    const { failures, options } = this;
    const routes = options.routes();
    for (const name of failures.keys()) if (!routes.has(name)) failures.delete(name);
    for (const name of routes.keys()) if (!failures.has(name)) failures.set(name, 0);
    const due = [
      ...[...failures].filter(([, count]) => count > 0).slice(0, ROUTES_PER_ROUND),
      ...[...failures].filter(([, count]) => count === 0).slice(0, ROUTES_PER_ROUND),
    ];
    await Promise.all(
      due.map(async ([name, count]) => {
        const hasAnswered = await options.probe(routes.get(name)!.podCIDR);
        const isLost = !hasAnswered && count + 1 === FAILURE_THRESHOLD && (await options.isLost(name));
        failures.delete(name);
        failures.set(name, hasAnswered || isLost ? 0 : count + 1);
      }),
    );
    const broken = [...routes].filter(([name]) => failures.get(name)! >= FAILURE_THRESHOLD);
    if (!options.signal.aborted) this.report(broken.length > 0 ? failureText(broken) : undefined);
  }

  private report(message: string | undefined): void {
    const { node, trace, recordEvent, onFailure } = this.options;
    if (message === this.reported) return;
    this.reported = message;
    onFailure(message);
    if (message === undefined) return;
    recordEvent(nodeReference(node), { type: 'Warning', reason: 'PodsUnreachable', message });
    trace.log('warn', message, { node });
  }
}

function failureText(broken: readonly (readonly [string, PodRoute])[]): string {
  const nodes = broken
    .map(([name, { how, via }]) => `${name} (${how === 'vxlan' ? 'VXLAN' : 'direct route'} to ${via})`)
    .sort();
  const more = nodes.length > MAX_NAMED_NODES ? ` and ${nodes.length - MAX_NAMED_NODES} more` : '';
  const remedies = [...new Set(broken.map(([, { how }]) => REMEDIES[how]))].sort().join(', and ');
  return `Cannot reach the pods of ${nodes.slice(0, MAX_NAMED_NODES).join(', ')}${more}: ${remedies}`;
}
