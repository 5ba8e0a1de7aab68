// Starts replicas that freeze around the write of their definition.
import { startKindHosts } from '../../actors/user-kinds/kind-hosts.ts';
import type { KernelWorld } from './kernel-world.ts';

/** How long a replica is frozen between its check and the write, and between the write and its start. */
export interface Freeze {
  readonly beforeMs?: number;
  readonly afterMs?: number;
}

export function startFrozen(world: KernelWorld, name: string, definitions: any[], freeze: Freeze = {}) {
  const own = world.of(name);
  const request = own.bus.request.bind(own.bus);
  let isFirst = true;
  own.bus.request = async (subject, data, options) => {
    if (!isFirst || !Buffer.from(data).includes('object.apply')) return request(subject, data, options);
    isFirst = false;
    await world.clock.sleep(freeze.beforeMs ?? 0);
    return request(subject, data, options).finally(() => world.clock.sleep(freeze.afterMs ?? 0));
  };
  return startKindHosts({ world: own, cluster: 'spec', name, definitions });
}
