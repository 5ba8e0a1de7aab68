// Replicas of `serve` on a metered network, with a client of their own.
import { clientOf } from '../../../client/index.ts';
import type { ActorDefinition } from '../../../library/actors/index.ts';
import { Replica } from '../../../library/actors/replica.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { meteredNetwork } from './meter.ts';

/** Long enough for the index, and for a sender's request to be forgotten. */
const SETTLE_MS = 6_000;

/** By default, a kind is large from about ten small actors. */
export function meteredService(idleRecordBytes = 16_000, otherLimits: object = {}) {
  const clock = new ManualClock();
  const { network, world, take } = meteredNetwork(clock);
  const client = clientOf({ ...world('client'), cluster: 'dev' });
  /** The oldest first. */
  const replicas: { name: string; replica: Replica }[] = [];
  let started = 0;

  async function start(definitions: readonly ActorDefinition[]) {
    const name = `r${++started}`;
    const limits = { idleRecordBytes, shards: 4, ...otherLimits };
    const options = { world: world(name), cluster: 'dev', name, definitions, credential: undefined, limits };
    replicas.push({ name, replica: await Replica.start(options) });
  }

  /** Also waits for the background work that follows. */
  async function run<T>(work: Promise<T>): Promise<T> {
    const result = await clock.until(work);
    await clock.advance(SETTLE_MS);
    return result;
  }

  async function cost(work: () => Promise<unknown>) {
    take();
    await run(work());
    return take();
  }

  const stop = () => replicas.shift()!.replica.stop();
  const kill = () => network.crash(replicas.shift()!.name);
  return { clock, network, world, client, replicas, start, stop, kill, run, cost };
}
