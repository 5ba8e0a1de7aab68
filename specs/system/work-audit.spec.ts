// The short form of the audit spec, on a real nats-server. SEED=7,8 runs other seeds.
import { Coverage } from '../support/audit/coverage.ts';
import { Journal } from '../support/audit/journal.ts';
import { natsSite } from '../support/audit/nats-site.ts';
import { planOf } from '../support/audit/plan.ts';
import { run } from '../support/audit/run.ts';
import { timelineOf } from '../support/audit/shrink.ts';
import { newerServer } from '../support/newer-server.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const { SEED = '50' } = process.env;

test.each(SEED.split(',').map(Number))(
  'every token has one end, which agrees with what its sender was told: seed %i',
  async (seed) => {
    await using nats = await userNats(JETSTREAM, {}, newerServer);
    const journal = new Journal(planOf(seed, true), Date.now);
    await using site = await natsSite(nats.url, journal);
    const result = await run(site, journal, new Coverage());
    expect(result.violations.length > 0 ? timelineOf(result) : '').toBe('');
    expect(journal.pieces.filter(({ commits }) => commits.length > 0).length).toBeGreaterThan(10);
  },
  900_000,
);
