// Maintains the routes to the pods of all other nodes. It fetches a Node when a fact about it arrives. Because facts
// can be lost, it also lists all Nodes about every 30 seconds and after each reconnect. Routes stay unchanged while the
// cluster is unreachable. It reads only Nodes, including its own for the zone. desired-routes.ts computes the routes.
// `routes.foreign` lists conflicting routes. Limits: `resyncMs` is the list interval, `routesDebounceMs` batches Node
// changes, and `retryInitialMs` and `retryMaxMs` bound the retry back-off.

import { backgroundOf } from '../../../../messaging/background-clock.ts';
import type { Bus, Clock, Random, Subscription, Timer, Trace } from '../../../../messaging/ports.ts';
import { parseFact } from '../../../../messaging/subjects.ts';
import { backOff } from '../../../../schemas/back-off.ts';
import { findCondition, isConditionTrue } from '../../../../schemas/conditions.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import { HEARTBEAT_LATE, type Node } from '../../../../schemas/node.ts';
import type { PodRoute, PodRoutes } from '../../ports/routes.ts';
import type { AgentClient } from '../api/agent-client.ts';
import type { AgentLimits } from '../limits.ts';
import type { RecordEvent } from '../scope.ts';
import { nodeReference } from '../scope.ts';
import { desiredPodRoutes, nodesWithSameAddress } from './desired-routes.ts';
import type { SavedRoutes } from './saved-routes.ts';

export interface PeersOptions {
  readonly node: string;
  /** The computer's InternalIP. */
  readonly address: string;
  readonly routes: PodRoutes;
  readonly saved?: SavedRoutes;
  /** Called after every refresh of the Nodes, with this node's zone and whether there is no other Node. */
  readonly onRefreshed: (zone: string | undefined, isOnlyNode: boolean) => void;
  readonly client: AgentClient;
  readonly bus: Bus;
  readonly clock: Clock;
  readonly random: Random;
  readonly trace: Trace;
  readonly recordEvent: RecordEvent;
  readonly limits: Pick<
    AgentLimits,
    'resyncMs' | 'reconnectSpreadMs' | 'routesDebounceMs' | 'retryInitialMs' | 'retryMaxMs'
  >;
}

/** If more Nodes than this changed at once, list them all instead of fetching each. */
const MAX_INDIVIDUAL_GETS = 16;
const ZONE = 'topology.kubernetes.io/zone';

export class Peers {
  private readonly options: PeersOptions;
  private subscription: Subscription | undefined;
  private timer: Timer | undefined;
  private dueAt = Number.POSITIVE_INFINITY;
  private podCIDR = '';
  private isReconciling = false;
  private failures = 0;
  private lastWarning = '';
  /** The last seen Nodes, by name. */
  private nodesByName = new Map<string, Node>();
  /** The last computed routes, by pod CIDR. */
  private routesByCidr = new Map<string, PodRoute>();
  /** Nodes with a fact since they were last fetched. */
  private stale = new Set<string>();
  /** When the next full list is due. 0 means immediately. */
  private listAt = 0;

  constructor(options: PeersOptions) {
    this.options = { ...options, clock: backgroundOf(options.clock) };
  }

  /** Starts maintaining routes. `podCIDR` is this node's pod CIDR. */
  start(podCIDR: string): void {
    this.podCIDR = podCIDR;
    const { bus, client } = this.options;
    this.subscription ??= bus.subscribe(client.subjects.facts('nodes._.*'), ({ subject }) => {
      this.stale.add(parseFact(subject).name);
      this.schedule(this.options.limits.routesDebounceMs);
    });
    this.listAt = 0;
    this.schedule(0);
  }

  /** Schedules a full list after a reconnect, with jitter. */
  onReconnect(): void {
    const { random, limits } = this.options;
    if (!this.subscription) return;
    this.listAt = 0;
    this.schedule(random.below(limits.reconnectSpreadMs));
  }

  /** Stops watching Nodes and leaves the routes installed. */
  stop(): void {
    this.subscription?.unsubscribe();
    this.subscription = undefined;
    this.timer?.cancel();
  }

  /** Returns the other nodes that were not unreachable when last seen. */
  reachableNodes(): string[] {
    const others = [...this.nodesByName.values()].filter(
      ({ metadata }) => metadata.name !== this.options.node,
    );
    return others.filter((node) => !isUnreachable(node)).map(({ metadata }) => metadata.name);
  }

  /** Returns the routes to ready nodes, by name. A node without a Service proxy has no bridge, and is omitted. */
  routesToProbe(): Map<string, PodRoute> {
    const routes = new Map<string, PodRoute>();
    for (const [name, { spec, status }] of this.nodesByName) {
      const route = this.routesByCidr.get(spec?.podCIDR ?? '');
      if (route && isLive(status) && status?.nodeInfo?.kubeProxyVersion) routes.set(name, route);
    }
    return routes;
  }

  /** Whether the node is late, unready or deleted now. No fact announces a late node. False if no host answers. */
  isLost(name: string): Promise<boolean> {
    return this.readNode(name).then(
      ({ status }) => !isLive(status),
      (error: unknown) => hasCode(error, 'NOT_FOUND'),
    );
  }

  private async reconcile(): Promise<void> {
    this.dueAt = Number.POSITIVE_INFINITY;
    if (this.isReconciling || !this.subscription) return;
    const { trace, limits } = this.options;
    this.isReconciling = true;
    try {
      await this.refreshNodes();
      const { node, onRefreshed } = this.options;
      const own = this.nodesByName.get(node);
      onRefreshed(own?.metadata.labels?.[ZONE], this.nodesByName.size === (own ? 1 : 0));
      await this.syncRoutes();
      this.failures = 0;
    } catch (error) {
      this.failures += 1;
      this.listAt = 0;
      trace.log('debug', 'retrying the routes to other nodes', { error: String(error) });
      if (this.subscription) await this.options.saved?.restore(this.options.routes, this.podCIDR);
    }
    this.isReconciling = false;
    if (!this.subscription) return;
    const { failures } = this;
    if (failures > 0) this.schedule(backOff(failures - 1, limits.retryInitialMs, limits.retryMaxMs));
    else if (this.stale.size > 0) this.schedule(limits.routesDebounceMs);
    else this.schedule(this.listAt - this.options.clock.monotonic());
  }

  private async refreshNodes(): Promise<void> {
    const { clock, random, limits } = this.options;
    const { stale } = this;
    this.stale = new Set();
    if (clock.monotonic() < this.listAt && stale.size <= MAX_INDIVIDUAL_GETS) {
      for (const name of stale) await this.fetchNode(name);
      return;
    }
    this.nodesByName = new Map((await this.listNodes()).map((node) => [node.metadata.name, node]));
    // Jitter between 0.5 and 1.5 times the interval, so that nodes do not list at the same time.
    this.listAt = clock.monotonic() + limits.resyncMs / 2 + random.below(limits.resyncMs);
  }

  private async readNode(name: string): Promise<Node> {
    return (await this.options.client.callApi('get', { plural: 'nodes', namespace: '', name })) as Node;
  }

  private async fetchNode(name: string): Promise<void> {
    try {
      this.nodesByName.set(name, await this.readNode(name));
    } catch (error) {
      if (!hasCode(error, 'NOT_FOUND')) throw error;
      this.nodesByName.delete(name);
    }
  }

  /** Lists all pages or fails, because a Node on a missing page would lose its route. */
  private async listNodes(): Promise<Node[]> {
    const id = { plural: 'nodes', namespace: '', name: '' };
    const nodes: Node[] = [];
    for (let continueToken: string | undefined; ; ) {
      const page = (await this.options.client.callApi('list', id, undefined, {
        continue: continueToken,
      })) as NodeList;
      if (!Array.isArray(page.items)) throw new Error('the response is not a list');
      nodes.push(...page.items);
      continueToken = page.metadata?.continue;
      if (continueToken === undefined) return nodes;
    }
  }

  private async syncRoutes(): Promise<void> {
    const { node, address, routes } = this.options;
    const nodes = [...this.nodesByName.values()];
    const problems: string[] = [];
    try {
      const segments = await routes.segments();
      const allowedRanges = routes.allowedRanges && (await routes.allowedRanges());
      const { podNetwork } = routes;
      const desired = desiredPodRoutes(nodes, { node, address, segments, allowedRanges, podNetwork });
      this.routesByCidr = new Map(desired.map((route) => [route.podCIDR, route]));
      await this.options.saved?.save(desired);
      await routes.reconcile(this.podCIDR, desired);
      const foreign = await routes.foreign(desired.map(({ podCIDR }) => podCIDR));
      if (foreign.length > 0) problems.push(`conflicting routes take precedence: ${foreign.join(', ')}`);
    } catch (error) {
      this.reportProblems([(error as Error).message]);
      throw error;
    }
    const present = nodes.filter((one) => !isUnreachable(one));
    const duplicates = nodesWithSameAddress(present, { node, address }).sort().join(', ');
    const fix = 'give each machine a unique address with --node-ip';
    if (duplicates) problems.push(`this node's address, ${address}, is also used by ${duplicates}: ${fix}`);
    this.reportProblems(problems);
  }

  /** Records an Event for the problems, unless they are the same as last time. */
  private reportProblems(problems: readonly string[]): void {
    const { node, trace, recordEvent } = this.options;
    const message = `Could not create routes to the pods of other nodes: ${problems.join('; ')}`;
    if (problems.length > 0 && this.lastWarning !== message) {
      recordEvent(nodeReference(node), { type: 'Warning', reason: 'FailedToCreateRoute', message });
      trace.log('warn', message, { node });
    }
    this.lastWarning = problems.length > 0 ? message : '';
  }

  /** Schedules a reconcile, unless an earlier one is already scheduled. */
  private schedule(delayMs: number): void {
    const { clock } = this.options;
    const dueAt = clock.monotonic() + Math.max(0, delayMs);
    if (dueAt >= this.dueAt) return;
    this.timer?.cancel();
    this.dueAt = dueAt;
    this.timer = clock.after(Math.max(0, delayMs), () => void this.reconcile());
  }
}

function isLive(status: Node['status']): boolean {
  return isConditionTrue(status?.conditions, 'Ready') && !isConditionTrue(status?.conditions, HEARTBEAT_LATE);
}

/** Checks only for Ready=Unknown, which a fact announces. The rest of the cached status may be stale. */
function isUnreachable({ status }: Node): boolean {
  return findCondition(status?.conditions, 'Ready', 'Unknown') !== undefined;
}

interface NodeList {
  readonly items: Node[];
  readonly metadata?: { readonly continue?: string };
}
