// Calls of a client that has not seen a recent revision, to actors that have dropped the sessions of earlier clients.
import { defineHandlers } from 'troupe/actors';
import { clientOf } from '../../../client/index.ts';
import { Replica } from '../../../library/actors/replica.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';
import { range } from '../../support/growth/application.ts';
import { Process } from '../../support/recovery/process.ts';

const Wallet = defineHandlers({
  kind: 'Wallet',
  state: { cents: 0 },
  mutations: { credit: ({ state }) => ++state.cents },
  handlers: { charge: async ({ state }) => ++state.cents },
});
const CALLS = [
  (client: any, id: string) => Wallet.of(client, id).credit(),
  (client: any, id: string) => Wallet.of(client, id).charge(),
  (client: any, id: string, requestId: string) => Wallet.of(client, id).credit(undefined, { requestId }),
  (client: any, id: string) => client.actor(Wallet, id).send({ type: 'credit' }),
];

async function startWallets(replicas: number) {
  const clock = new ManualClock();
  const network = memoryNetwork({ clock, random: seededRandom('sessions') });
  const trace: any = { log() {}, with: () => trace };
  const processes = range(replicas).map((at) => new Process(network, `r${at}`, trace));
  for (const { world, name } of processes) {
    const options = { world, cluster: 'dev', name, definitions: [Wallet], credential: undefined };
    await clock.until(Replica.start({ ...options, limits: { shards: 4 } }));
  }
  const connect = (name: string) => clientOf({ ...new Process(network, name, trace).world, cluster: 'dev' });
  return { clock, network, connect, first: processes[0]! };
}

async function election(_: Process, { faults, clock }: any) {
  faults.onWrite = () => 'loseRequest';
  faults.onRead = () => 'lose';
  await clock.sleep(4_000);
  faults.onWrite = undefined;
  faults.onRead = undefined;
}

test.each<[string, number, typeof election]>([
  ['an election', 2, election],
  ['a freeze of 3 s', 1, (process: Process) => process.freeze(3_000)],
  ['a freeze of 12 s', 1, (process: Process) => process.freeze(12_000)],
  ['a freeze beyond the lease', 2, (process: Process) => process.freeze(20_000)],
])('a new and an idle client apply each call once after %s', async (_, replicas, fault) => {
  const { clock, network, connect, first } = await startWallets(replicas);
  const ids = range(12).map((at) => `w${at}`);
  let requests = 0;
  const callAll = (client: unknown) =>
    Promise.all(ids.map((id, at) => CALLS[at % CALLS.length]!(client, id, `request-${++requests}`)));
  const idle = connect('idle');
  await clock.until(callAll(idle));
  await clock.until(callAll(connect('former')));
  await clock.advance(140_000);
  await clock.until(callAll(connect('recent')));
  await clock.until(
    Promise.all([fault(first, network), callAll(idle), callAll(idle), callAll(connect('new'))]),
  );
  await clock.advance(10_000);
  const { items } = await clock.until(idle.resource(Wallet).list());
  expect(items.map(({ status }) => status.state.cents)).toEqual(ids.map(() => 6));
});

test('a call whose own session was dropped is not applied again', async () => {
  const { clock, network, connect } = await startWallets(1);
  const credit = (name: string) => Wallet.of(connect(name), 'a').credit();
  await clock.until(credit('first'));
  network.faults.onMessage = (_from, to) => (to === 'late' ? 'drop' : 'deliver');
  const late = credit('late').catch((error) => error);
  await clock.advance(1_000);
  const now = clock.now.bind(clock);
  const step = jest.spyOn(clock, 'now').mockImplementation(() => now() + 200_000);
  expect(await clock.until(credit('other'))).toBe(3);
  step.mockRestore();
  await clock.advance(12_000);
  network.faults.onMessage = undefined;
  expect(await clock.until(late)).toMatchObject({
    code: 'TIMEOUT',
    message: expect.stringContaining('no longer remembers'),
  });
  expect(await clock.until(credit('last'))).toBe(4);
});
