// Troupe in four set-ups, each with its own nats-server that syncs every write.
import { Agent } from 'node:http';
import { connect } from '../../library/connect.ts';
import { CLUSTER, openTestbed } from '../testbed.ts';
import { Chat } from './chat-machine.ts';
import { Tally } from './counter-handlers.ts';
import { Counter } from './counter-machine.ts';
import { Order } from './order-machine.ts';
import { Page } from './page-machine.ts';
import { post } from './post.ts';
import { CHAT_MESSAGE, type Counters, type Side } from './side.ts';

/** The network namespace is new, so every port is free. */
const HTTP_PORT = 3000;
const ADD = { type: 'add' } as const;

/**
 * `serve` is one replica that is called over NATS, and `http` one whose counters are incremented over HTTP. `cluster`
 * is a host, and a service with the counters in another process. `handlers` is `serve` with handlers as counters.
 */
export type Setup = 'serve' | 'http' | 'cluster' | 'handlers';

export async function startTroupe(setup: Setup): Promise<Side> {
  const testbed = await openTestbed({ syncAlways: true });
  const port = setup === 'http' ? HTTP_PORT : undefined;
  if (setup === 'cluster') {
    await testbed.spawn('retaining-host', 'h1');
    await testbed.spawn('counter-service', 's1');
  } else {
    await testbed.serve({
      name: 'r1',
      kinds: [setup === 'handlers' ? 'Tally' : 'Counter', 'Order', 'Page', 'Chat'],
      port,
    });
  }
  const client = await connect({ ...testbed.target, cluster: CLUSTER });
  const agent = new Agent({ keepAlive: true });
  const handlers: Counters = {
    add: (name) => Tally.of(client, name).add(),
    count: async (name) => (await client.actor(Tally, name).get()).status.state.count,
  };
  const machines: Counters = {
    add: (name) =>
      port ? post(agent, port, `/actors/counters/${name}/send`, ADD) : client.actor(Counter, name).send(ADD),
    count: async (name) => (await client.actor(Counter, name).get())!.status!.context.count,
  };
  return {
    ...(setup === 'handlers' ? handlers : machines),
    pages: {
      add: (name) => client.actor(Page, name).send(ADD),
      count: async (name) => (await client.actor(Page, name).get()).status.context.count,
    },
    chats: {
      add: (name) => client.actor(Chat, name).send({ type: 'say', text: CHAT_MESSAGE }),
      count: async (name) => (await client.actor(Chat, name).readLog({ last: 0 })).last,
    },
    async order(name, request) {
      const { status } = await client
        .actor(Order, name)
        .ask({ type: 'place', ...request }, { until: 'done' });
      return status?.context.receipt;
    },
    async [Symbol.asyncDispose]() {
      agent.destroy();
      await client.close();
      await testbed[Symbol.asyncDispose]();
    },
  };
}
