// Callers' keys are stored as receipts only while every known host keeps them.
import { OUTCOME_LIMITS } from '../../../actors/runtime/ledger/outcomes.ts';
import { encode, HEADER } from '../../../messaging/envelope.ts';
import { injectLimits } from '../../support/limits.ts';
import { RuntimeWorld, reply } from '../../support/runtime-world.ts';

test('beside an older host, IDs stay in the table that it reads, which refuses more when it is full', async () => {
  injectLimits(OUTCOME_LIMITS, { keys: 2 });
  const world = new RuntimeWorld();
  await world.host('h1');
  const add = (id: number) => world.send('add', { [HEADER.id]: `id-${id}`, [HEADER.session]: 'key' });
  const current = async () => Object.keys((await world.stored())!.actor.outcomes!.current!);
  const beat = (number: number, state: string) => {
    const heartbeat = { host: 'old', incarnation: 'a', number, sentAt: 0, state, reads: {}, sessions: true };
    world.network.bus('old').publish(world.subjects.hostBeat('old'), encode(heartbeat));
    return world.clock.advance(10);
  };
  await beat(1, 'leaving');
  await add(1);
  expect(await current()).toContain('key');
  await beat(2, 'gone');
  await add(2);
  expect(await current()).toContain('receipt');
  expect([await add(1), await add(2)]).toEqual([reply(1), reply(2)]);

  const fromEffect = (id: string) => world.send('add', { [HEADER.id]: id, [HEADER.session]: 'effect' });
  expect([await fromEffect('a'), await fromEffect('b'), await fromEffect('a')]).toMatchObject([
    reply(3),
    { code: 429 },
    reply(3),
  ]);
});
