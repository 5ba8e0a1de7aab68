// Effects of the Service actor: allocates and releases IPs and ports. All are idempotent.
//
// `service.balanced` reports the load balancer IP and node that were assigned. `surplus` lists the allocations that are
// no longer needed.
import type { EffectScope } from '../machines/index.ts';
import type { EffectsOf } from '../resources/index.ts';
import { objectBucket } from '../runtime/index.ts';
import { type AllocationHolder, releaseAllocation, tryAllocate } from './allocation-records.ts';
import { freeLeaked } from './leak-detector.ts';
import type { serviceMachine } from './machine.ts';

const bucketOf = ({ world, cluster }: EffectScope) => objectBucket({ world, cluster });
const holderOf = ({ self, uid }: EffectScope): AllocationHolder => ({
  namespace: self.namespace,
  service: self.name,
  uid,
});

export const serviceEffects: EffectsOf<typeof serviceMachine> = {
  async allocateAddress({ addresses, node }, scope) {
    const bucket = await bucketOf(scope);
    for (const address of addresses) {
      const allocation = await tryAllocate(bucket, 'balancer', address, holderOf(scope));
      if (allocation) return { type: 'service.balanced', balanced: { address, node } };
    }
    return undefined;
  },
  async release({ surplus }, scope) {
    const bucket = await bucketOf(scope);
    await Promise.all(surplus.map((held) => releaseAllocation(bucket, held, holderOf(scope), scope.fence)));
    return { type: 'service.released', released: surplus };
  },
  async freeLeaked({ leaked }, scope) {
    const bucket = await bucketOf(scope);
    for (const record of leaked) await freeLeaked(bucket, record);
    return undefined;
  },
};
