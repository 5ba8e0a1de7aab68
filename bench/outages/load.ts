// The load during an outage: calls of a service's actors, and writes of built-in objects.
import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import { clientOf } from '../../client/index.ts';
import { connectApp } from '../../library/actors/index.ts';
import type { Figure } from '../figures.ts';
import type { PodLoad } from '../patterns/pod-load.ts';
import { Tally } from '../restate/counter-handlers.ts';
import { CLUSTER, connectTo, nextChildMessage, type Target } from '../testbed.ts';
import { Waits } from './waits.ts';

export const KIND = 'tallies.actors.troupe.dev';
/** Of each sort. Each has its own actor, and so many actors are on every host and replica. */
const CALLERS = 12;

/** Resolves when the replica is ready. */
export async function startReplica(target: Target): Promise<ChildProcess> {
  const env = { ...process.env, BENCH_TARGET: JSON.stringify(target) };
  const child = fork(join(import.meta.dirname, 'replica.js'), [CLUSTER], { env });
  // A stopped process does not notice that its parent has exited.
  const kill = () => child.kill('SIGKILL');
  process.once('exit', kill);
  child.once('exit', () => process.off('exit', kill));
  await nextChildMessage(child, 'a replica');
  return child;
}

/**
 * The figures `NAME-call` and `NAME-write`: the longest waits during and after `outage`. Baseline: those before it.
 * With `pods`, also `NAME-pod`, and `NAME-pod-lost`, whose baseline is the number of their requests.
 */
export async function measureOutage(
  name: string,
  target: Target,
  outage: () => unknown,
  pods?: PodLoad,
): Promise<Figure[]> {
  await using app = await connectApp({ nats: target, cluster: CLUSTER, kinds: [Tally] });
  const world = await connectTo(target, 'load');
  const client = clientOf({ ...world, cluster: CLUSTER });
  await using _client = { [Symbol.asyncDispose]: () => client.close().then(world.close) };
  const call = (caller: number) => Tally.of(app, `t${caller}`).add();
  const write = (caller: number) => {
    const metadata = { name: `c${caller}`, namespace: 'default' };
    return client.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { id: world.random.uuid() } });
  };
  await Promise.all(Array.from({ length: CALLERS }, (_, caller) => [call(caller), write(caller)]).flat());
  await using calls = new Waits(CALLERS, call);
  await using writes = new Waits(CALLERS, write);
  const untilCalm = () => Promise.all([calls.untilCalm(), writes.untilCalm()]);
  await Promise.all([untilCalm(), pods?.untilCalm()]);
  const baselines = { call: calls.longestMs, write: writes.longestMs };
  calls.reset();
  writes.reset();
  const since = Date.now();
  await outage();
  await untilCalm();
  const figures: Figure[] = [
    { name: `${name}-call`, value: calls.longestMs, unit: 'ms', baseline: baselines.call },
    { name: `${name}-write`, value: writes.longestMs, unit: 'ms', baseline: baselines.write },
    { name: `${name}-failures`, value: calls.failures + writes.failures, unit: 'requests' },
  ];
  if (!pods) return figures;
  const { sent, lost, waitMs } = await pods.lossesSince(since);
  return [
    ...figures,
    { name: `${name}-pod`, value: waitMs, unit: 'ms' },
    { name: `${name}-pod-lost`, value: lost.length, unit: 'requests', baseline: sent },
  ];
}
