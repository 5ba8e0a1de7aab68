// Flow control on the NATS API: priority levels, watches, large transfers and overload.
import type { KernelLimits } from '../../../actors/resources/limits.ts';
import { UserCredentials } from '../../../daemon/signing/user-credentials.ts';
import { decode, encode, HEADER } from '../../../messaging/envelope.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import type { Headers, Message } from '../../../messaging/ports.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { asUserSubject, userInbox } from '../../../messaging/user-subjects.ts';
import { apiWorld, configMap } from '../../support/api-world.ts';
import { teamLevel } from '../../support/flow-control.ts';
import { grantOf, rule } from '../../support/rbac.ts';
import { Site } from '../../support/recovery/site.ts';

const MIB = 1024 * 1024;
const times = <T>(length: number, make: (index: number) => T) =>
  Array.from({ length }, (_, index) => make(index));
/** The status code of the first reply, or 0 while there is none. */
const codeOf = ([reply]: Message[]) => (reply ? Number(reply.headers[HEADER.serviceErrorCode] ?? 200) : 0);
const count = (all: Message[][], code: number) => all.filter((replies) => codeOf(replies) === code).length;

async function teams(limits: Partial<KernelLimits> = {}) {
  const api = await apiWorld(limits);
  const { world, host, client, until } = api;
  const credentials = new UserCredentials({
    world: host.kernel.world,
    context: { cluster: 'spec', server: '' },
  });
  const bus = world.network.bus('users');
  let inboxes = 0;
  /** Sends each request once, and collects its replies. Without a credential, it is an administrator's. */
  const sender =
    (credential?: string) =>
    (verb: string, name = '', body?: unknown, headers: Headers = {}): Message[] => {
      const replies: Message[] = [];
      const inbox = `${userInbox(credential ?? '')}.${++inboxes}`;
      const subject = subjectsOf('spec').api(verb, { plural: 'configmaps', namespace: 'default', name });
      bus.subscribe(inbox, (reply) => replies.push(reply));
      bus.publish(credential ? asUserSubject(subject, credential) : subject, encode(body), headers, inbox);
      return replies;
    };
  const user = async (username: string) => {
    const { credential } = await until(credentials.issue({ username, groups: ['team'], ttlMs: 3_600_000 }));
    await until(client.apply(grantOf(username, [rule('*', 'configmaps')])));
    return sender(credential.id);
  };
  /** Makes each flush of the host take 10 ms, as a real connection would. */
  const slowFlush = () =>
    jest.spyOn(host.kernel.world.bus, 'flush').mockImplementation(() => world.clock.sleep(10));
  return { ...api, ann: await user('ann'), bob: await user('bob'), admin: sender(), slowFlush };
}

test('300 writes of one user queue or get 429, another user is served at once, and no 429 is applied', async () => {
  const { world, client, until, ann, bob, admin } = await teams();
  await until(client.apply(teamLevel(1, 10)));
  world.network.faults = { onWrite: () => ({ delayMs: 100 }) };
  const flood = times(300, (index) => ann('create', `a${index}`, configMap(`a${index}`)));
  await world.clock.advance(20);
  const others = [
    bob('create', 'b', configMap('b')),
    ...times(20, (i) => admin('create', `c${i}`, configMap(`c${i}`))),
  ];
  await world.clock.advance(150);
  expect([count(others, 200), count(flood, 200), count(flood, 429)]).toEqual([21, 2, 288]);
  await world.clock.advance(5_000);
  const stored = (await until(client.list('configmaps'))).items.map(({ metadata }) => metadata.name);
  expect(flood.map(codeOf)).toEqual(times(300, (index) => (stored.includes(`a${index}`) ? 200 : 429)));
  expect(count(flood, 200)).toBe(12);
  expect(decode(flood.find((replies) => codeOf(replies) === 429)![0]!.data)).toMatchObject({
    message: 'too many requests in priority level "team"; try again later',
    details: { retryAfterSeconds: 1 },
  });
});

test('a changed level or schema applies to the next request', async () => {
  const { world, client, until, ann } = await teams();
  const list = async () => {
    const replies = ann('list');
    await world.clock.advance(100);
    return codeOf(replies);
  };
  expect(await list()).toBe(200);
  await until(client.apply(teamLevel(0)));
  expect(await list()).toBe(429);
  await until(client.delete('flowschemas', 'team'));
  expect(await list()).toBe(200);
});

test('a request that waits too long gets 429, and a copy of it does not wait', async () => {
  const { world, client, until, ann } = await teams();
  await until(client.apply(teamLevel(0, 10)));
  const writes = times(2, () => ann('create', 'a', configMap('a'), { [HEADER.id]: 'w' }));
  const reads = times(2, () => ann('list', '', undefined, { [HEADER.id]: 'r' }));
  await world.clock.advance(100);
  expect([count(writes, 429), count(reads, 0)]).toEqual([1, 2]);
  await world.clock.advance(2_000);
  expect([count(writes, 429), count(reads, 429), count(reads, 0)]).toEqual([2, 1, 1]);
});

test("a user's watches are limited, and leave room for other users", async () => {
  const { world, ann, bob, admin } = await teams({ streams: 20 });
  const open = async (send: typeof ann, options = {}) => {
    const watches = times(30, () => send('watch', '', options));
    await world.clock.advance(100);
    return [count(watches, 200), count(watches, 429)];
  };
  expect(await open(ann, { timeoutSeconds: 1 })).toEqual([10, 20]);
  expect(await open(bob, { timeoutSeconds: 1 })).toEqual([5, 25]);
  expect(await open(admin)).toEqual([30, 0]);
  await world.clock.advance(2_000);
  expect(await open(ann)).toEqual([10, 20]);
});

test.each([
  ['list', ''],
  ['get', 'large'],
  ['watch', ''],
])('large responses to %s are sent one at a time for each user', async (verb, name) => {
  const { world, client, until, ann, bob, slowFlush } = await teams();
  await until(client.create(configMap('large', { a: 'x'.repeat(0.8 * MIB) })));
  slowFlush();
  const flood = times(16, () => ann(verb, name));
  const other = bob(verb, name);
  await world.clock.advance(9);
  expect([count(flood, 200), codeOf(other)]).toEqual([1, 200]);
  await world.clock.advance(1_000);
  expect(count(flood, 200)).toBe(16);
});

test('large changes reach many watches gradually, completely and in order', async () => {
  const { world, client, until, admin, slowFlush } = await teams();
  const watches = times(40, () => admin('watch', '', { sendInitialEvents: false }));
  await world.clock.advance(100);
  slowFlush();
  for (const name of 'abc')
    await until(client.create(configMap(name, { a: 'x'.repeat(name === 'b' ? 1 : 0.3 * MIB) })));
  expect(watches.flat().filter(({ data }) => data.length > 0.3 * MIB).length).toBeLessThan(40);
  await world.clock.advance(2_000);
  const names = (replies: Message[]) =>
    replies.map(({ data }) => (decode(data) as any).object.metadata.name ?? '').join('');
  expect(new Set(watches.map(names))).toEqual(new Set(['abc']));
});

test('a host refuses the requests that would wait too long for CPU time, but not a deletion', async () => {
  const { world, host, admin, client, until } = await teams();
  await until(client.create(configMap('old')));
  // Each look at the clock takes 5 ms, as on a host that is short of CPU.
  const { clock } = host.kernel.api!.gate.control;
  const monotonic = clock.monotonic.bind(clock);
  let looks = 0;
  const overload = host.kernel.api!.gate.control.overload as unknown as { options: { clock: object } };
  overload.options.clock = {
    ...clock,
    after: clock.after.bind(clock),
    monotonic: () => monotonic() + 5 * looks++,
  };
  const lists = times(1_000, () => admin('list'));
  const deletion = admin('delete', 'old', {});
  await world.clock.advance(1_000);
  expect(count(lists, 429)).toBeGreaterThan(500);
  expect(count(lists, 200)).toBeGreaterThan(32);
  expect([count(lists, 200) + count(lists, 429), codeOf(deletion)]).toEqual([1_000, 200]);
});

test('calls that wait for their handlers leave their seats to other requests', async () => {
  const site = new Site({ level: { shares: 1, queueLength: 10 } }, seededRandom(1));
  const { clock } = site;
  const { kinds, client } = await clock.until(site.start());
  await clock.advance(2_000);
  site.workMs = 20_000;
  for (const id of ['a', 'b', 'c', 'd'])
    void client.actor<any, any, any>(kinds.Room, id).ask({ type: 'post', input: { operation: id } } as any);
  await clock.advance(100);
  expect(await clock.until(kinds.Room.of(client, 'idle').where(), 1_000)).toMatch(/^r\d$/);
  expect([...site.refusals]).toEqual([]);
});
