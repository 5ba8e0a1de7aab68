// Two hosts and a service whose views keep only a few idle actors, and a kind with more actors than that.
import { assign, createMachine } from 'xstate';
import type { View } from '../../actors/runtime/index.ts';
import { startKindHosts } from '../../actors/user-kinds/kind-hosts.ts';
import { type ActorDefinition, defineKind } from '../../index.ts';
import { KernelWorld } from './kernel-world.ts';
import { BASE_KINDS } from './kind-sets.ts';

export const CARTS = 'carts_spec_dev';
/** About 16 carts stay whole, and one or two of a larger kind. */
export const FEW_IDLE = { idleRecordBytes: 20_000, shards: 8 };
export const REMINDER_MS = 30_000;

export function cartKind(states: object = {}) {
  return defineKind({
    group: 'spec.dev',
    kind: 'Cart',
    machine: createMachine({
      id: 'cart',
      context: { items: 0 },
      initial: 'open',
      on: {
        add: { actions: assign({ items: ({ context }) => context.items + 1 }) },
        leave: '.left',
        pay: '.paid',
      },
      states: { open: {}, left: { after: { [REMINDER_MS]: 'reminded' } }, reminded: {}, paid: {}, ...states },
    }),
  });
}

export const Cart = cartKind();
export const cartNames = (count: number) => Array.from({ length: count }, (_, at) => `c${100 + at}`);
export const heldIn = (view: View) => view.count(CARTS);

export async function startCarts(count = 60) {
  const world = new KernelWorld().withKinds(BASE_KINDS);
  const host = async (name: string) => await world.host(name, { limits: FEW_IDLE });
  const hosts = [await host('h1'), await host('h2')];
  const api = world.client();
  const run = async <T>(work: Promise<T>) => {
    const result = await world.clock.until(work);
    await world.clock.advance(200);
    return result;
  };
  const serve = (name: string, definitions: ActorDefinition[] = [Cart]) =>
    run(startKindHosts({ world: world.of(name), cluster: 'spec', name, definitions, limits: FEW_IDLE }));
  const service = await serve('s1');
  const send = (name: string, type: string) => api.actor(Cart, name).send({ type } as never);
  const sendAll = (names: string[], type: string) => run(Promise.all(names.map((name) => send(name, type))));
  await sendAll(cartNames(count), 'add');
  /** Writes other carts, so that the views drop the ones that were written before. */
  const displace = () => sendAll(cartNames(count).slice(-5), 'add');
  const list = async (options: object = {}) => (await run(api.list('carts', options))).items as any[];
  const views = () => hosts.map(({ kernel }) => kernel.view);
  return { world, api, run, host, hosts, views, serve, service, send, sendAll, displace, list };
}
