// Keeps the routes to the pods of all other nodes: a node is looked at when one of its facts is heard and,
// since facts may be lost, all nodes are every half minute or so and after each reconnection. While the
// cluster is away the routes stay as they are. It decides nothing about routes and reads no object but
// nodes. The node itself is among them, which is how it knows its zone.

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
  /** Called whenever the nodes have been looked at, with the zone of this one. */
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

/** More nodes that changed in one moment are listed rather than asked for one by one. */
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
  /** By name, as they were seen last. */
  private known = new Map<string, Node>();
  /** Nodes of which a fact was heard since. */
  private stale = new Set<string>();
  /** When all are to be listed again; at once when they never were. */
  private listAt = 0;

  constructor(options: PeersOptions) {
    this.options = options;
  }

  /** From now on routes are kept; `podCIDR` is the range of this node's pods. */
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

  /** The way to the cluster is open again. */
  hurry(): void {
    const { random, limits } = this.options;
    if (!this.subscription) return;
    this.listAt = 0;
    this.arm(random.below(limits.reconnectSpreadMs));
  }

  /** The routes stay. */
  stop(): void {
    this.subscription?.unsubscribe();
    this.subscription = undefined;
    this.timer?.cancel();
  }

  /** Other nodes that the cluster has not lost, by all that is known. */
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
    // Half of the usual time up to one and a half, so that nodes do not ask in step.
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

  /** All pages, or nothing: a node on a page not read would lose its route. */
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

  /** What is in the way; once for as long as it is the same. */
  private tell(problems: readonly string[]): void {
    const { node, trace, note } = this.options;
    const message = `Could not create routes to the pods of other nodes: ${problems.join('; ')}`;
    if (problems.length > 0 && this.told !== message) {
      note(nodeReference(node), { type: 'Warning', reason: 'FailedToCreateRoute', message });
      trace.log('warn', message, { node });
    }
    this.told = problems.length > 0 ? message : '';
  }

  /** What is due earlier stays due. */
  private arm(delayMs: number): void {
    const { clock } = this.options;
    const dueAt = clock.monotonic() + Math.max(0, delayMs);
    if (dueAt >= this.dueAt) return;
    this.timer?.cancel();
    this.dueAt = dueAt;
    this.timer = clock.after(Math.max(0, delayMs), () => void this.look());
  }
}

/** That it is lost is told by a fact; what else its agent says of itself may have changed since. */
function isLost({ status }: Node): boolean {
  return findCondition(status?.conditions, 'Ready', 'Unknown') !== undefined;
}

interface NodeList {
  readonly items: Node[];
  readonly metadata?: { readonly continue?: string };
}
