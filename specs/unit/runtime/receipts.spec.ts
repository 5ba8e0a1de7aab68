// Callers' keys are stored as receipts, and those of effects in a bounded table.
import { OUTCOME_LIMITS } from '../../../actors/runtime/ledger/outcomes.ts';
import { HEADER } from '../../../messaging/envelope.ts';
import { injectLimits } from '../../support/limits.ts';
import { RuntimeWorld, reply } from '../../support/runtime-world.ts';

test('the IDs of callers become receipts, and the table of effects refuses more IDs when it is full', async () => {
  injectLimits(OUTCOME_LIMITS, { keys: 1 });
  const world = new RuntimeWorld();
  await world.host('h1');
  const add = (id: number) => world.send('add', { [HEADER.id]: `id-${id}`, [HEADER.session]: 'key' });
  const current = async () => Object.keys((await world.stored())!.actor.outcomes!.current!);
  await add(1);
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
