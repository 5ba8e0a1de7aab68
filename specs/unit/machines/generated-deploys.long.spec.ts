// Random charts with random edits, compared with plain xstate. `SEED=7` replays one deploy. `DEPLOYS=5000` runs more of
// them, and prints how many were refused.
import { byShape, runDeploy } from '../../support/generated-deploys/deploy.ts';

const { SEED, DEPLOYS } = process.env;
const seeds =
  SEED?.split(',').map(Number) ?? Array.from({ length: Number(DEPLOYS ?? 200) }, (_, at) => at + 1);

function tally(texts: string[]) {
  const counts: Record<string, number> = {};
  for (const text of texts) counts[text] = (counts[text] ?? 0) + 1;
  return counts;
}

const reasonOf = (text: string) => text.replace(/;.*/, '').replace(/".*?"( or ".*?")*|\d+/g, '_');

test('an accepted deploy repeats nothing, loses nothing and settles, and a refused one prints its upgrade', () => {
  const deploys = seeds.map((seed) => ({ seed, ...runDeploy(seed) }));
  const refused = deploys.flatMap(({ refusals }) => refusals.slice(0, 1).map(reasonOf));
  const failed = deploys.filter(({ faults }) => faults.length > 0);
  const faults = tally(failed.flatMap((one) => [...new Set(one.faults.map(reasonOf))]));
  if (DEPLOYS)
    console.log({
      refused: refused.length,
      reasons: tally(refused),
      failed: failed.length,
      faults,
      rollbacks: tally(deploys.flatMap(({ rollback }) => (rollback ? reasonOf(rollback) : []))),
      byShape,
    });
  const lines = failed.map(
    (one) => `seed ${one.seed} (${one.names}): ${one.faults} ${one.refusals.slice(-1)}`,
  );
  expect(lines.slice(0, 20)).toEqual([]);
  if (!SEED) expect(refused.length).toBeLessThan(seeds.length / 3);
  if (!SEED) expect(Math.min(byShape.accepted, byShape.waiting)).toBeGreaterThan(seeds.length / 4);
}, 600_000);

test('an unchanged machine continues the records of a release that has published at most its invokes', () => {
  for (const seed of seeds.slice(0, Math.ceil(seeds.length / 5)))
    expect({ seed, ...runDeploy(seed, true) }).toMatchObject({ seed, refusals: [], faults: [] });
}, 600_000);
