// In-memory PacketRules adapter: stores the routes and computes the verdict for a packet.

import type { PacketRules, PortRoute, PortRoutes, Target } from '../../actors/node/ports/proxy.ts';
import type { Clock, Random } from '../../messaging/ports.ts';
import { type NodeNetwork, type Packet, type PacketVerdict, packetVerdictOf } from './verdict.ts';

export interface MemoryRulesOptions extends NodeNetwork {
  readonly clock: Clock;
  readonly random: Random;
}

export class MemoryPacketRules implements PacketRules {
  private readonly options: MemoryRulesOptions;
  private installed: PortRoutes = new Map();
  private isUnmodified = true;
  /** Session affinity entries, by route and client. */
  private readonly affinities = new Map<string, { readonly target: Target; readonly until: number }>();

  constructor(options: MemoryRulesOptions) {
    this.options = options;
  }

  async reconcile(_ownCIDR: string, routes: PortRoutes): Promise<readonly string[]> {
    this.installed = new Map(routes);
    this.isUnmodified = true;
    return [];
  }

  async isIntact(): Promise<boolean> {
    return this.isUnmodified;
  }

  get routes(): PortRoutes {
    return this.installed;
  }

  /** Simulates another program flushing the ruleset. */
  flush(): void {
    this.installed = new Map();
    this.isUnmodified = false;
  }

  /** Returns the verdict for the first packet of a connection. */
  verdict(packet: Packet): PacketVerdict {
    return packetVerdictOf(this.installed, packet, this.options, (...picked) => this.choose(...picked));
  }

  private choose({ id, affinitySeconds }: PortRoute, from: string, targets: readonly Target[]): Target {
    const { clock, random } = this.options;
    const picked = targets[random.below(targets.length)]!;
    if (affinitySeconds === undefined) return picked;
    const key = `${id} ${from}`;
    const affinity = this.affinities.get(key);
    const same = ({ ip, port }: Target) => ip === affinity?.target.ip && port === affinity.target.port;
    const sticky = affinity && clock.monotonic() < affinity.until ? targets.find(same) : undefined;
    const target = sticky ?? picked;
    this.affinities.set(key, { target, until: clock.monotonic() + affinitySeconds * 1_000 });
    return target;
  }
}
