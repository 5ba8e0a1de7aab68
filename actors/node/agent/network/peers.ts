// Maintains the routes to the pods of all other nodes. It fetches a Node when a fact about it arrives. Because facts
// can be lost, it also lists all Nodes about every 30 seconds and after each reconnect. Routes stay unchanged while the
// cluster is unreachable. It reads only Nodes, including its own for the zone, and routes.ts computes the routes.

import type { Bus, Clock, Random, Subscription, Timer, Trace } from '../../../../messaging/ports.ts';
import { parseFact } from '../../../../messaging/subjects.ts';
import { backOff } from '../../../../schemas/back-off.ts';
import { findCondition } from '../../../../schemas/conditions.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import type { Node } from '../../../../schemas/node.ts';
import { doubles, type PodRoutes, routesWanted } from '../../drivers/network/routes.ts';
import type { Wire } from '../api/wire.ts';
import type { AgentLimits } from '../limits.ts';
import type { Note } from '../scope.ts';
import { nodeReference } from '../scope.ts';

export interface PeersOptions {
  readonly node: string;
  /** The machine's InternalIP. */
  readonly address: string;
  readonly routes: PodRoutes;
  /** Called with this node's zone after every refresh of the Nodes. */
  readonly onZone: (zone: string | undefined) => void;
  readonly wire: Wire;
  readonly bus: Bus;
  readonly clock: Clock;
  readonly random: Random;
  readonly trace: Trace;
  readonly note: Note;
  readonly limits: Pick<
    AgentLimits,
    'referenceMs' | 'reconnectSpreadMs' | 'routesSoonMs' | 'repeatFirstMs' | 'repeatMostMs'
  >;
}

/** If more Nodes than this changed at once, list them all instead of fetching each. */
const MOST_ASKED = 16;
const ZONE = 'topology.kubernetes.io/zone';

export class Peers {
  private readonly options: PeersOptions;
  private subscription: Subscription | undefined;
  private timer: Timer | undefined;
  private dueAt = Number.POSITIVE_INFINITY;
  private own = '';
  private isLooking = false;
  private failures = 0;
  private told = '';
  /** The last seen Nodes, by name. */
  private known = new Map<string, Node>();
  /** Nodes with a fact since they were last fetched. */
  private stale = new Set<string>();
  /** When the next full list is due. 0 means immediately. */
  private listAt = 0;

  constructor(options: PeersOptions) {
    this.options = options;
  }

  /** Starts maintaining routes. `podCIDR` is this node's pod CIDR. */
  start(podCIDR: string): void {
    this.own = podCIDR;
    const { bus, wire } = this.options;
    this.subscription ??= bus.subscribe(wire.subjects.facts('nodes._.*'), ({ subject }) => {
      this.stale.add(parseFact(subject).name);
      this.arm(this.options.limits.routesSoonMs);
    });
    this.listAt = 0;
    this.arm(0);
  }

  /** Schedules a full list after a reconnect, with jitter. */
  hurry(): void {
    const { random, limits } = this.options;
    if (!this.subscription) return;
    this.listAt = 0;
    this.arm(random.below(limits.reconnectSpreadMs));
  }

  /** Stops watching Nodes and leaves the routes installed. */
  stop(): void {
    this.subscription?.unsubscribe();
    this.subscription = undefined;
    this.timer?.cancel();
  }

  /** Returns the other nodes that were not unreachable when last seen. */
  present(): string[] {
    const others = [...this.known.values()].filter(({ metadata }) => metadata.name !== this.options.node);
    return others.filter((node) => !isLost(node)).map(({ metadata }) => metadata.name);
  }

  private async look(): Promise<void> {
    this.dueAt = Number.POSITIVE_INFINITY;
    if (this.isLooking || !this.subscription) return;
    const { trace, limits } = this.options;
    this.isLooking = true;
    try {
      await this.learn();
      const { node, onZone } = this.options;
      onZone(this.known.get(node)?.metadata.labels?.[ZONE]);
      await this.keep();
      this.failures = 0;
    } catch (error) {
      this.failures += 1;
      this.listAt = 0;
      trace.log('debug', 'routes to the pods of other nodes: tried again', { error: String(error) });
    }
    this.isLooking = false;
    if (!this.subscription) return;
    const { failures } = this;
    if (failures > 0) this.arm(backOff(failures - 1, limits.repeatFirstMs, limits.repeatMostMs));
    else if (this.stale.size > 0) this.arm(limits.routesSoonMs);
    else this.arm(this.listAt - this.options.clock.monotonic());
  }

  private async learn(): Promise<void> {
    const { clock, random, limits } = this.options;
    const { stale } = this;
    this.stale = new Set();
    if (clock.monotonic() < this.listAt && stale.size <= MOST_ASKED) {
      for (const name of stale) await this.ask(name);
      return;
    }
    this.known = new Map((await this.nodes()).map((node) => [node.metadata.name, node]));
    // Jitter between 0.5 and 1.5 times the interval, so that nodes do not list at the same time.
    this.listAt = clock.monotonic() + limits.referenceMs / 2 + random.below(limits.referenceMs);
  }

  private async ask(name: string): Promise<void> {
    try {
      const id = { plural: 'nodes', namespace: '', name };
      this.known.set(name, (await this.options.wire.ask('get', id)) as Node);
    } catch (error) {
      if (!hasCode(error, 'NOT_FOUND')) throw error;
      this.known.delete(name);
    }
  }

  /** Lists all pages or fails, because a Node on a missing page would lose its route. */
  private async nodes(): Promise<Node[]> {
    const id = { plural: 'nodes', namespace: '', name: '' };
    const nodes: Node[] = [];
    for (let mark: string | undefined; ; ) {
      const page = (await this.options.wire.ask('list', id, undefined, { continue: mark })) as NodeList;
      if (!Array.isArray(page.items)) throw new Error('the response is not a list');
      nodes.push(...page.items);
      mark = page.metadata?.continue;
      if (mark === undefined) return nodes;
    }
  }

  private async keep(): Promise<void> {
    const { node, address, routes } = this.options;
    const nodes = [...this.known.values()];
    const problems: string[] = [];
    try {
      const segments = await routes.segments();
      const wanted = routesWanted(nodes, { node, address, segments, podNetwork: routes.podNetwork });
      await routes.keep(this.own, wanted);
      const foreign = await routes.foreign(wanted.map(({ podCIDR }) => podCIDR));
      if (foreign.length > 0) problems.push(`conflicting routes take precedence: ${foreign.join(', ')}`);
    } catch (error) {
      this.tell([(error as Error).message]);
      throw error;
    }
    const present = nodes.filter((one) => !isLost(one));
    const same = doubles(present, { node, address }).sort().join(', ');
    const how = 'give each machine a unique address with --node-ip';
    if (same) problems.push(`this node's address, ${address}, is also used by ${same}: ${how}`);
    this.tell(problems);
  }

  /** Records an Event for the problems, unless they are the same as last time. */
  private tell(problems: readonly string[]): void {
    const { node, trace, note } = this.options;
    const message = `Could not create routes to the pods of other nodes: ${problems.join('; ')}`;
    if (problems.length > 0 && this.told !== message) {
      note(nodeReference(node), { type: 'Warning', reason: 'FailedToCreateRoute', message });
      trace.log('warn', message, { node });
    }
    this.told = problems.length > 0 ? message : '';
  }

  /** Schedules a reconcile, unless an earlier one is already scheduled. */
  private arm(delayMs: number): void {
    const { clock } = this.options;
    const dueAt = clock.monotonic() + Math.max(0, delayMs);
    if (dueAt >= this.dueAt) return;
    this.timer?.cancel();
    this.dueAt = dueAt;
    this.timer = clock.after(Math.max(0, delayMs), () => void this.look());
  }
}

/** Checks only for Ready=Unknown, which a fact announces. The rest of the cached status may be stale. */
function isLost({ status }: Node): boolean {
  return findCondition(status?.conditions, 'Ready', 'Unknown') !== undefined;
}

interface NodeList {
  readonly items: Node[];
  readonly metadata?: { readonly continue?: string };
}
