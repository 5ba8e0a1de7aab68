// Combines a node's Service rules and its masquerade rule. Flushing the ruleset removes both, so they are checked and
// restored together.
import type { PacketRules, PortRoutes } from '../../actors/node/ports/proxy.ts';
import type { Masquerade } from './masquerade.ts';

export class NodeRules implements PacketRules {
  private readonly services: PacketRules;
  private readonly masquerade: Masquerade;

  constructor(services: PacketRules, masquerade: Masquerade) {
    this.services = services;
    this.masquerade = masquerade;
  }

  async reconcile(ownCIDR: string, routes: PortRoutes): Promise<readonly string[]> {
    // A failure of one must not prevent writing the other.
    const [serviceResult, masqueradeResult] = await Promise.allSettled([
      this.services.reconcile(ownCIDR, routes),
      this.masquerade.apply(ownCIDR),
    ]);
    if (serviceResult.status === 'rejected') {
      // The ruleset may have been flushed. Check the masquerade table, so that the next attempt rewrites both.
      await this.masquerade.isIntact();
      throw serviceResult.reason;
    }
    if (masqueradeResult.status === 'rejected') throw masqueradeResult.reason;
    return serviceResult.value;
  }

  async isIntact(): Promise<boolean> {
    const intact = await Promise.all([this.services.isIntact(), this.masquerade.isIntact()]);
    return intact.every(Boolean);
  }
}
