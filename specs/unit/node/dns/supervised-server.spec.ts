// The records that an agent sends to its DNS process, through slow replies, crashes and new agents.
import { type NamesView, namesViewOf } from '../../../../actors/node/agent/network/dns/service-names.ts';
import {
  type ConnectDns,
  SupervisedNameServer,
} from '../../../../actors/node/agent/network/dns/supervised-server.ts';
import { ReceivedNames } from '../../../../actors/node/agent/network/dns/zone-updates.ts';
import { NO_RESOLVER } from '../../../../actors/node/agent/pod/dns.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';
import { seededRandom } from '../../../../messaging/memory/seeded-random.ts';
import { silentTrace as trace } from '../../../../messaging/system/trace.ts';
import { FakeServiceView, sliceOf } from '../../../support/fake-service-view.ts';

function fixture() {
  const clock = new ManualClock();
  const services = new FakeServiceView();
  const process = { names: new ReceivedNames() };
  const recordEvent = jest.fn();
  const connect: ConnectDns = async () => {
    const { names } = process;
    return {
      close() {},
      async send(update) {
        await clock.sleep(20);
        if (names !== process.names) throw new Error('exited');
        names.apply(JSON.parse(JSON.stringify(update)));
        return {};
      },
    };
  };
  const start = async (using = connect) => {
    const { signal } = new AbortController();
    const server = new SupervisedNameServer(
      { node: 'n1', services: services.view, resolver: NO_RESOLVER, clock, trace, recordEvent, signal },
      using,
    );
    await clock.until(server.open('10.244.1.1'));
    return server;
  };
  return { clock, services, process, recordEvent, start };
}

const recordsOf = (view: NamesView) =>
  Object.fromEntries([...view.keys()].map((key) => [key, view.names(key)]));

test.each(['1', '2', '3', '4', '5'])(
  "the process ends up with the agent's records: seed %s",
  async (seed) => {
    const { clock, services, process, start } = fixture();
    const random = seededRandom(seed);
    let server = await start();
    for (let step = 1; step <= 100; step += 1) {
      const name = `s${random.below(5)}`;
      const restarts = random.below(8) === 0;
      if (restarts) await clock.until(server.stop());
      services.service(
        name,
        [undefined, { clusterIP: 'None' }, { clusterIP: `10.96.0.${step}` }][random.below(3)],
      );
      services.slice(sliceOf(name, [`10.244.1.${step}`]));
      if (restarts) server = await start();
      if (random.below(15) === 0) process.names = new ReceivedNames();
      await clock.advance(random.below(30));
      if (step % 5 !== 0) continue;
      await clock.advance(5_000);
      expect(recordsOf(process.names)).toEqual(recordsOf(namesViewOf(services.view)));
    }
    await clock.until(server.stop());
    expect(clock.armed).toBe(0);
  },
);

test('an agent that has not synced leaves the records as they are', async () => {
  const { clock, services, process, start } = fixture();
  services.service('web', { clusterIP: '10.96.0.1' });
  await clock.until((await start()).stop());
  services.view.hasSynced = false;
  services.service('web', undefined);
  await start();
  expect([...process.names.keys()]).toEqual(['default/web']);
  services.view.hasSynced = true;
  await clock.advance(3_000);
  expect([...process.names.keys()]).toEqual([]);
});

test('a process that cannot start gets one Event and a back-off', async () => {
  const { clock, recordEvent, start } = fixture();
  const connect = jest.fn().mockRejectedValue(new Error('no memory'));
  await start(connect);
  await clock.advance(60_000);
  expect(recordEvent.mock.calls.map(([, { message }]) => message)).toEqual([
    'Cannot serve cluster DNS: no memory',
  ]);
  expect(connect).toHaveBeenCalledTimes(13);
});
