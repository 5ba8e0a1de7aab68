// Callers and presence on a real nats-server, in a cluster whose service and web tier have limited credentials.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type App, connectApp, defineHandlers, serve } from 'troupe/actors';
import { remoteActor } from 'troupe/browser';
import { ClusterLink } from '../../actors/user-kinds/hosting/cluster-link.ts';
import { connect, connectNats, silentTrace, systemClock, systemRandom } from '../../index.ts';
import { encode } from '../../messaging/envelope.ts';
import { grantOf, rule } from '../support/rbac.ts';
import { type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';
import { unchecked } from '../support/unchecked-inputs.ts';

jest.setTimeout(90_000);

const ADA = 'Adä 💡';
const ROOMS = 'rooms.actors.troupe.dev';
const BOTS = 'bots.actors.troupe.dev';
const logger = { debug() {}, info() {}, warn() {}, error() {} };
let isBroken = false;

const Room = defineHandlers({
  kind: 'Room',
  state: { online: [] as string[], posts: [] as string[] },
  publicState: ({ online }) => ({ online }),
  presence: { joined: 'joined', left: 'left' },
  inputs: unchecked('post'),
  mutations: {
    post({ state, caller = 'nobody' }) {
      if (isBroken) throw new Error('a bug');
      state.posts.push(caller);
    },
    joined: ({ state, caller }) => state.online.push(caller),
    left: ({ state, caller }) => state.online.splice(state.online.indexOf(caller), 1),
  },
});

let cluster: RealCluster;
let directory: string;
let replica: App;
let rooms: Awaited<ReturnType<typeof issue>>;

async function issue(name: string, ...flags: string[]) {
  const { stdout, stderr } = await cluster.troupe(
    'credential',
    'create',
    name,
    ...flags,
    '--nats',
    join(directory, name),
  );
  const contextFile = stdout.trim();
  const { server: servers, creds } = JSON.parse(readFileSync(contextFile, 'utf8'));
  const options = { nats: { servers, creds }, cluster: 'spec', kinds: [Room], logger };
  return { id: stderr.split('"')[1]!, contextFile, options };
}

const stateOf = async (id: string) => (await cluster.client.actor(Room, id).get()).status.state;

beforeAll(async () => {
  directory = mkdtempSync('/tmp/troupe-presence-');
  cluster = await startRealCluster({ runtime: 'simulated' });
  rooms = await issue('rooms', '--kind', ROOMS);
  replica = await serve(rooms.options);
});

afterAll(async () => {
  await replica?.close();
  rmSync(directory, { recursive: true, force: true });
  expect(await cluster?.remove()).toEqual([]);
});

test('a web tier names callers and members, who leave also while no replica runs', async () => {
  await using one = await connectApp(rooms.options);
  await using other = await connectApp(rooms.options);
  const open = (app: App, caller: string, host: string) => {
    const handler = app.handler({ authorize: () => ({ caller }) });
    const page = remoteActor<typeof Room>(`http://${host}/actors/rooms/a`, {
      fetch: (url, init) => handler(new Request(url, init)),
    });
    return { page, [Symbol.dispose]: page.subscribe(() => {}).unsubscribe };
  };
  using ada = open(one, ADA, 'one.test');
  using _bob = open(other, 'bob', 'other.test');
  const sees = (...names: string[]) =>
    until(
      `${names} are online`,
      async () => `${ada.page.getSnapshot().context.online?.toSorted()}` === `${names}` || undefined,
      60_000,
    );
  await sees(ADA, 'bob');
  await ada.page.call.post();
  await replica.close();
  await other.close();
  replica = await serve(rooms.options);
  await sees(ADA);
  expect(await stateOf('a')).toEqual({ online: [ADA], posts: [ADA] });
});

test('a credential that may only send names no caller, neither directly nor in a dead letter', async () => {
  const { id, contextFile, options } = await issue('bots', '--kind', BOTS, '--sends', ROOMS);
  const [role, binding] = grantOf('bots', [rule('*', '*', 'messaging.troupe.dev')]);
  await cluster.client.apply([role!, { ...binding!, subjects: [{ kind: 'User', name: 'service/bots' }] }]);
  await using bot = await connect({ contextFile });
  const post = { type: 'post' } as const;
  await expect(bot.actor(Room, 'b').send(post, { caller: 'eve' })).rejects.toThrow('may name a caller');

  const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
  const nats = await connectNats({ ...options.nats, name: 'bot', ...ports });
  await using _connection = { [Symbol.asyncDispose]: () => nats.close() };
  const mail = (key: string, event: object) => {
    const headers = {
      'Troupe-From': 'bots_actors_troupe_dev.default.a',
      'Troupe-Caller': '"eve"',
      'Troupe-Options': '{"caller":"eve"}',
    };
    const head = { subject: `troupe.spec.mail.0.${key}`, timeoutMs: 20_000, headers };
    return new ClusterLink({ ...ports, ...nats }, 'spec', id).call(
      'request',
      [{ head, data: encode(event) }],
      20_000,
    );
  };
  await mail(`${Room.kind.plural}.default.b`, post);

  isBroken = true;
  await replica.actor(Room, 'b').send(post, { caller: ADA });
  const { metadata, ...letter }: any = await until(
    'a dead letter',
    async () => (await bot.list('deadletters')).items[0],
  );
  isBroken = false;
  const body = { ...letter, metadata: { name: 'forged' }, spec: { ...letter.spec, kind: BOTS } };
  await expect(mail('deadletters.default.forged', { type: 'object.create', body })).rejects.toThrow(
    'may name a caller',
  );
  await bot.create(body);
  await bot.redeliver('forged');
  for (const spec of [{ caller: 'eve' }, { event: '{"type":"post","input":1}' }]) {
    await cluster.client.create(body);
    await bot.patch('deadletters', 'forged', { spec });
    await bot.redeliver('forged');
  }
  await bot.patch('deadletters', metadata.name, { metadata: { labels: { seen: 'yes' } } });
  await bot.redeliver(metadata.name);
  expect((await stateOf('b')).posts).toEqual([...Array(4).fill('nobody'), ADA]);
});
