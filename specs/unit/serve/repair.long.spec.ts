// After any bug, its fix and one `retry`, the actors are as if the bug had only delayed them.
//
// A cell is a place in users' code, a bug, and the origin of the messages. Its seed draws the broken accounts, and
// whether the fix is a deploy or a change in the outside world. SEEDS=5 runs more seeds, SEED=3 one, and
// CELLS='handler, hang' the cells whose titles have that text.
import { failurePages } from '../../../client/failures.ts';
import { collectionOf } from '../../../client/target.ts';
import { encode } from '../../../messaging/envelope.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { deadLetterKind } from '../../../schemas/dead-letter.ts';
import { range } from '../../support/growth/application.ts';
import { meteredService } from '../../support/growth/service.ts';
import { type Bug, kindsOf, PLACES, type Place, type World } from '../../support/repair/accounts.ts';

const ORIGINS = ['client', 'actor', 'stream'] as const;
const { SEED, SEEDS = '1', CELLS = '' } = process.env;
const seeds = SEED ? [Number(SEED)] : range(Number(SEEDS)).map((at) => at + 1);

interface Cell {
  readonly place: Place;
  readonly bug: Bug;
  readonly origin: (typeof ORIGINS)[number];
  readonly accounts: number;
  readonly deposits: number;
}

const cells: Cell[] = [
  ...Object.entries(PLACES).flatMap(([place, bugs]) =>
    bugs.flatMap((bug) =>
      ORIGINS.filter((origin) => origin === 'stream' || !place.startsWith('subscription')).map((origin) => ({
        place: place as Place,
        bug,
        origin,
        accounts: 4,
        deposits: 3,
      })),
    ),
  ),
  { place: 'handler', bug: 'throw', origin: 'actor', accounts: 3, deposits: 600 },
  { place: 'action', bug: 'throw', origin: 'stream', accounts: 111, deposits: 10 },
  { place: 'subscription actor', bug: 'throw', origin: 'stream', accounts: 111, deposits: 10 },
  { place: 'invocation', bug: 'throw', origin: 'client', accounts: 1_101, deposits: 1 },
];

async function runCell({ place, bug, origin, accounts, deposits }: Cell, seed: number) {
  const random = seededRandom(seed);
  const ids = range(accounts).map((at) => `a${at}`);
  const cents = range(deposits).map((at) => at + 1);
  const spared = ids[Math.floor(random.next() * accounts)];
  const world: World = { place, bug, broken: new Set(ids.filter((id) => id !== spared)), keys: new Map() };
  const { client, clock, run, start, stop, kill, world: worldOf } = meteredService();
  const { bus, store } = worldOf('publisher');
  await jetStreamOf(store).createStream('DEPOSITS', ['deposits.*']);
  const { Account, Payer, Fees } = kindsOf(world, 1);
  await run(start([Account, Payer, Fees]));
  const pass = async (minutes: number) => {
    for (const _ of range(minutes)) await clock.advance(60_000);
  };

  // A client that gets an error or `false` sends its event again after the fix.
  const unsent: (() => Promise<unknown>)[] = [];
  let unhandled = 0;
  const send = async (id: string) => {
    if (origin === 'actor') return client.actor(Payer, id).send({ type: 'pay', to: id, cents });
    for (const input of cents) {
      const event = { type: 'deposit', input };
      const attempt = () => client.actor(Account, id).send(event);
      if (origin === 'stream') bus.publish(`deposits.${id}`, encode(event), { Cents: String(input) });
      else {
        const isHandled = await attempt().catch(() => undefined);
        if (!isHandled) unsent.push(attempt);
        if (isHandled === false) unhandled += 1;
      }
    }
  };
  await run(Promise.all(ids.map(send)));
  await pass(7);

  const listed = async () => {
    const names = new Set<string>();
    for (const kind of [Account.kind, Payer.kind, Fees.kind, deadLetterKind])
      for await (const { items } of failurePages(client, collectionOf(kind, undefined)))
        for (const { actor } of items) if (actor) names.add(actor.name);
    return [...names].sort();
  };
  // Without its `actor` function, a stream message has no receiver to list.
  const isUnrouted = place === 'subscription actor';
  expect(await run(listed())).toEqual(
    unsent.length > unhandled || isUnrouted ? [] : [...world.broken].sort(),
  );
  if (isUnrouted)
    expect(await run(client.failures())).toMatchObject([{ messages: (accounts - 1) * deposits }]);

  const fix = Math.floor(random.next() * 3);
  if (fix === 1) await run(stop());
  if (fix === 2) kill();
  world.broken.clear();
  if (fix > 0) await run(start(Object.values(kindsOf(world, 2))));
  if (fix === 2) await pass(1);
  if (accounts > 100 || isUnrouted || random.next() < 0.5) {
    for (const { cause } of await run(client.failures()))
      expect(await run(client.actors(Account, { cause }).retry())).toMatchObject({ failed: 0 });
  } else await run(Promise.all((await run(listed())).map((id) => client.actor(Account, id).retry())));
  for (const attempt of unsent) await run(attempt());

  const stateOf = async (kind: any, id: string) => ((await client.actor(kind, id).get()) as any).status.state;
  const states = (kind: any) => run(Promise.all(ids.map((id) => stateOf(kind, id))));
  expect((await states(Account)).map(({ booked }) => booked)).toEqual(ids.map(() => cents));
  if (place === 'handler after a call')
    expect(await states(Fees)).toEqual(ids.map(() => ({ paid: deposits })));
  const keys = [...world.keys.values()].flatMap((ofOne) => [...ofOne]);
  expect([keys.length, new Set(keys).size]).toEqual([world.keys.size, world.keys.size]);
  expect(await run(client.failures())).toMatchObject(
    unhandled ? [{ needsReview: true, messages: unhandled }] : [],
  );
  await run(stop());
}

for (const seed of seeds)
  for (const [at, cell] of cells.entries()) {
    const title = `${cell.place}, ${cell.bug}, ${cell.origin}: ${cell.accounts} × ${cell.deposits}, seed ${seed}`;
    if (title.includes(CELLS)) test(title, () => runCell(cell, seed * 1_000 + at));
  }
