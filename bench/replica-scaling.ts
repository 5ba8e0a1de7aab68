// Measures how replicas of `serve()` divide the work of an event.
import { connect } from '../library/connect.ts';
import { type Figure, scaled } from './figures.ts';
import { repeat } from './repeat.ts';
import type { Reading } from './replica.ts';
import { Counter } from './restate/counter-machine.ts';
import { CLUSTER, openTestbed, readReplica } from './testbed.ts';

const REPLICAS = [1, 3, 6];
const ACTORS = scaled(1_000);
const IN_FLIGHT = 64;
// A round sends one event to each actor.
const WARM_UP_ROUNDS_PER_REPLICA = 3;
const CPU_ROUNDS = 5;
const CALL_ROUNDS = 2;
const UNITS = { calls: 'calls/event', 'calls-sum': 'calls/event', cpu: 'ms/event', 'cpu-sum': 'ms/event' };

type Costs = Record<keyof typeof UNITS, number>;

/** `replica-scaling`: the costs of the busiest replica, and the sum of all. Baseline: a single replica. */
export async function* replicaScaling(): AsyncIterable<Figure> {
  let single: Costs | undefined;
  for (const count of REPLICAS) {
    const costs = await measure(count);
    single ??= costs;
    for (const key of Object.keys(UNITS) as (keyof Costs)[])
      yield { name: `replicas-${count}-${key}`, value: costs[key], unit: UNITS[key], baseline: single[key] };
  }
}

async function measure(count: number): Promise<Costs> {
  await using testbed = await openTestbed({ newerServer: true });
  const replicas = await Promise.all(
    Array.from({ length: count }, (_, index) => testbed.serve({ name: `r${index}`, kinds: ['Counter'] })),
  );
  await using client = await connect({ ...testbed.target, cluster: CLUSTER });
  const read = (reading: Reading) => Promise.all(replicas.map((one) => readReplica(one, reading)));
  const send = (prefix: string, rounds: number) =>
    repeat(rounds * ACTORS, IN_FLIGHT, (index) =>
      client.actor(Counter, `${prefix}${index % ACTORS}`).send({ type: 'add' }),
    );
  // The warm-up grows with the replicas. It has its own actors, so that the measured records are the same in each run.
  await send('warm', WARM_UP_ROUNDS_PER_REPLICA * count);
  await send('c', 1);
  const before = await read('cpuMs');
  await send('c', CPU_ROUNDS);
  const cpu = (await read('cpuMs')).map((ms, index) => (ms - before[index]!) / (CPU_ROUNDS * ACTORS));
  await read('startCounting');
  await send('c', CALL_ROUNDS);
  const calls = (await read('calls')).map((total) => total / (CALL_ROUNDS * ACTORS));
  const expected = 1 + CPU_ROUNDS + CALL_ROUNDS;
  await repeat(ACTORS, IN_FLIGHT, async (index) => {
    const counted = (await client.actor(Counter, `c${index}`).get())?.status?.context.count;
    if (counted !== expected) throw new Error(`c${index} counted ${counted} of ${expected} events`);
  });
  console.log(`# calls for an event in each replica: ${calls.map(Math.round).join(', ')}`);
  const sum = (values: number[]) => values.reduce((total, value) => total + value);
  return { calls: Math.max(...calls), 'calls-sum': sum(calls), cpu: Math.max(...cpu), 'cpu-sum': sum(cpu) };
}
