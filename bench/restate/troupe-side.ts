// Troupe in several set-ups, each with its own nats-servers that sync every write.
import { Agent } from 'node:http';
import { connect } from '../../library/connect.ts';
import { pluralOf } from '../../library/http/options.ts';
import { CLUSTER, openReplicatedTestbed, openTestbed } from '../testbed.ts';
import { Chat } from './chat-machine.ts';
import { Tally } from './counter-handlers.ts';
import { Counter } from './counter-machine.ts';
import { Score } from './counter-mutations.ts';
import { Order } from './order-machine.ts';
import { Page } from './page-machine.ts';
import { post } from './post.ts';
import { CHAT_MESSAGE, type Counters, type Side } from './side.ts';

/** The network namespace is new, so every port is free. */
const HTTP_PORTS: Partial<Record<Setup, number>> = {
  http: 3000,
  'http-mutations': 3001,
  'http-handlers': 3002,
};
const ADD = { type: 'add' } as const;
const COUNTER_KINDS = {
  serve: 'Counter',
  http: 'Counter',
  handlers: 'Tally',
  mutations: 'Score',
  'http-handlers': 'Tally',
  'http-mutations': 'Score',
} as const;

/**
 * `serve` is one replica that is called over NATS, and `http` one whose counters are incremented over HTTP. `cluster`
 * is a host, and a service with the counters in another process. `handlers` and `mutations` are `serve` with those
 * functions as counters, and `http-handlers` and `http-mutations` are `http` with them.
 */
export type Setup = keyof typeof COUNTER_KINDS | 'cluster';

/** On three servers, `serve` keeps three copies of its data by default. */
export async function startTroupe(setup: Setup, servers: number): Promise<Side> {
  const testbed = await (servers > 1 ? openReplicatedTestbed(servers) : openTestbed({ syncAlways: true }));
  const port = HTTP_PORTS[setup];
  if (setup === 'cluster') await testbed.spawn('retaining-host', 'h1');
  const replica = await (setup === 'cluster'
    ? testbed.spawn('counter-service', 's1')
    : testbed.serve({
        name: 'r1',
        kinds: [COUNTER_KINDS[setup], 'Order', 'Page', 'Chat'],
        port,
      }));
  const client = await connect({ ...testbed.target, cluster: CLUSTER });
  const agent = new Agent({ keepAlive: true });
  const handlers: Counters = {
    add: (name) =>
      port ? post(agent, port, `/actors/${pluralOf(Tally)}/${name}/ask`, ADD) : Tally.of(client, name).add(),
    count: async (name) => (await client.actor(Tally, name).get()).status.state.count,
  };
  const mutations: Counters = {
    add: (name, requestId) =>
      port
        ? post(agent, port, `/actors/${pluralOf(Score)}/${name}/ask`, ADD, requestId)
        : Score.of(client, name).add(undefined, requestId ? { requestId } : undefined),
    count: async (name) => (await client.actor(Score, name).get()).status.state.count,
  };
  const machines: Counters = {
    add: (name) =>
      port ? post(agent, port, `/actors/counters/${name}/send`, ADD) : client.actor(Counter, name).send(ADD),
    count: async (name) => (await client.actor(Counter, name).get())!.status!.context.count,
  };
  return {
    ...(setup === 'cluster'
      ? machines
      : { Counter: machines, Tally: handlers, Score: mutations }[COUNTER_KINDS[setup]]),
    pids: { code: replica.pid!, servers: testbed.servers.map(({ pid }) => pid) },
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
