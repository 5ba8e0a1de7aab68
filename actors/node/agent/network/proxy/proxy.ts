// Leads the packets of Services on one node: takes in what changes of them, and has the machine's rules follow. Changes
// of one moment are written together; rules that are refused are written again, with growing delay, and what that means
// is said; rules that somebody else has taken away are put back. Until it is known which Services there are, what an
// earlier agent left stays. Where packets go is decided in compile.ts.

import type { PacketRules, Target } from '../../../ports/proxy.ts';
import { Delivery } from '../../api/delivery.ts';
import { type NodeScope, nodeReference } from '../../scope.ts';
import { routesOf } from './compile.ts';
import { RouteTable } from './route-table.ts';

type Surroundings = Pick<NodeScope, 'node' | 'services' | 'clock' | 'trace' | 'note' | 'limits' | 'signal'>;

/** Of the time, looks take at most one part in so many: many thousand rules are not read in a moment. */
const LOOKS_SHARE = 50;
const API_SERVICE = 'default/kubernetes';

export interface ServiceProxyOptions {
  readonly scope: Surroundings;
  readonly rules: PacketRules;
  /** Why packets are not led as they should be; undefined: they are. */
  readonly onTrouble: (trouble: string | undefined) => void;
}

export class ServiceProxy {
  private readonly options: ServiceProxyOptions;
  private readonly delivery: Delivery;
  private readonly table = new RouteTable();
  /** Services of which something has changed since they were looked at. */
  private readonly changed = new Set<string>();
  /** Who waits for what is known by now to be written. */
  private waiting: (() => void)[] = [];
  /** The range of this node's pods; undefined before there is one. */
  private own: string | undefined;
  private apiRelay: Target | undefined;
  private zone: string | undefined;
  private stopListening: (() => void) | undefined;
  private isToWrite = true;
  private isToLook = false;
  private lookedMs = 0;
  private isKept = false;
  private trouble: string | undefined;
  private undone = '';

  constructor(options: ServiceProxyOptions) {
    const { clock, limits } = options.scope;
    this.options = options;
    this.delivery = new Delivery({ clock, limits, send: () => this.follow() });
  }

  /** From now on packets are led; `podCIDR` is the range of this node's pods. */
  open(podCIDR: string, apiRelay?: Target): void {
    const isFirst = this.own === undefined;
    if (this.own === podCIDR) return;
    this.own = podCIDR;
    this.apiRelay = apiRelay;
    if (apiRelay) this.changed.add(API_SERVICE);
    this.isToWrite = true;
    if (isFirst) void this.begin();
    else if (this.stopListening) this.delivery.changed(0);
  }

  /** From now on the node is in this zone: Services may prefer pods that are near. */
  place(zone: string | undefined): void {
    if (this.zone === zone) return;
    this.zone = zone;
    if (!this.stopListening) return;
    const { services, limits } = this.options.scope;
    for (const key of services.keys()) this.changed.add(key);
    this.delivery.changed(limits.packetsSoonMs);
  }

  /** The rules stay. */
  stop(): void {
    this.stopListening?.();
    this.delivery.stop();
  }

  /** Resolves when packets go where everything that is known by now says. */
  async settled(): Promise<void> {
    if (this.isKept && !this.isToWrite && this.changed.size === 0) return;
    await new Promise<void>((resolve) => {
      this.waiting.push(resolve);
      // What is being written now may be older.
      if (this.stopListening) this.delivery.changed(this.options.scope.limits.packetsSoonMs);
    });
  }

  private async begin(): Promise<void> {
    const { services, signal, clock, limits } = this.options.scope;
    await services.known(signal);
    if (signal.aborted) return;
    this.stopListening = services.onChange((key) => {
      this.changed.add(key);
      this.delivery.changed(limits.packetsSoonMs);
    });
    for (const key of services.keys()) this.changed.add(key);
    this.delivery.changed(0);
    while (!signal.aborted) {
      await clock.sleep(Math.max(limits.packetsLookMs, LOOKS_SHARE * this.lookedMs), signal);
      this.isToLook = true;
      this.delivery.changed(0);
    }
  }

  private async follow(): Promise<void> {
    const { waiting } = this;
    this.waiting = [];
    this.compile();
    try {
      await this.look();
      await this.write();
    } catch (error) {
      this.isToWrite = true;
      this.waiting.push(...waiting);
      this.tell((error as Error).message);
      throw error;
    }
    this.tell(undefined);
    for (const resolve of waiting) resolve();
  }

  private compile(): void {
    const { services, node, note } = this.options.scope;
    for (const key of this.changed) {
      const service = services.service(key);
      const compiled = service
        ? routesOf(
            service,
            services.slices(key),
            node,
            this.zone,
            key === API_SERVICE ? this.apiRelay : undefined,
          )
        : { routes: [], problems: [] };
      const before = this.table.problems(key);
      if (this.table.set(key, compiled)) this.isToWrite = true;
      for (const message of compiled.problems.filter((problem) => !before.includes(problem))) {
        const { name, namespace = 'default', uid = '' } = service!.metadata;
        const about = { kind: 'Service', apiVersion: 'v1', namespace, name, uid };
        note(about, { type: 'Warning', reason: 'PortNotLed', message });
      }
    }
    this.changed.clear();
  }

  /** Whether somebody else has been at the rules. */
  private async look(): Promise<void> {
    if (!this.isToLook || !this.isKept) return;
    this.isToLook = false;
    const { clock } = this.options.scope;
    const since = clock.monotonic();
    const isIntact = await this.options.rules.isIntact();
    this.lookedMs = clock.monotonic() - since;
    if (isIntact) return;
    this.isToWrite = true;
    this.say('ServiceRulesRestored', 'Restoring pod and Service network rules that another program changed');
  }

  private async write(): Promise<void> {
    if (!this.isToWrite) return;
    this.isToWrite = false;
    this.isKept = false;
    const undone = (await this.options.rules.keep(this.own!, this.table.routes())).join('; ');
    this.isKept = true;
    if (undone !== '' && undone !== this.undone) this.say('ServiceRulesIncomplete', undone);
    this.undone = undone;
  }

  private tell(trouble: string | undefined): void {
    if (this.trouble === trouble || this.options.scope.signal.aborted) return;
    this.trouble = trouble;
    this.options.onTrouble(trouble);
    if (trouble !== undefined) this.say('ServiceRulesFailed', `Cannot proxy Services: ${trouble}`);
  }

  private say(reason: string, message: string): void {
    const { node, note, trace } = this.options.scope;
    note(nodeReference(node), { type: 'Warning', reason, message });
    trace.log('warn', message, { node });
  }
}
