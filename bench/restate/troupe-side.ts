// One nats-server that syncs every write, a host, and the counter's service in another process.
import { clientOf } from '../../client/index.ts';
import { CLUSTER, openTestbed } from '../testbed.ts';
import { Counter } from './counter-machine.ts';
import type { Counters } from './side.ts';

export async function startTroupeCounters(): Promise<Counters> {
  const testbed = await openTestbed({ syncAlways: true });
  await testbed.spawn('retaining-host', 'h1');
  await testbed.spawn('counter-service', 's1');
  const client = clientOf({ ...(await testbed.connect('load')), cluster: CLUSTER });
  return {
    description: 'Troupe, with one nats-server that syncs every write',
    add: (name) => client.actor(Counter, name).send({ type: 'add' }),
    count: async (name) => (await client.actor(Counter, name).get())!.status!.context.count,
    [Symbol.asyncDispose]: () => testbed[Symbol.asyncDispose](),
  };
}
