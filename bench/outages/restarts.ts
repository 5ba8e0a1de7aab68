// Measures the longest waits when the only machine is upgraded, and when the only replica of `serve` restarts.
import { once } from 'node:events';
import { resolve } from 'node:path';
import { performance } from 'node:perf_hooks';
import { programPath } from '../../daemon/supervision/roles.ts';
import { connectApp } from '../../library/actors/index.ts';
import type { Figure } from '../figures.ts';
import { PodLoad } from '../patterns/pod-load.ts';
import { Tally } from '../restate/counter-handlers.ts';
import { CLUSTER, openTestbed, terminateChild } from '../testbed.ts';
import { Computer } from './computer.ts';
import { KIND, measureOutage, startReplica } from './load.ts';

const RESTARTS = 3;
const ACTORS = 12;

/** `upgrade`: a stop that keeps the containers, and a start. The old release is BENCH_BASELINE, or this one. */
export async function upgrade(): Promise<Figure[]> {
  using pods = new PodLoad();
  using computer = new Computer('m1');
  const earlier = process.env.BENCH_BASELINE;
  if (earlier) computer.main = resolve(earlier, 'dist/bin/main.js');
  await computer.upWithContainers();
  await computer.apply(pods.pair(computer.name));
  const replica = await startReplica({ ...computer.target, creds: await computer.credentialFor(KIND) });
  const restart = async () => {
    computer.main = programPath();
    await computer.run(['stop', '--keep-containers']);
    await computer.up();
  };
  return await measureOutage('upgrade', computer.target, restart, pods).finally(() =>
    terminateChild(replica),
  );
}

/**
 * `replica-restart`: the longest time from a ready replica until all actors have answered, after the previous one was
 * killed. Baseline: the same for the first replica.
 */
export async function replicaRestart(): Promise<Figure[]> {
  await using testbed = await openTestbed({ newerServer: true });
  const { target } = testbed;
  await using app = await connectApp({ nats: target, cluster: CLUSTER, kinds: [Tally] });
  const waits: number[] = [];
  for (let start = 0; start <= RESTARTS; start += 1) {
    const replica = await startReplica(target);
    const since = performance.now();
    await Promise.all(Array.from({ length: ACTORS }, (_, actor) => Tally.of(app, `t${actor}`).add()));
    waits.push(performance.now() - since);
    replica.kill('SIGKILL');
    await once(replica, 'exit');
  }
  const [baseline, ...restarts] = waits;
  return [{ name: 'replica-restart', value: Math.max(...restarts), unit: 'ms', baseline }];
}
