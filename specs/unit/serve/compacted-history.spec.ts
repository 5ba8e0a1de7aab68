// The history of an actor whose last change is no longer retained.
import { sagaBank, Wallet } from '../../support/saga-bank.ts';

test('an actor whose only version stores a refusal still has a history', async () => {
  const { client, world, run } = await sagaBank();
  const wallet = Wallet.of(client, 'ada');
  await run(wallet.credit(1));
  await expect(run(wallet.deny(undefined, { requestId: 'r1' }))).rejects.toThrow('no funds');
  const bucket = await world('tool').store.bucket('troupe_dev');
  const { key, revision } = (await bucket.get('wallets_actors_troupe_dev.default.ada'))!;
  await bucket.trim(key, revision - 1);
  expect(await run(client.history('wallets', 'ada'))).toMatchObject({
    complete: false,
    changes: [{ type: 'MODIFIED', cause: { type: 'unknown' } }],
  });
});
