// Messages change between local delivery and the bus while their shards move.
import { defineHandlers, serve } from 'troupe/actors';
import { Part, range } from '../../support/fan-out.ts';
import { meteredService } from '../../support/growth/service.ts';

const ROUNDS = 12;
const IDS = range(6).map((at) => `s${at}`);

/** Each round calls one actor, sends three events to another, and sends itself the next round. */
const Source: any = defineHandlers({
  kind: 'Source',
  state: { replies: [] as unknown[] },
  queries: { replies: ({ state }) => state.replies },
  handlers: {
    async round({ state, id, call, send }: any, at: number) {
      state.replies.push(await call(Part, `called-${id}`).add({ at }));
      for (const next of range(3)) send(Part, `sent-${id}`).add({ at: 3 * at + next });
      if (at + 1 < ROUNDS) send(Source, id).round(at + 1);
    },
  },
});
const KINDS = [Source, Part];

async function expectExact(client: any) {
  for (const id of IDS) {
    expect(await Source.of(client, id).replies()).toEqual(range(ROUNDS).map((at) => at + 1));
    const sent = await client.actor(Part, `sent-${id}`).ask({ type: 'read' });
    expect(sent).toEqual({ count: 3 * ROUNDS, inOrder: 3 * ROUNDS });
  }
}

const FAULTS: Record<string, (service: ReturnType<typeof meteredService>) => unknown> = {
  'a handover': ({ stop }) => stop(),
  'a crash': ({ kill }) => kill(),
  'the start of a replica without the option': ({ start }) => start(KINDS),
  async 'a lost connection'({ network, clock }) {
    const { faults } = network;
    network.faults = { ...faults, connected: (name) => name !== 'r1' };
    network.refresh();
    await clock.sleep(8_000);
    network.faults = faults;
    network.refresh();
  },
};

describe.each(Object.keys(FAULTS))('two replicas apply each message once and in order across %s', (fault) => {
  test.each([3, 21])('after %i ms', async (ms) => {
    const service = meteredService();
    const { clock, client, run, start } = service;
    for (const _ of range(2)) await run(start(KINDS, { localDelivery: true }));
    const started = Promise.all(IDS.map((id) => Source.of(client, id).round(0)));
    await clock.advance(ms);
    const { writes } = await service.cost(() => Promise.all([started, FAULTS[fault]!(service)]));
    expect(writes).toBeGreaterThan(IDS.length * ROUNDS);
    await clock.advance(20_000);
    await clock.until(expectExact(client));
  });
});

test('messages are delivered in virtual time', async () => {
  await using app = await serve({ kinds: KINDS, time: 'virtual', localDelivery: true });
  for (const id of IDS) await Source.of(app, id).round(0);
  await app.advance(1_000);
  await expectExact(app);
});
