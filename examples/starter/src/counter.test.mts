// `explore` generates calls, and runs them in virtual time with crashes in between.
import { test } from 'node:test';
import { explore } from 'troupe/lab';
import { Counter } from './counter.mjs';

test('a counter is never negative', async () => {
  const { summary } = await explore(
    {
      kinds: [Counter],
      always: ({ actors }) => actors<{ count: number }>('Counter').every(({ context }) => context.count >= 0),
    },
    { runs: 50 },
  );
  console.log(summary);
});
