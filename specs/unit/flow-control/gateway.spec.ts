// Flow control on the HTTPS API: priority levels, watches, connections and lists.
import { once } from 'node:events';
import { connect } from 'node:net';
import { GatewayFlowControl, RequestLimiter } from '../../../gateway/flow-control.ts';
import { GATEWAY_LIMITS, type GatewayLimits } from '../../../gateway/limits.ts';
import type { Socket } from '../../../gateway/server.ts';
import { type Cluster, startCluster } from '../../../library/cluster.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { ADMINISTRATOR, serviceAccountUser } from '../../../schemas/access/user.ts';
import { configMap } from '../../support/api-world.ts';
import { teamLevel } from '../../support/flow-control.ts';
import { gatewayOf, type OpenReply, type SpecGateway } from '../../support/gateway.ts';
import { grantOf, rule } from '../../support/rbac.ts';
import { until as poll } from '../../support/real-cluster.ts';

const MAPS = '/api/v1/namespaces/default/configmaps';
const as = (user: string, group = 'other') => ({
  headers: { 'Impersonate-User': user, 'Impersonate-Group': group },
});

const until = (isDone: () => Promise<boolean>) =>
  poll('the condition', async () => (await isDone()) || undefined);

let cluster: Cluster;
let api: SpecGateway;
const start = async (limits: Partial<GatewayLimits>) => {
  api = await gatewayOf(cluster, limits);
};
const metrics = async () => (await api.request('GET', '/metrics')).text;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 0 });
  await cluster.apply(['ann', 'bob'].flatMap((user) => grantOf(user, [rule('*', 'configmaps')])));
});
afterAll(() => cluster.close());

describe('a gateway', () => {
  afterEach(() => api.stop());

  async function watch(user: string, count: number, http1 = false): Promise<OpenReply[]> {
    const responses: OpenReply[] = [];
    while (responses.length < count)
      responses.push(
        (await api.open('GET', `${MAPS}?watch=true`, { ...as(user), http1 })).on('error', () => {}).resume(),
      );
    return responses;
  }
  const codes = (responses: OpenReply[]) => responses.map(({ statusCode }) => statusCode).join(' ');

  test('rejects a write without a seat with 429 and Retry-After, and does not apply it', async () => {
    await start({});
    await cluster.apply(teamLevel(0));
    const body = configMap('refused', { a: 'x'.repeat(100) });
    const { status, headers, value } = await api.request('POST', MAPS, { body, ...as('ann', 'team') });
    expect([status, headers['retry-after'], value.reason]).toEqual([429, '1', 'TooManyRequests']);
    expect((await api.request('GET', `${MAPS}/refused`, as('bob'))).status).toBe(404);
    expect(await metrics()).toContain(
      'gateway_rejected_requests_total{limit="seats",priority_level="team"} 1\n',
    );
  });

  test('queues a request until its level has a seat', async () => {
    await start({});
    await cluster.apply(teamLevel(0, 1));
    const queued = api.request('POST', MAPS, { body: configMap('queued'), ...as('ann', 'team') });
    await until(async () => (await metrics()).includes('gateway_queued_requests{priority_level="team"} 1\n'));
    expect((await api.request('GET', MAPS, as('ann', 'team'))).status).toBe(429);
    await cluster.apply(teamLevel(1, 1));
    expect((await api.request('GET', MAPS, as('bob', 'team'))).status).toBe(200);
    expect((await queued).status).toBe(201);
  });

  test('limits the watches of each user, and counts them only while they are open', async () => {
    await start({ streams: 6 });
    const hers = await watch('ann', 4);
    expect([codes(hers), codes(await watch('bob', 3))]).toEqual(['200 200 200 429', '200 200 429']);
    expect((await api.request('GET', MAPS, as('ann'))).status).toBe(200);
    for (const response of hers) response.destroy();
    await until(async () => codes(await watch('ann', 1)) === '200');
  });

  test('keeps connections for other users, administrators and health checks', async () => {
    await start({ connections: 16 });
    const hers = await watch('ann', 6, true);
    expect([codes(hers), hers[5]!.headers.connection]).toEqual(['200 200 200 200 200 429', 'close']);
    const idle = Array.from({ length: 40 }, () => connect(Number(new URL(api.url).port), '127.0.0.1'));
    await Promise.all(idle.map((socket) => once(socket.on('error', () => {}).resume(), 'connect')));
    expect((await api.request('GET', '/healthz', { as: null })).text).toBe('ok');
    for (const who of [as('bob'), {}]) expect((await api.request('GET', MAPS, who)).status).toBe(200);
    await until(async () => idle.filter(({ destroyed }) => !destroyed).length <= 11);
    expect(hers.slice(0, 5).some(({ destroyed }) => destroyed)).toBe(false);
    for (const socket of idle) socket.destroy();
  });
});

describe('the responses of one tenant', () => {
  const socket = () => ({ once: () => {} }) as unknown as Socket;
  const limiters = () => {
    const control = new GatewayFlowControl(new ManualClock(), { ...GATEWAY_LIMITS, userUnreadBytes: 1e6 });
    return {
      control,
      of: (namespace: string, name = 'x') => new RequestLimiter(control, serviceAccountUser(namespace, name)),
    };
  };

  test('include at most two long lists, whichever of its ServiceAccounts asks', async () => {
    const { control, of } = limiters();
    const lists = [of('a', 'x'), of('a', 'y'), of('a', 'z'), of('b')];
    expect(lists.map((list) => list.beforePage())).toEqual([undefined, undefined, undefined, undefined]);
    const waits = lists.map((list) => list.beforePage());
    expect(waits.map(Boolean)).toEqual([false, false, true, false]);
    lists[0]!.close();
    lists[3]!.close();
    await waits[2];
    lists[1]!.close();
    lists[2]!.close();
    expect([control.pages.used, control.longLists.used, control.accounts.size]).toEqual([0, 0, 0]);
  });

  test('hold up its further requests while too much of them is unread', () => {
    const { control, of } = limiters();
    const [first, second] = [of('a'), of('a')];
    expect([first.setUnread(600_000), second.setUnread(600_000)]).toEqual([true, false]);
    expect(() => of('a').start(socket(), undefined)).toThrow('too many unread responses of this user');
    of('b').start(socket(), undefined);
    new RequestLimiter(control, ADMINISTRATOR).start(socket(), undefined);
    second.close();
    of('a').start(socket(), undefined);
  });
});
