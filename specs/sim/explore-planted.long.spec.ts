// `explore` on five applications with four planted bugs each. `RUNS=200` gives the correct ones the default search.
import { readFileSync } from 'node:fs';
import { type ExploredApp, explore } from '../../lab/index.ts';
import { failedReport } from './support/explored-shop.ts';
import { APPROVAL_BUGS, approvals } from './support/planted/approvals.ts';
import { BUILD_BUGS, builds } from './support/planted/builds.ts';
import { IRRIGATION_BUGS, irrigation } from './support/planted/irrigation.ts';
import { LENDING_BUGS, lending } from './support/planted/lending.ts';
import { SUBSCRIPTION_BUGS, subscriptions } from './support/planted/subscriptions.ts';

const runs = Number(process.env.RUNS ?? 15);
/** The guide says why. */
const MISSED = ['mail-without-key', 'frees-other-build', 'lapse-keeps-approvals'];
/** By bug, the first line and the replay that 0.6.0 printed with `{ runs: 15, maxFailures: 1 }`. */
const RELEASED = JSON.parse(
  readFileSync(`${import.meta.dirname}/support/planted/replays-0.6.0.json`, 'utf8'),
);

jest.setTimeout(300_000);

describe.each<[string, (bug?: any) => ExploredApp, readonly string[]]>([
  ['lending', lending, LENDING_BUGS],
  ['builds', builds, BUILD_BUGS],
  ['subscriptions', subscriptions, SUBSCRIPTION_BUGS],
  ['irrigation', irrigation, IRRIGATION_BUGS],
  ['approvals', approvals, APPROVAL_BUGS],
])('explore on %s', (_, app, bugs) => {
  test('passes the correct version', async () => {
    expect((await explore(() => app(), { runs })).passed).toBe(true);
  });

  test.each(bugs.filter((bug) => bug in RELEASED))('repeats %s from a replay of 0.6.0', async (bug) => {
    const { title, replay } = RELEASED[bug];
    await expect(explore(() => app(bug), { replay })).rejects.toThrow(title);
  });

  test.each(bugs.filter((bug) => !MISSED.includes(bug)))(
    'finds %s, in a run that the correct version passes',
    async (bug) => {
      const { check, replay } = (await failedReport(() => app(bug))).failure;
      expect(check).not.toBe('untested');
      expect(await explore(() => app(), { replay })).toMatchObject({ passed: true, runs: 1 });
    },
  );
});
