// A BulkOperation in a cluster: crashes, outages, permissions and mixed releases.
import { assign, createMachine, sendTo } from 'xstate';
import { credentialGroup, credentialRecord } from '../../../actors/access/credentials.ts';
import { encodeRecord } from '../../../actors/runtime/index.ts';
import { preferredHost } from '../../../actors/runtime/sharding/owners.ts';
import { WINDOW_LIMITS } from '../../../actors/user-kinds/bulk/select.ts';
import { startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { clientOf } from '../../../client/index.ts';
import { actorOf, defineKind } from '../../../index.ts';
import { shardOf } from '../../../messaging/identity.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';
import { injectLimits } from '../../support/limits.ts';
import { grantOf, rule } from '../../support/rbac.ts';

const count: any = assign(({ context }: any) => ({ count: context.count + 1 }));
const touch: any = assign(({ context }: any) => ({ touches: context.touches + 1 }));
const bugs = new Set<string>();
const fragile: any = assign(({ context }: any) => {
  if (bugs.has('fragile')) throw new Error('a bug');
  return { count: context.count + 1 };
});
const relay: any = sendTo(() => actorOf(Ticket, 't0'), { type: 'fragile' });
const Ticket: any = defineKind({
  kind: 'Ticket',
  machine: createMachine({
    context: { count: 0, touches: 0 },
    initial: 'open',
    on: {
      touch: { actions: touch },
      count: { actions: count },
      relay: { actions: relay },
      fragile: { actions: fragile },
      close: { target: '.closed', actions: count },
    },
    states: { open: {}, closed: {} },
  }),
});

async function start(tickets: number, limits = {}) {
  const world = new KernelWorld().withKinds(POD_KINDS);
  const { clock, network } = world;
  const run = <T>(work: Promise<T>) => clock.until(work);
  const host = await world.host('h1', { limits });
  const serve = (name: string) =>
    run(startKindHosts({ world: world.of(name), cluster: 'spec', name, definitions: [Ticket] }));
  const service = await serve('s1');
  const api = world.client();
  const touchAll = (client = api) =>
    run(
      Promise.all(
        Array.from({ length: tickets }, (_, at) => client.actor(Ticket, `t${at}`).send({ type: 'touch' })),
      ),
    );
  await touchAll();
  const send = network.send.bind(network);
  return {
    ...{ world, clock, run, host, serve, service, api, touchAll },
    /** `onSend` sees each message, and returns false to lose it. */
    intercept(onSend: (from: string, subject: string) => unknown) {
      network.send = (from, subject, ...rest) =>
        onSend(from.name, subject) === false ? 1 : send(from, subject, ...rest);
    },
    counts: async () =>
      (await run(api.resource(Ticket).list())).items.map((one: any) => one.status.context.count),
    create: (spec: object, client = api) =>
      run(
        client.create({
          apiVersion: 'messaging.troupe.dev/v1',
          kind: 'BulkOperation',
          metadata: { name: 'op' },
          spec: { kind: 'tickets.actors.troupe.dev', verb: 'send', body: '{"type":"count"}', ...spec },
        } as any),
      ),
    status: async () => (await run(api.get('bulkoperations', 'op'))).status,
    as: (username: string, groups: string[] = []) =>
      clientOf({ ...world.of(world.random.token(8)), cluster: 'spec', onBehalfOf: { username, groups } }),
  };
}

const isOwnRequest = (from: string, subject: string) => from === 'h1' && subject.includes('.api.send.');

test.each([
  [1, 'count'],
  [9, 'close'],
  [10, 'count'],
  [19, 'close'],
  [30, 'close'],
])('after a crash at request %i, each actor gets one %s', async (last, type) => {
  const { world, clock, host, intercept, create, status, counts } = await start(30);
  let requests = 0;
  intercept((from, subject) => {
    if (isOwnRequest(from, subject) && ++requests === last) clock.after(0, () => host.kernel.crash());
  });
  // The crash can come before the reply.
  await create({ fieldSelector: 'state=open', body: JSON.stringify({ type }), rate: 20 }).catch(() => {});
  await clock.advance(5_000);
  expect(host.kernel.stopped.aborted).toBe(true);
  await clock.advance(type === 'close' ? 200_000 : 0);
  await world.host('h2');
  await clock.advance(30_000);
  expect(await status()).toMatchObject({ phase: 'Succeeded', actors: 30, succeeded: 30 });
  expect(await counts()).toEqual(Array(30).fill(1));
});

test.each([
  [1, { phase: 'Succeeded', succeeded: 2 }],
  [70, { phase: 'Failed', failed: 2, failures: [{ code: 'TIMEOUT' }, { code: 'TIMEOUT' }] }],
])(
  'a request is not repeated after its actor has forgotten it, and has had %i commits',
  async (commits, end) => {
    const { world, clock, intercept, create, status, counts, touchAll } = await start(2);
    let requests = 0;
    let isCut = true;
    // The first request reaches t0 but loses its reply, and those for t1 are lost.
    intercept((from, subject) => {
      if (isOwnRequest(from, subject)) return !isCut || ++requests === 1;
      return !(requests > 0 && requests < 3 && from === 'h1' && subject.startsWith('_INBOX') && isCut);
    });
    await create({ all: true });
    await clock.advance(1_000);
    await touchAll(world.client('brief'));
    await clock.advance(130_000);
    for (let round = 0; round < commits; round += 1) await touchAll();
    expect(await counts()).toEqual([1, 0]);
    isCut = false;
    await clock.advance(20_000);
    expect(await status()).toMatchObject(end);
    expect(await counts()).toEqual([1, commits === 1 ? 1 : 0]);
  },
);

test('a host that gets an operation back does not return to the window that it has kept', async () => {
  injectLimits(WINDOW_LIMITS, { bytes: 1_000 });
  const { world, clock, run, api, host, counts } = await start(30);
  const other = await world.host('h2');
  await clock.advance(10_000);
  const idOf = (name: string) => ({ plural: 'bulkoperations', namespace: 'default', name });
  const name = [...'abcdefghijkl'].find((one) => other.kernel.owns(idOf(one)))!;
  await run(other.kernel.stop());
  await clock.advance(10_000);
  const spec = {
    kind: 'tickets.actors.troupe.dev',
    verb: 'send',
    body: '{"type":"count"}',
    all: true,
    rate: 1,
  };
  await run(api.resource('bulkoperations').create({ metadata: { name }, spec } as any));
  const again = await world.host('h2');
  await clock.advance(20_000);
  expect(host.kernel.owns(idOf(name))).toBe(false);
  await run(again.kernel.stop());
  await clock.advance(90_000);
  const { status } = await run(api.get('bulkoperations', name));
  expect(status).toMatchObject({ phase: 'Succeeded', actors: 30, succeeded: 30 });
  expect(await counts()).toEqual(Array(30).fill(1));
});

test('without a replica it waits and says so, and it gives up on an actor that never answers', async () => {
  const { world, clock, run, service, serve, intercept, create, status, counts } = await start(3);
  await run(service.stop());
  await create({ all: true });
  await clock.advance(400_000);
  expect(await status()).toMatchObject({
    phase: 'Running',
    failed: 0,
    message: expect.stringMatching(/^no running/),
  });
  expect(world.lines.filter(({ message }) => message === 'a bulk operation waits')).toHaveLength(1);
  intercept((from, subject) => !(isOwnRequest(from, subject) && subject.endsWith('.t1')));
  await serve('s2');
  await clock.advance(400_000);
  expect(await status()).toMatchObject({
    phase: 'Failed',
    succeeded: 2,
    failures: [{ name: 't1', code: 'TIMEOUT' }],
  });
  expect(await counts()).toEqual([1, 0, 1]);
});

test('it selects every actor of a kind that changes too fast for a list', async () => {
  const { clock, api, intercept, create, status, touchAll } = await start(520, { watchBacklog: 8 });
  let lists = 0;
  intercept((from, subject) => !(from === 'h1' && subject.includes('.api.list.') && ++lists === 2));
  await create({ fieldSelector: 'state!=closed', dryRun: true });
  await touchAll();
  await clock.until(api.actor(Ticket, 't7').send({ type: 'close' }));
  await clock.advance(20_000);
  expect(await status()).toMatchObject({ phase: 'Succeeded', actors: 519 });
});

describe('an operation that ends early', () => {
  /** Its first batch of five is applied, and the second is due in half a second. */
  async function begun() {
    const rig = await start(15);
    const { clock, run, api, create, as, status } = rig;
    const rules = [
      rule('create', 'bulkoperations', 'messaging.troupe.dev'),
      rule('list create', 'tickets tickets/send', 'actors.troupe.dev'),
    ];
    await run(api.apply(grantOf('ann', rules, 'default') as any));
    await create({ all: true, rate: 10 }, as('ann'));
    await clock.advance(100);
    expect(await status()).toMatchObject({ succeeded: 5 });
    return {
      ...rig,
      cancel: () => run(api.patch('bulkoperations', 'op', { spec: { cancelled: true } })),
      revoke: () => run(api.delete('rolebindings', 'ann')),
      /** The actors apply the second batch, but its step gets no reply. */
      async loseReplies() {
        rig.intercept((from, subject) => !(from === 's1' && subject.startsWith('_INBOX')));
        await clock.advance(600);
        rig.intercept(() => {});
      },
      async end() {
        await clock.advance(60_000);
        return { ...(await status()), changed: (await rig.counts()).filter(Boolean).length };
      },
    };
  }
  const UNSURE = { succeeded: 5, failed: 5, failures: Array(5).fill({ code: 'TIMEOUT' }), changed: 10 };

  test('does not count a batch that it has not sent', async () => {
    const { cancel, end } = await begun();
    await cancel();
    expect(await end()).toMatchObject({ phase: 'Cancelled', succeeded: 5, failed: 0, changed: 5 });
  });

  test('does not count a batch that has found no replica', async () => {
    const { run, clock, service, cancel, end } = await begun();
    await run(service.stop());
    await clock.advance(100_000);
    await cancel();
    expect(await end()).toMatchObject({ phase: 'Cancelled', succeeded: 5, failed: 0, changed: 5 });
  });

  test('counts the replies that its last step still gets', async () => {
    const { loseReplies, cancel, end } = await begun();
    await loseReplies();
    await cancel();
    expect(await end()).toMatchObject({ phase: 'Cancelled', succeeded: 10, failed: 0, changed: 10 });
  });

  test('counts the actors whose replies are lost', async () => {
    const { clock, intercept, cancel, end } = await begun();
    intercept((from, subject) => !(from === 's1' && subject.startsWith('_INBOX')));
    await clock.advance(600);
    await cancel();
    expect(await end()).toMatchObject({ phase: 'Cancelled', ...UNSURE });
  });

  test('counts the actors whose last replica has crashed before its replies', async () => {
    const { service, loseReplies, cancel, end } = await begun();
    await loseReplies();
    service.crash();
    await cancel();
    expect(await end()).toMatchObject({ phase: 'Cancelled', ...UNSURE });
  });

  test.each([
    ['cancel', 'Cancelled'],
    ['revoke', 'Failed'],
  ] as const)('counts the batch of a step that has crashed: %s', async (how, phase) => {
    const rig = await begun();
    await rig.loseReplies();
    await rig[how]();
    rig.host.kernel.crash();
    await rig.world.host('h2');
    expect(await rig.end()).toMatchObject({ phase, ...UNSURE });
  });

  test('counts the batch of a step that has crashed, after further steps without a replica', async () => {
    const { world, clock, run, host, service, loseReplies, cancel, end } = await begun();
    await loseReplies();
    host.kernel.crash();
    await run(service.stop());
    await world.host('h2');
    await clock.advance(60_000);
    await cancel();
    expect(await end()).toMatchObject({ phase: 'Cancelled', ...UNSURE });
  });

  test.each(['a message', 'its replica'])('counts a retry that loses %s halfway', async (how) => {
    const { clock, run, api, service, intercept, create, status, counts } = await start(1);
    bugs.add('fragile');
    for (let sent = 0; sent < 10; sent += 1) await run(api.actor(Ticket, 't0').send({ type: 'relay' }));
    await clock.advance(60_000);
    bugs.clear();
    let requests = 0;
    intercept((_, subject) => {
      const isFifth = subject.includes('.mail.') && subject.endsWith('.t0') && ++requests === 5;
      if (isFifth && how === 'its replica') service.crash();
      // A lost message uses up the time of one request, which leaves the other dead letters to the next.
      return !isFifth || how === 'its replica';
    });
    await create({ all: true, verb: 'retry', body: undefined, rate: 1 });
    await clock.advance(100);
    await run(api.patch('bulkoperations', 'op', { spec: { cancelled: true } }));
    await clock.advance(60_000);
    const [applied] = await counts();
    expect(applied).toBeGreaterThan(0);
    expect(applied).toBeLessThan(10);
    expect(await status()).toMatchObject({
      phase: 'Cancelled',
      failures: [{ name: 't0', code: 'TIMEOUT' }],
    });
  });

  test('counts a batch that another host has sent before the operation moved back', async () => {
    const { world, clock, run, api, intercept, create, status, counts } = await start(3);
    const id = { plural: 'bulkoperations', namespace: 'default', name: 'op' };
    const name = [...'abcdefgh'].find((one) => preferredHost(shardOf(id, 64), ['h1', one]) === one)!;
    await create({ all: true, rate: 1 });
    await clock.advance(100);
    intercept((from, subject) => !(from === 's1' && subject.startsWith('_INBOX')));
    const other = await world.host(name);
    await clock.advance(2_000);
    expect(other.kernel.owns(id)).toBe(true);
    await run(api.patch('bulkoperations', 'op', { spec: { cancelled: true } }));
    other.kernel.crash();
    await clock.advance(30_000);
    expect(await counts()).toEqual([1, 1, 0]);
    expect(await status()).toMatchObject({ phase: 'Cancelled', succeeded: 1, failures: [{ name: 't1' }] });
  });
});

describe('permissions', () => {
  const operations = rule('create get patch', 'bulkoperations', 'messaging.troupe.dev');
  const list = rule('list', 'tickets', 'actors.troupe.dev');
  const send = rule('create', 'tickets/send', 'actors.troupe.dev');

  test('the creator needs the permission for each actor, and cannot name another user', async () => {
    const { run, api, create, as } = await start(1);
    const one = { ...send, resourceNames: ['t0'] };
    const grants = [
      grantOf('ann', [operations, list, send], 'default'),
      grantOf('bob', [operations, list, one]),
    ];
    await run(api.apply([...grants.flat(), ...grantOf('eve', [operations, send])] as any));
    const forged = { all: true, username: 'admin', groups: ['system:masters'] };
    for (const [user, spec] of [
      ['bob', forged],
      ['eve', forged],
      ['ann', { ...forged, verb: 'erase', body: undefined }],
      ['ann', { ...forged, allNamespaces: true }],
    ] as const)
      await expect(create(spec, as(user))).rejects.toMatchObject({ code: 'FORBIDDEN' });
    expect((await create(forged, as('ann'))).spec).toMatchObject({ username: 'ann', groups: [] });
    const patch = (spec: object) => run(as('ann').patch('bulkoperations', 'op', { spec }));
    await expect(patch({ body: '{"type":"close"}' })).rejects.toThrow('immutable');
    expect((await patch({ username: 'admin', rate: 5 })).spec).toMatchObject({ username: 'ann', rate: 5 });
  });

  test.each(['binding', 'credential'])('it is aborted when the %s of its creator ends', async (what) => {
    const { world, clock, run, api, create, as, status, counts } = await start(20);
    const id = '0123456789ab';
    const expiresAt = clock.now() + (what === 'credential' ? 3_000 : 3_600_000);
    const credential = credentialRecord({ id, username: 'ann', groups: [], issuedAt: 0, expiresAt });
    const bucket = await run(world.network.store('admin').bucket('troupe_spec'));
    await run(bucket.update(`usercredentials._.${id}`, encodeRecord(credential), 0));
    await run(api.apply(grantOf('ann', [operations, list, send], 'default') as any));
    await create({ all: true, rate: 1 }, as('ann', [credentialGroup(id)]));
    await clock.advance(2_500);
    if (what === 'binding') await run(api.delete('rolebindings', 'ann'));
    await clock.advance(30_000);
    const message = expect.stringContaining(what === 'binding' ? 'cannot create' : 'has expired');
    expect(await status()).toMatchObject({ phase: 'Failed', succeeded: 3, message });
    expect((await counts()).filter(Boolean)).toHaveLength(3);
  });
});
