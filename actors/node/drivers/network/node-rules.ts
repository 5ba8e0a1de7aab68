// What a node has in the packet filter of its machine for all its pods: what leads packets of Services, and what lets
// pods out of the cluster. Whoever empties the filter takes away both, so they are looked at, and put back, together.
import type { PacketRules, PortRoutes } from '../../ports/proxy.ts';
import type { Masquerade } from './masquerade.ts';

export class NodeRules implements PacketRules {
  private readonly services: PacketRules;
  private readonly masquerade: Masquerade;

  constructor(services: PacketRules, masquerade: Masquerade) {
    this.services = services;
    this.masquerade = masquerade;
  }

  async keep(own: string, routes: PortRoutes): Promise<readonly string[]> {
    // What is refused of one does not keep the other from being written.
    const [led, masked] = await Promise.allSettled([
      this.services.keep(own, routes),
      this.masquerade.keep(own),
    ]);
    if (led.status === 'rejected') {
      // Perhaps because the filter is empty: then the next attempt is to write both.
      await this.masquerade.isIntact();
      throw led.reason;
    }
    if (masked.status === 'rejected') throw masked.reason;
    return led.value;
  }

  async isIntact(): Promise<boolean> {
    const intact = await Promise.all([this.services.isIntact(), this.masquerade.isIntact()]);
    return intact.every(Boolean);
  }
}
