// The program that `versus-restate` runs in its network namespace. It prints each figure as soon as it has it.
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatFigure, quantile, rounded, scaled } from '../figures.ts';
import { cpuSeconds } from '../process-usage.ts';
import { repeat } from '../repeat.ts';
import { Account } from './account.ts';
import { startRestate } from './restate-side.ts';
import { charge, type Side } from './side.ts';
import { type Setup, startTroupe } from './troupe-side.ts';

const SERVERS = Number(process.argv[3]);
const ROUNDS = 3;
const COLD_ROUND_MS = scaled(3_000);
/** Longer than the interval of compaction. */
const REST_MS = scaled(1_200);
const MAX_RESTS = 8;
/** Servers that use more of a core than this still work off their round. */
const IDLE_SHARE = 0.25;

type SideName = Setup | 'restate';

interface Load {
  readonly name: string;
  readonly unit: 'events/s' | 'sagas/s';
  /** Default: plain counters. */
  readonly actors?: 'pages' | 'chats';
  /** All rounds continue on the actors of the warm-up, so there is no cold figure. */
  readonly isCumulative?: true;
  /** Each call has its own request ID. Only for mutations. */
  readonly hasIds?: true;
  /** The row takes minutes, so it runs only if `BENCH_ROWS` names it. */
  readonly isOptional?: true;
  readonly counters: number;
  readonly inFlight: number;
  /** Operations on each side before the warm rounds, in addition to the earlier loads. */
  readonly warmUp: number;
  /** The length of a warm round. */
  readonly ms: number;
  /** Each has a row. Restate's load is the same for all, so they share its figure. */
  readonly setups: readonly Setup[];
}

const BASE = {
  unit: 'events/s',
  counters: 100,
  inFlight: 64,
  warmUp: 100,
  ms: 2_000,
  setups: ['serve'],
} as const;
const FORMS = ['serve', 'mutations', 'handlers'] as const;
const COUNTERS: Load = {
  ...BASE,
  name: 'counters-100',
  warmUp: 10_000,
  ms: 5_000,
  setups: ['http-mutations', 'http-handlers', 'http', ...FORMS],
};
const HOT: Load = { ...BASE, name: 'counter-hot', counters: 1, setups: FORMS };
const SEQUENTIAL: Load = { ...BASE, name: 'counter-sequential', counters: 1, inFlight: 1 };
const OWN_IDS: Load = {
  ...HOT,
  name: 'own-ids-few',
  hasIds: true,
  isOptional: true,
  warmUp: 5_000,
  setups: ['mutations'],
};
const SAGA: Load = {
  ...BASE,
  name: 'saga',
  unit: 'sagas/s',
  warmUp: 1_500,
  ms: 5_000,
};
const ALL_LOADS: readonly Load[] = [
  { ...COUNTERS, setups: [...COUNTERS.setups, 'cluster'] },
  HOT,
  SEQUENTIAL,
  SAGA,
  { ...BASE, name: 'state-20kb', actors: 'pages', warmUp: 1_000 },
  {
    ...BASE,
    name: 'long-chat',
    actors: 'chats',
    isCumulative: true,
    counters: 4,
    inFlight: 4,
    warmUp: 12_000,
  },
  OWN_IDS,
  { ...OWN_IDS, name: 'own-ids-100k', isCumulative: true, warmUp: 100_000 },
];

const LOADS = selected(SERVERS > 1 ? [COUNTERS, SAGA] : ALL_LOADS, process.env.BENCH_ROWS?.split(','));

/** A row is named as in the output, without `-warm` or `-cold`. Default: all but the optional ones. */
function selected(loads: readonly Load[], rows: readonly string[] | undefined): readonly Load[] {
  if (!rows) return loads.filter(({ isOptional }) => !isOptional);
  const all = loads.flatMap(({ name, setups }) => setups.map((setup) => `${name}-${setup}`));
  const unknown = rows.find((row) => !all.includes(row));
  if (unknown !== undefined) throw new Error(`no row is called "${unknown}"; there are: ${all.join(', ')}`);
  return loads
    .map((load) => ({
      ...load,
      setups: load.setups.filter((setup) => rows.includes(`${load.name}-${setup}`)),
    }))
    .filter(({ setups }) => setups.length > 0);
}

const sidesOf = ({ setups }: Load): SideName[] => [...setups, 'restate'];

function start(name: SideName): Promise<Side> {
  return name === 'restate'
    ? startRestate(JSON.parse(process.argv[2]!), SERVERS)
    : startTroupe(name, SERVERS);
}

/** The sides run throughout and take turns, so that a change in the computer's load affects all of them. */
async function compareWarm(): Promise<void> {
  const sides = new Map<SideName, Side>();
  for (const name of new Set(LOADS.flatMap(sidesOf))) sides.set(name, await start(name));
  for (const load of LOADS)
    print(
      load,
      'warm',
      await warmRates(
        load,
        sidesOf(load).map((name) => [name, sides.get(name)!]),
      ),
    );
  for (const side of sides.values()) await side[Symbol.asyncDispose]();
}

/** Each side runs alone, because even idle clusters take a good part of a core. */
async function compareReplicated(): Promise<void> {
  for (const load of LOADS) {
    const rates: number[] = [];
    for (const name of sidesOf(load)) {
      await using side = await start(name);
      rates.push(...(await warmRates(load, [[name, side]])));
    }
    print(load, 'warm', rates);
  }
}

/** The median rate of each side. */
async function warmRates(load: Load, sides: readonly (readonly [SideName, Side])[]): Promise<number[]> {
  const turns = sides.map(([name, side]) => ({
    name,
    side,
    rates: [] as number[],
    account: new Account(side),
  }));
  for (const { side } of turns) await perSecond(side, load, 0, { operations: scaled(load.warmUp) });
  for (let round = 1; round <= ROUNDS; round += 1)
    for (const { side, rates, account } of round % 2 ? turns : turns.toReversed())
      rates.push(await perSecond(side, load, round, { ms: scaled(load.ms) }, account));
  for (const { name, rates, account } of turns)
    console.log(`# ${name}: rounds of ${rates.map(rounded).join(', ')}; ${account}`);
  return turns.map(({ rates }) => quantile(rates, 0.5));
}

/** Each figure is the first round of new processes. */
async function compareCold(): Promise<void> {
  for (const load of LOADS.filter(({ isCumulative }) => !isCumulative)) {
    const rates: number[] = [];
    for (const name of sidesOf(load)) {
      await using side = await start(name);
      // A side has started when actors in all of its partitions or shards answer.
      await repeat(scaled(BASE.counters), BASE.inFlight, (index) => side.add(`ready-${index}`));
      rates.push(await perSecond(side, load, 0, { ms: COLD_ROUND_MS }));
    }
    print(load, 'cold', rates);
  }
}

function print({ name, unit, setups }: Load, phase: string, rates: readonly number[]): void {
  for (const [index, setup] of setups.entries())
    console.log(
      formatFigure({ name: `${name}-${setup}-${phase}`, unit, value: rates[index]!, baseline: rates.at(-1) }),
    );
}

/** Throws if a receipt is wrong, or if a final count differs from the number of acknowledged operations. */
async function perSecond(
  side: Side,
  load: Load,
  round: number,
  { ms = Infinity, operations = Infinity },
  account?: Account,
): Promise<number> {
  const actors = load.actors ? side[load.actors] : side;
  const nameOf = (index: number) => `${load.name}-${load.isCumulative ? 0 : round}-${index % load.counters}`;
  const acknowledged = new Map<string, number>();
  if (load.isCumulative && round > 0)
    for (let index = 0; index < load.counters; index += 1)
      acknowledged.set(nameOf(index), await actors.count(nameOf(index)));
  const order = async (counter: string, cents: number): Promise<void> => {
    const receipt = await side.order(`${counter}-${cents}`, { counter, cents });
    if (receipt !== (await charge(cents))) throw new Error(`an order of ${cents} has the receipt ${receipt}`);
  };
  account?.start();
  const since = performance.now();
  let sent = 0;
  const caller = async (): Promise<void> => {
    while (sent < operations && performance.now() - since < ms) {
      const name = nameOf(sent++);
      const isFirst = sent === 1 && (round === 0 || !load.isCumulative);
      const id = load.hasIds && (isFirst ? `first-${name}` : randomUUID());
      await (load.unit === 'sagas/s' ? order(name, sent) : actors.add(name, id));
      acknowledged.set(name, (acknowledged.get(name) ?? 0) + 1);
    }
  };
  await Promise.all(Array.from({ length: load.inFlight }, caller));
  const rate = (sent * 1_000) / (performance.now() - since);
  account?.stop(sent);
  const check = async ([name, expected]: [string, number]): Promise<void> => {
    const count = await actors.count(name);
    if (count !== expected) throw new Error(`${name} counted ${count} of ${expected}`);
  };
  // A repeat of the actor's first request must not count.
  if (load.hasIds) await actors.add(nameOf(0), `first-${nameOf(0)}`);
  await Promise.all([...acknowledged].map(check));
  const restSeconds = await untilIdle(side);
  account?.addRest(restSeconds);
  return rate;
}

/** Keeps a turn from paying for the previous one. Resolves to the CPU time that the servers used meanwhile. */
async function untilIdle({ pids }: Side): Promise<number> {
  const seconds = (): number => pids.servers.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  const start = seconds();
  for (let rests = 1; rests <= MAX_RESTS; rests += 1) {
    const before = seconds();
    await sleep(REST_MS);
    if (seconds() - before <= (IDLE_SHARE * REST_MS) / 1_000) break;
    if (rests === MAX_RESTS) console.log('# the servers of a side are still busy after its round');
  }
  return seconds() - start;
}

// The servers are stopped on exit.
for (const event of ['SIGINT', 'SIGTERM', 'disconnect']) process.once(event, () => process.exit(1));
await (SERVERS > 1 ? compareReplicated() : compareWarm());
// The cold rows come last, so that they do not measure the warm-up of this program.
if (SERVERS === 1) await compareCold();
process.send!('done', () => process.exit(0));
