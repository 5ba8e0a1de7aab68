// `npm run test:audit -- FIRST [LAST]` runs a range of seeds, or as many as fit in CPU_MINUTES. A single seed that fails
// is shrunk, and ONLY replays the parts that a report names.
import { planOf, withOnly } from './plan.ts';
import { runInMemory } from './run.ts';
import { reportOf, shrink } from './shrink.ts';

const { ONLY, CPU_MINUTES = 'Infinity' } = process.env;
const cpuMinutes = () => (process.cpuUsage().user + process.cpuUsage().system) / 60e6;

async function runOne(seed: number): Promise<number> {
  const result = await runInMemory(ONLY ? withOnly(planOf(seed), ONLY.split(',')) : planOf(seed));
  const hasFailed = result.violations.length > 0;
  console.log(reportOf(hasFailed && ONLY === undefined ? await shrink(result) : result));
  return hasFailed ? 1 : 0;
}

async function main(first = Number.NaN, last = first): Promise<number> {
  if (!Number.isInteger(first) || !Number.isInteger(last) || last < first) {
    console.error('usage: npm run test:audit -- FIRST [LAST]');
    return 2;
  }
  if (first === last) return runOne(first);
  const failed = new Set<number>();
  let seed = first;
  let pieces = 0;
  const excused: Record<string, number> = {};
  const fail = (text: string) => {
    failed.add(seed);
    console.log(`seed ${seed}: ${text}`);
  };
  const summarize = (through: number) =>
    console.log(
      `seeds ${first} to ${through}: ${pieces} pieces of work, ${cpuMinutes().toFixed(1)} CPU-minutes,`,
      `${failed.size} failed, excused: ${JSON.stringify(excused)}`,
    );
  process.on('unhandledRejection', (error) => fail(`unhandled rejection: ${(error as Error).stack}`));
  for (; seed <= last && cpuMinutes() < Number(CPU_MINUTES); seed += 1) {
    const { violations, journal } = await runInMemory(planOf(seed));
    pieces += journal.pieces.length;
    for (const { excuse } of journal.pieces) if (excuse) excused[excuse] = (excused[excuse] ?? 0) + 1;
    for (const [rule, detail] of new Map(violations.map((one) => [one.rule, one.detail])))
      fail(`${rule}: ${detail}`);
    if (seed % 100 === 0) summarize(seed);
  }
  summarize(seed - 1);
  return failed.size > 0 ? 1 : 0;
}

void main(...process.argv.slice(2).map(Number)).then((code) => {
  process.exitCode = code;
});
