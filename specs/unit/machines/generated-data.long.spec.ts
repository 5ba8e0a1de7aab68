// Random shapes of data with random edits and histories, compared with a model. `SEED=7` replays one history.
// `HISTORIES=500` runs more of them, and prints the counts.
import { runHistory } from '../../support/generated-deploys/history.ts';

const { SEED, HISTORIES } = process.env;
const seeds =
  SEED?.split(',').map(Number) ?? Array.from({ length: Number(HISTORIES ?? 40) }, (_, at) => at + 1);

test("each history ends with the model's values, a refusal or a listed actor, and no safe edit is refused", async () => {
  const totals = { refusals: 0, rollbacks: 0, races: 0, listed: 0, reads: 0, safe: 0, safeRefused: 0 };
  const faults: string[] = [];
  for (const seed of seeds) {
    const {
      log,
      safe,
      counts,
      faults: found,
    } = await runHistory(seed).catch((error) => {
      throw new Error(`seed ${seed}: ${error}`, { cause: error });
    });
    const refused = safe.flatMap((refusal) => (refusal ? `a safe edit is refused: ${refusal}` : []));
    for (const [name, count] of Object.entries({ ...counts, safe: safe.length, safeRefused: refused.length }))
      totals[name as keyof typeof totals] += count;
    const [first] = [...found, ...refused];
    if (first) faults.push(`seed ${seed} (${log.join(', ')}): ${first}`);
  }
  if (HISTORIES) console.log(totals);
  expect(faults.slice(0, 20)).toEqual([]);
  if (!SEED) expect(Math.min(totals.refusals, totals.races, totals.safe)).toBeGreaterThan(seeds.length / 4);
}, 600_000);
