// A host and its gateway share one connection to a real nats-server, which disconnects a client that has 12 MB pending.
// Each load asks for several times that at once.
import { createInterface } from 'node:readline';
import { type RunningHost, startHost } from '../../actors/host.ts';
import { type Client, clientOf } from '../../client/index.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { configMap } from '../support/api-world.ts';
import { gatewayOf, type SpecGateway } from '../support/gateway.ts';
import { JETSTREAM, type UserNats, userNats } from '../support/user-nats.ts';

jest.setTimeout(120_000);

const MAPS = '/api/v1/namespaces/default/configmaps';
const large = (name: string) => configMap(name, { a: 'x'.repeat(330_000) });
const all = <T>(length: number, make: (index: number) => Promise<T>) =>
  Promise.all(Array.from({ length }, (_, index) => make(index)));

let server: UserNats;
let nats: NatsWorld;
let host: RunningHost;
let client: Client;
let api: SpecGateway;
const statuses: string[] = [];

beforeAll(async () => {
  server = await userNats(`${JETSTREAM}\nmax_payload: 2MB\nmax_pending: 12MB`);
  const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
  nats = await connectNats({ servers: server.url, name: 'host', ...ports });
  const { bus, store } = nats;
  bus.onStatus((status) => statuses.push(status));
  host = await startHost({ world: { ...ports, bus, store }, cluster: 'spec', name: 'h1' });
  client = clientOf({ ...ports, bus, cluster: 'spec' });
  api = await gatewayOf(client, { queueMs: 100_000, requestMs: 200_000 });
});

afterEach(() => expect(statuses).toEqual([]));

afterAll(async () => {
  await api.stop();
  await client.close();
  await host.stop();
  await nats.close();
  await server[Symbol.asyncDispose]();
});

test('100 concurrent creates of 330 KB', async () => {
  const create = async (index: number) => {
    const path = index < 9 ? MAPS : '/api/v1/namespaces/kube-public/configmaps';
    return (await api.request('POST', path, { body: large(`c${index}`) })).status;
  };
  expect(await all(100, create)).toEqual(Array(100).fill(201));
});

test('32 concurrent lists of 3 MB', async () => {
  const list = async () =>
    (await api.request('GET', `${MAPS}?fieldSelector=metadata.name!=kube-root-ca.crt`)).value.items.length;
  expect(await all(32, list)).toEqual(Array(32).fill(9));
});

test('100 concurrent gets of 330 KB', async () => {
  expect(await all(100, async () => (await client.get('configmaps', 'c0')).metadata.name)).toEqual(
    Array(100).fill('c0'),
  );
});

test('one change of 330 KB for 100 watches', async () => {
  const watches = await all(100, () =>
    api.open('GET', `${MAPS}?watch=true&fieldSelector=metadata.name=seen`),
  );
  const firstName = async (index: number) => {
    for await (const line of createInterface(watches[index]!)) return JSON.parse(line).object.metadata.name;
  };
  const names = all(100, firstName);
  await client.create(large('seen'));
  expect(await names).toEqual(Array(100).fill('seen'));
});
