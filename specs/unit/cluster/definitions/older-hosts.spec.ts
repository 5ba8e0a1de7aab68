// A service learns the oldest release among the cluster's hosts, and refuses hosts that are too old.
import { createMachine } from 'xstate';
import { encodeParts } from '../../../../actors/user-kinds/hosting/protocol.ts';
import { startKindHosts } from '../../../../actors/user-kinds/kind-hosts.ts';
import { defineKind } from '../../../../index.ts';
import { encode } from '../../../../messaging/envelope.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import { KernelWorld } from '../../../support/kernel-world.ts';

const definitions = [defineKind({ kind: 'Cart', machine: createMachine({}) })];
const subjects = subjectsOf('spec');
const serve = (world: KernelWorld) =>
  world.clock.until(startKindHosts({ world: world.of('s1'), cluster: 'spec', name: 's1', definitions }));

function beat(world: KernelWorld, host: string, number: number, fields = {}) {
  const heartbeat = { host, incarnation: 'a', number, state: 'leaving', reads: {}, ...fields };
  world.network.bus(host).publish(subjects.hostBeat(host), encode(heartbeat));
}

test.each([
  ['0.4.0', {}],
  ['0.5.0', { readsFormat: true }],
  ['0.11.0', { troupe: 11, process: 'host "old"' }],
])('a service does not start beside a host of %s, and names it', async (_, fields) => {
  const world = new KernelWorld();
  const opened = encodeParts([{ head: { settings: { shards: 64 }, ...fields } }]);
  world.network.bus('old').subscribe(subjects.hostings, (message) => message.respond(opened));
  world.clock.after(900, () => beat(world, 'old', 1));
  await expect(serve(world)).rejects.toMatchObject({
    code: 'SETUP',
    message: expect.stringContaining('host "old" runs Troupe 0.11.0 or older'),
  });
});

test("a service's oldest release covers the cluster's hosts", async () => {
  const world = new KernelWorld();
  await world.host('h1');
  const { peers } = (await serve(world)).hosts[0]!;
  const oldestAfter = async (seconds: number, each = (_second: number) => {}) => {
    for (let second = 1; second <= seconds; second += 1) {
      each(second);
      peers.oldest();
      await world.clock.advance(1_000);
    }
    return peers.oldest();
  };
  expect(await oldestAfter(4, (second) => beat(world, 'former', second, { troupe: 12 }))).toEqual({
    release: 12,
    process: 'host or replica "former"',
  });
  expect(await oldestAfter(8)).toMatchObject({ release: 13 });
});
