// The PostgreSQL example, from the installed package.
import { expectLostTails, runExample } from '../support/chaos/examples.ts';

jest.setTimeout(900_000);

test('PostgreSQL loses its last commits in a power cut only without fsync or synchronous_commit', async () => {
  const run = await runExample('postgres', 'pg');
  expectLostTails(run, ['fsync-off', 'async-commit']);
  expect(run.lanes.default).toEqual(['acknowledged']);
});
