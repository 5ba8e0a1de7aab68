// A host and services that run users' kinds, on a manual clock.

import { decodeRecord } from '../../actors/runtime/index.ts';
import { startKindHosts } from '../../actors/user-kinds/kind-hosts.ts';
import type { ActorDefinition } from '../../index.ts';
import { KernelWorld } from './kernel-world.ts';
import { POD_KINDS } from './kind-sets.ts';

/** The stored record under this key. */
export async function recordAt(world: KernelWorld, key: string) {
  const read = async () => (await world.network.store('reader').bucket('troupe_spec')).get(key);
  const entry = await world.clock.until(read());
  return entry?.operation === 'put' ? decodeRecord(entry.value, key) : undefined;
}

export async function startKinds(...definitions: ActorDefinition[]) {
  const world = new KernelWorld().withKinds(POD_KINDS);
  await world.host('h1');
  /** Waits for the work, and then lets its consequences happen. */
  const run = async <T>(work: Promise<T>) => {
    const result = await world.clock.until(work);
    await world.clock.advance(500);
    return result;
  };
  const serve = (name: string, kinds = definitions) =>
    run(startKindHosts({ world: world.of(name), cluster: 'spec', name, definitions: kinds }));
  return { world, run, serve, api: world.client(), service: await serve('s1') };
}
