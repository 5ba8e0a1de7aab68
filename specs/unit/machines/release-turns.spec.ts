// Of two incompatible releases that start together, one is refused. Compatible ones all start.
import { defineHandlers, upgradeState } from 'troupe/actors';
import { CHECKED_RELEASE } from '../../../schemas/custom/definition.ts';
import { type Freeze, startFrozen } from '../../support/simultaneous-starts.ts';
import { startKinds } from '../../support/user-kinds.ts';

const same = (state: object) => state;
const kindOf = (kind: string, state: object, ...names: string[]): any =>
  defineHandlers({
    kind,
    state,
    upgrades: names.map((name) => upgradeState({ name, up: same, down: same })),
    mutations: { touch: () => {} },
  });
const wallet = (state: object, ...names: string[]) => kindOf('Wallet', state, ...names);
const first = () => wallet({ cents: 0 });
const NAME = 'wallets.actors.troupe.dev';

/** The first release has run, and has stopped. */
async function start() {
  const { world, run, api, service } = await startKinds(first(), kindOf('Bank', {}));
  await run(service.stop());
  /** Resolves to how each start has ended. */
  const race = (...replicas: [kinds: unknown[], freeze?: Freeze][]) =>
    run(
      Promise.all(
        replicas.map(([kinds, freeze], at) =>
          startFrozen(world, `racer-${at}`, kinds, freeze).then(
            () => 'started',
            ({ code }) => code,
          ),
        ),
      ),
    );
  return { world, run, api, race };
}

describe.each<[string, () => unknown[], () => unknown[]]>([
  ['other upgrades', () => [wallet({ cents: 0 }, 'a')], () => [wallet({ cents: 0 }, 'b')]],
  ['other types of a new field', () => [wallet({ cents: 0, n: 0 })], () => [wallet({ cents: 0, n: '' })]],
  ['the former and another type of a field', () => [first()], () => [wallet({ cents: '' })]],
  ['a new kind with other upgrades', () => [kindOf('Card', {}, 'a')], () => [kindOf('Card', {}, 'b')]],
  [
    'two kinds in opposite orders',
    () => [kindOf('Bank', {}, 'a'), wallet({ cents: 0 }, 'a')],
    () => [wallet({ cents: 0 }, 'b'), kindOf('Bank', {}, 'b')],
  ],
])('of two releases with %s', (_, one, other) => {
  test('one starts', async () => {
    const { race } = await start();
    expect((await race([one()], [other()])).sort()).toEqual(['INVALID', 'started']);
  });

  test('the one that is frozen after its write starts', async () => {
    const { race } = await start();
    expect(await race([one(), { afterMs: 3_000 }], [other(), { beforeMs: 500 }])).toEqual([
      'started',
      'INVALID',
    ]);
  });
});

test('replicas of one release all start, although it could not run beside the former one', async () => {
  const { race } = await start();
  const freezes = [{}, {}, { beforeMs: 300 }, { afterMs: 300 }, {}];
  const replicas = freezes.map((freeze): [unknown[], Freeze] => [[wallet({ cents: '' })], freeze]);
  expect(await race(...replicas)).toEqual(freezes.map(() => 'started'));
});

test('a replica is not refused because another of its release is about to publish', async () => {
  const { world, run, race } = await start();
  const early = startFrozen(world, 'early', [wallet({ cents: '' })], { beforeMs: 600 });
  await world.clock.advance(300);
  expect(await race([[wallet({ cents: '' })]])).toEqual(['started']);
  await run(early);
});

test('a release that has lost its turn is checked again, and both are listed', async () => {
  const { run, api, race } = await start();
  const longer = wallet({ cents: 0 }, 'a', 'b');
  expect(await race([[longer], { beforeMs: 500 }], [[wallet({ cents: 0 }, 'a')]])).toEqual([
    'started',
    'started',
  ]);
  const { metadata } = await run(api.get('customresourcedefinitions', NAME));
  const { releases } = JSON.parse(metadata.annotations![CHECKED_RELEASE]!);
  expect(releases.map(({ upgrades }: any) => upgrades)).toEqual([[], ['a'], ['a', 'b']]);
});

test('another replica of the running release does not change the definition', async () => {
  const { world, run, api, race } = await start();
  const version = async () =>
    (await run(api.get('customresourcedefinitions', NAME))).metadata.resourceVersion;
  await race([[first()]]);
  const before = await version();
  await run(startFrozen(world, 'second', [first()]));
  expect(await version()).toBe(before);
});
