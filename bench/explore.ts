// The CPU cost of `explore`, against as many seeds of a simulated cluster with the same kinds.
import { defineHandlers } from 'troupe/actors';
import { defaultScenario, explore, simulate } from 'troupe/lab';
import saga from '../examples/simulation/explore-saga.ts';
import type { Figure } from './figures.ts';

const RUNS = 200;
const BASELINE_SEEDS = 10;

const Account = defineHandlers({
  kind: 'Account',
  state: { cents: 0 },
  handlers: {
    async book({ state }, cents: number): Promise<void> {
      if (state.cents + cents < 0) throw new Error('insufficient funds');
      state.cents += cents;
    },
  },
});

async function cpuSecondsOf(work: () => Promise<unknown>): Promise<number> {
  const start = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(start);
  return (user + system) / 1e6;
}

export async function simExplore(): Promise<Figure[]> {
  const value = await cpuSecondsOf(() => explore(saga, { runs: RUNS }));
  const events = { Account: [5, 100, -5, -100].map((input) => ({ type: 'book', input })) };
  const handlers = await cpuSecondsOf(() => explore({ kinds: [Account], events }, { runs: RUNS }));
  const object = (kind: string, name: string, spec: object) => ({
    apiVersion: 'actors.troupe.dev/v1',
    kind,
    metadata: { name },
    spec,
  });
  const manifests = [
    object('Wallet', 'a', { cents: 100 }),
    object('Wallet', 'b', { cents: 100 }),
    object('Transfer', 't1', { from: 'a', to: 'b', cents: 30 }),
  ];
  const seconds = await cpuSecondsOf(() =>
    simulate({
      definitions: saga.kinds,
      manifests,
      scenario: defaultScenario({ profile: 'troupe' }),
      seeds: BASELINE_SEEDS,
    }),
  );
  return [
    { name: 'sim-explore', value, unit: 'CPU-s', baseline: (seconds * RUNS) / BASELINE_SEEDS },
    { name: 'sim-explore-handlers', value: handlers, unit: 'CPU-s', baseline: value },
  ];
}
