// The duration of 100 fault runs of a small NATS worker, against as many runs without a fault.
import { testNats } from 'troupe/lab';
import { settingsOf } from '../lab/nats/options.ts';
import { Scope } from '../lab/nats/scope.ts';
import { runUndisturbed } from '../lab/nats/undisturbed.ts';
import { runAll } from '../lab/programs/runs.ts';
import { type Figure, scaled } from './figures.ts';
import { withNewerServer } from './testbed.ts';

export async function simNats(): Promise<Figure[]> {
  const settings = settingsOf({
    command: [process.execPath, 'examples/nats-worker/fixed.mjs'],
    env: { NATS_SERVER: withNewerServer().NATS_SERVER },
    streams: [{ name: 'ORDERS', subjects: ['orders.*'], consumers: [{ durable_name: 'billing' }] }],
    buckets: [{ name: 'balances', values: { ada: { cents: 1_000 } } }],
    messages: [1, 2, 3, 4, 5, 6].map((id) => ({
      publish: 'orders.new',
      data: { id, user: 'ada', cents: id },
    })),
    runs: scaled(100),
    // Its 30 s are a wait, and no cost of the test.
    skip: ['outage'],
  });
  const start = performance.now();
  const { runs } = await testNats(settings);
  const end = performance.now();
  const passed = runs.filter(({ outcome }) => outcome === 'passed').length;
  if (passed !== settings.runs) throw new Error(`${passed} of ${settings.runs} runs passed`);
  await runAll(runs, { ...settings, idleMs: 100 }, (_, own) => runUndisturbed(own, new Scope(own)));
  return [
    {
      name: 'sim-nats',
      value: (end - start) / 1_000,
      unit: 's',
      baseline: (performance.now() - end) / 1_000,
    },
  ];
}
