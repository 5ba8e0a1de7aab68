// A release that drops a kind with actors and adds another may be a renaming.
import { defineHandlers } from 'troupe/actors';
import { startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { startKinds } from '../../support/user-kinds.ts';

const define = (kind: string, field = 'cents'): any =>
  defineHandlers({ kind, state: { [field]: 0 }, mutations: { touch() {} } });
const [Cart, Basket, User, Invoice] = [
  define('Cart'),
  define('Basket'),
  define('User', 'age'),
  define('Invoice', 'due'),
];
const REFUSAL = 'drops carts.actors.troupe.dev, which has actors';

async function start(kinds: any[], { service = 'shop', hasActors = true } = {}) {
  const { world, run, api } = await startKinds(define('Other', 'other'));
  let replicas = 0;
  const add = (definitions: any[], name = service) => {
    const options = { cluster: 'spec', name: `r${++replicas}`, service: name || undefined, definitions };
    return run(startKindHosts({ ...options, world: world.of(options.name) }));
  };
  const first = await add(kinds);
  if (hasActors) await run(Cart.of(api, 'ada').touch());
  return { add, stop: () => run(first.stop()), run, api };
}

test('a renaming is refused, also while the former release runs', async () => {
  const { add, stop } = await start([Cart]);
  await expect(add([Basket])).rejects.toThrow(`this release adds Basket, and ${REFUSAL}`);
  await stop();
  await expect(add([Invoice])).rejects.toThrow('the option `service`');
});

test('a kind that stays shows which kinds the program had', async () => {
  const { add } = await start([User, Cart]);
  await expect(add([User, Invoice])).rejects.toThrow(REFUSAL);
  await add([User, Cart, Invoice]);
  await add([User, Invoice]);
  await add([User, Invoice, Basket]);
});

test('a kind without actors can be replaced, and so can a deleted one', async () => {
  await (await start([Cart], { hasActors: false })).add([Basket]);
  const { add, stop, run, api } = await start([Cart]);
  await stop();
  await run(api.delete('customresourcedefinitions', 'carts.actors.troupe.dev'));
  expect((await add([Basket])).hosts).toHaveLength(1);
});

test('programs that share a store start with kinds of their own', async () => {
  const { add, stop } = await start([Cart]);
  await add([User]);
  await stop();
  await add([User, Invoice]);
  expect((await add([Basket], 'market')).hosts).toHaveLength(1);
});

test('without the name of a service, only an equal definition counts as a renaming', async () => {
  const { add, stop } = await start([Cart], { service: '' });
  await stop();
  await add([Invoice]);
  await expect(add([Basket])).rejects.toThrow(REFUSAL);
});
