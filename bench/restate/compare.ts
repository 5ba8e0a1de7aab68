// The program that `versus-restate` runs in its network namespace. It sends the figures to its parent.
import { type Figure, quantile } from '../figures.ts';
import { startRestate } from './restate-side.ts';
import type { Counters } from './side.ts';
import { startTroupeCounters } from './troupe-side.ts';

const ROUNDS = 5;
const ROUND_MS = 3_000;
const LOADS = [
  { name: 'counters-100', actors: 100, inFlight: 64 },
  { name: 'counter-hot', actors: 1, inFlight: 64 },
  { name: 'counter-sequential', actors: 1, inFlight: 1 },
] as const;

type Load = (typeof LOADS)[number];

/** Both sides run throughout and take turns, so that a change in the computer's load affects both. */
async function compare(): Promise<Figure[]> {
  await using troupe = await startTroupeCounters();
  await using restate = await startRestate(JSON.parse(process.argv[2]!));
  console.log(`# ${troupe.description}\n# ${restate.description}`);
  const figures: Figure[] = [];
  for (const load of LOADS) {
    const sides = [troupe, restate].map((side) => ({ side, rates: [] as number[] }));
    // Round 0 warms up.
    for (let round = 0; round <= ROUNDS; round += 1)
      for (const { side, rates } of round % 2 ? sides : sides.toReversed())
        rates.push(await eventsPerSecond(side, load, `${load.name}-${round}`));
    const [value, baseline] = sides.map(({ rates }) => quantile(rates.slice(1), 0.5));
    figures.push({ name: load.name, unit: 'events/s', value: value!, baseline });
  }
  return figures;
}

/** Throws if a final count differs from the number of acknowledged events. */
async function eventsPerSecond(side: Counters, { actors, inFlight }: Load, prefix: string): Promise<number> {
  const acknowledged = new Map<string, number>();
  const since = performance.now();
  let sent = 0;
  const caller = async (): Promise<void> => {
    while (performance.now() - since < ROUND_MS) {
      const name = `${prefix}-${sent++ % actors}`;
      await side.add(name);
      acknowledged.set(name, (acknowledged.get(name) ?? 0) + 1);
    }
  };
  await Promise.all(Array.from({ length: inFlight }, caller));
  const rate = (sent * 1_000) / (performance.now() - since);
  for (const [name, expected] of acknowledged) {
    const count = await side.count(name);
    if (count !== expected) throw new Error(`${side.description}: ${name} counted ${count} of ${expected}`);
  }
  return rate;
}

process.send!(await compare(), () => process.exit(0));
