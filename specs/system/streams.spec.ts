// Two replicas of a service consume a stream of a real nats-server.

import { consumerOf } from '../../actors/machines/index.ts';
import { startKindHosts } from '../../actors/user-kinds/kind-hosts.ts';
import { connectNats, silentTrace, startCluster, systemClock, systemRandom } from '../../index.ts';
import { jetStreamOf } from '../../messaging/jetstream.ts';
import { add, Journal, STREAMS } from '../support/journal.ts';
import { waitLimit } from '../support/load.ts';
import { newerServer } from '../support/newer-server.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const ACTORS = [0, 1, 2, 3, 4];
const clock = systemClock();

/** A replica that crashes when it fetches a message with the header `Crash`, unless another one did. */
async function startReplica(servers: string, name: string, crashed: string[]) {
  const ports = { clock, random: systemRandom(), trace: silentTrace };
  const nats = await connectNats({ ...ports, servers, name });
  const jetStream = jetStreamOf(nats.store);
  const [fetch, ack] = [jetStream.fetch.bind(jetStream), jetStream.ack.bind(jetStream)];
  // Until the crash no acknowledgement arrives, so the next replica finds both applied and unapplied messages.
  jetStream.ack = async (...args) => (crashed.length > 0 ? ack(...args) : undefined);
  jetStream.fetch = async (...args) => {
    const deliveries = await fetch(...args);
    if (crashed.length === 0 && deliveries.some(({ headers }) => headers.Crash)) {
      crashed.push(name);
      hosts.crash();
      await nats.close();
    }
    return deliveries;
  };
  const hosts = await startKindHosts({
    world: { ...ports, ...nats },
    cluster: 'dev',
    name,
    definitions: [Journal],
  });
  return { [Symbol.asyncDispose]: () => hosts.stop().finally(() => nats.close()) };
}

test.concurrent.each([
  ['nats', () => process.env],
  ['newer nats', () => newerServer],
])(
  'on %s, each message is applied once and in order across a crash and a recreated stream',
  async (_, environment) => {
    await using nats = await userNats(JETSTREAM, {}, environment());
    await using cluster = await startCluster({
      nats: { servers: nats.url },
      nodes: 0,
      streams: STREAMS,
      limits: { shards: 4 },
    });
    const crashed: string[] = [];
    await using _s1 = await startReplica(nats.url, 's1', crashed);
    await using _s2 = await startReplica(nats.url, 's2', crashed);
    const expected = ACTORS.map((): number[] => []);
    const publish = async (from: number, to: number, headers?: Record<string, string>) => {
      for (let item = from; item < to; item += 1) {
        const isPoison = item % 17 === 16;
        if (!isPoison) expected[item % 5]!.push(item);
        await cluster.streams.publish(`items.a${item % 5}`, isPoison ? { type: 'throw' } : add(item), {
          headers,
        });
      }
    };
    const expectApplied = async () => {
      for (const at of ACTORS) {
        const hasAll = ({ status }: any) => status.context.items.at(-1) === expected[at]!.at(-1);
        const { status } = await cluster.actor(Journal, `a${at}`).until(hasAll, waitLimit(90_000));
        expect(status.context.items).toEqual(expected[at]);
      }
    };
    await publish(0, 50);
    await expectApplied();
    await publish(50, 100);
    await publish(100, 150, { Crash: 'now' });
    await expectApplied();
    expect(crashed).toHaveLength(1);
    const admin = await connectNats({
      clock,
      random: systemRandom(),
      trace: silentTrace,
      servers: nats.url,
      name: 'spec',
    });
    await using _admin = { [Symbol.asyncDispose]: () => admin.close() };
    const jetStream = jetStreamOf(admin.store);
    const ref = await jetStream.open(consumerOf('dev', Journal.kind, Journal.subscribes![0]!));
    while ((await jetStream.position(ref)).pending > 0) await clock.sleep(100);

    await cluster.streams.delete('ITEMS');
    await cluster.streams.create('ITEMS', STREAMS.ITEMS);
    await publish(150, 160);
    await expectApplied();
  },
  180_000,
);

test.concurrent('a missing permission fails the start and names the subject', async () => {
  const user =
    '{ user: app, password: spec, permissions: { publish: { deny: ["$JS.API.CONSUMER.NAMES.ITEMS"] } } }';
  await using nats = await userNats(`${JETSTREAM}\nauthorization { users: [${user}] }`);
  const target = { servers: nats.url, user: 'app', pass: 'spec' };
  await expect(
    startCluster({ nats: target, nodes: 0, streams: STREAMS, definitions: [Journal] }),
  ).rejects.toThrow(
    /Journal cannot subscribe to items\.\*: \$JS\.API\.CONSUMER\.NAMES\.ITEMS: .* no permission/,
  );
}, 60_000);
