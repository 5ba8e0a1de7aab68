// The Service proxy of one node: watches Services and reconciles the machine's packet rules. Changes that arrive
// together are written together. A failed write is reported and retried with back-off, and rules that another program
// removed are restored. The previous agent's rules stay until the Services have been listed. The routes are computed in
// compile.ts.

import type { PacketRules, Target } from '../../../ports/proxy.ts';
import { Delivery } from '../../api/delivery.ts';
import { type NodeScope, nodeReference } from '../../scope.ts';
import { routesOf } from './compile.ts';
import { RouteTable } from './route-table.ts';

type Surroundings = Pick<NodeScope, 'node' | 'services' | 'clock' | 'trace' | 'note' | 'limits' | 'signal'>;

/** Integrity checks take at most 1/50 of the time, because reading thousands of rules is slow. */
const LOOKS_SHARE = 50;
const API_SERVICE = 'default/kubernetes';

export interface ServiceProxyOptions {
  readonly scope: Surroundings;
  readonly rules: PacketRules;
  /** Called with the reason why Services are not proxied correctly, or with undefined when they are again. */
  readonly onTrouble: (trouble: string | undefined) => void;
}

export class ServiceProxy {
  private readonly options: ServiceProxyOptions;
  private readonly delivery: Delivery;
  private readonly table = new RouteTable();
  /** Services that have changed since they were last compiled. */
  private readonly changed = new Set<string>();
  /** Callers of `settled` that wait for the next write. */
  private waiting: (() => void)[] = [];
  /** This node's pod CIDR. Undefined until it is allocated. */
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

  /** Starts proxying. `podCIDR` is this node's pod CIDR. */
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

  /** Sets the node's zone, which topology hints are matched against. */
  place(zone: string | undefined): void {
    if (this.zone === zone) return;
    this.zone = zone;
    if (!this.stopListening) return;
    const { services, limits } = this.options.scope;
    for (const key of services.keys()) this.changed.add(key);
    this.delivery.changed(limits.packetsSoonMs);
  }

  /** The rules stay in place. */
  stop(): void {
    this.stopListening?.();
    this.delivery.stop();
  }

  /** Resolves when the rules reflect all changes known so far. */
  async settled(): Promise<void> {
    if (this.isKept && !this.isToWrite && this.changed.size === 0) return;
    await new Promise<void>((resolve) => {
      this.waiting.push(resolve);
      // A write that is in progress may not include the latest changes.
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

  /** Checks whether another program has changed the rules. */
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
