// In-memory PacketRules adapter: stores the routes and computes the verdict for a packet.
import type { Clock, Random } from '../../../../messaging/ports.ts';
import type { PacketRules, PortRoute, PortRoutes, Target } from '../../ports/proxy.ts';
import { type Packet, type PacketPlace, type Verdict, verdictOn } from './verdict.ts';

export interface MemoryRulesOptions extends PacketPlace {
  readonly clock: Clock;
  readonly random: Random;
}

export class MemoryPacketRules implements PacketRules {
  private readonly options: MemoryRulesOptions;
  private kept: PortRoutes = new Map();
  private isWhole = true;
  /** Session affinity entries, by route and client. */
  private readonly stays = new Map<string, { readonly target: Target; readonly until: number }>();

  constructor(options: MemoryRulesOptions) {
    this.options = options;
  }

  async keep(_own: string, routes: PortRoutes): Promise<readonly string[]> {
    this.kept = new Map(routes);
    this.isWhole = true;
    return [];
  }

  async isIntact(): Promise<boolean> {
    return this.isWhole;
  }

  get routes(): PortRoutes {
    return this.kept;
  }

  /** Simulates another program flushing the ruleset. */
  flush(): void {
    this.kept = new Map();
    this.isWhole = false;
  }

  /** Returns the verdict for the first packet of a connection. */
  verdict(packet: Packet): Verdict {
    return verdictOn(this.kept, packet, this.options, (...drawn) => this.choose(...drawn));
  }

  private choose({ id, affinitySeconds }: PortRoute, from: string, targets: readonly Target[]): Target {
    const { clock, random } = this.options;
    const drawn = targets[random.below(targets.length)]!;
    if (affinitySeconds === undefined) return drawn;
    const key = `${id} ${from}`;
    const stay = this.stays.get(key);
    const same = ({ ip, port }: Target) => ip === stay?.target.ip && port === stay.target.port;
    const known = stay && clock.monotonic() < stay.until ? targets.find(same) : undefined;
    const target = known ?? drawn;
    this.stays.set(key, { target, until: clock.monotonic() + affinitySeconds * 1_000 });
    return target;
  }
}
