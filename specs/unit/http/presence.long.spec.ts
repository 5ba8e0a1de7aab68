// An actor's members are those who follow it, whatever fails. `SEEDS=50` runs more generated sequences.
import { defer, defineHandlers, defineKind, defineLog, refuse, stepCaller } from 'troupe/actors';
import { assign, createMachine } from 'xstate';
import { z } from 'zod';
import { Runtime } from '../../../actors/runtime/index.ts';
import { silentTrace } from '../../../index.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { PRESENCE_LIMITS } from '../../../messaging/presence.ts';
import { PATCH } from '../../../schemas/custom/page-protocol.ts';
import { range } from '../../support/growth/application.ts';
import { meteredService } from '../../support/growth/service.ts';
import { injectLimits } from '../../support/limits.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';
import { webProcess } from '../../support/web-processes.ts';

/** The time within which the followers of a dead process have left. */
const EXPIRY_MS = 25_000;
const BUSY_MS = 9_000;
const presence = { joined: 'joined', left: 'left' } as const;

interface Release {
  sleep(ms: number): Promise<void>;
  readonly version: number;
  readonly hasPresence?: boolean;
  /** `joined` throws for the first and refuses the second. */
  readonly unwelcome?: readonly [string, string];
}

const withChange = ({ online, changes }: any, type: string, caller: unknown) => ({
  online: type === 'joined' ? [...online, caller] : online.filter((one: string) => one !== caller),
  // A repeated event stays visible.
  changes: online.includes(caller) === (type === 'joined') ? -1e9 : changes + 1,
});

/** Each release adds a field, which needs no upgrade. */
const fieldsOf = (version: number) =>
  Object.fromEntries(Array.from({ length: version }, (_, index) => [`v${index + 1}`, true]));

const SORTS = {
  mutations: ({ sleep, version, hasPresence = true, unwelcome }: Release): any =>
    defineHandlers({
      kind: 'Room',
      state: { online: [] as string[], changes: 0, ...fieldsOf(version) },
      publicState: ({ online }) => ({ online }),
      log: defineLog<string>(),
      publicLog: (text) => text,
      presence: hasPresence ? presence : undefined,
      inputs: unchecked('post', 'work'),
      mutations: {
        joined({ state, caller, refuse }) {
          if (caller === unwelcome?.[0]) throw new Error('a bug');
          if (caller === unwelcome?.[1]) refuse('not welcome');
          Object.assign(state, withChange(state, 'joined', caller));
        },
        left: ({ state, caller }) => void Object.assign(state, withChange(state, 'left', caller)),
        post: ({ log, caller }) => log.append(`post of ${caller}`),
      },
      handlers: { work: () => sleep(BUSY_MS) },
    }),
  machine({ version, hasPresence = true, unwelcome }: Release): any {
    const actions = assign(({ context, event }: any) => {
      if (event.caller === unwelcome?.[0]) throw new Error('a bug');
      return withChange(context, event.type, event.caller);
    });
    const refusal = { guard: () => stepCaller() === unwelcome?.[1], actions: refuse('not welcome') };
    const deferred = { actions: defer() };
    return defineKind({
      kind: 'Room',
      events: z.object({ type: z.literal('work') }),
      status: ({ context }) => ({ state: context }),
      presence: hasPresence ? presence : undefined,
      machine: createMachine({
        context: { online: [], changes: 0, ...fieldsOf(version) },
        initial: 'idle',
        states: {
          idle: { on: { joined: [refusal, { actions }], left: { actions }, work: 'busy' } },
          busy: { on: { joined: deferred, left: deferred }, after: { [BUSY_MS]: 'idle' } },
        },
      } as any),
    });
  },
};

async function start(sort: keyof typeof SORTS, first: Partial<Release> = {}) {
  const service = meteredService();
  const { clock, client, network, replicas } = service;
  let version = 0;
  let webs = 0;
  const release = (fields = {}) =>
    SORTS[sort]({ sleep: (ms) => clock.sleep(ms), version: ++version, ...fields });
  let Room = release(first);
  const add = () => clock.until(service.start([Room]));
  await add();
  await add();
  await clock.advance(5_000);
  const actor = (id = 'lobby'): any => client.actor(Room, id);
  const followed = release();
  return {
    ...service,
    actor,
    add,
    web(limits = {}) {
      const name = `web${++webs}`;
      const web = webProcess(service, name, [followed], limits);
      const join = (user: string, id = 'lobby') => web.follow(`rooms/${id}/watch`, user);
      return { ...web, name, join, kill: () => network.crash(name) };
    },
    async stateIn(ms: number, id?: string) {
      await clock.advance(ms);
      const { online, changes } = (await clock.until<any>(actor(id).get())).status.state;
      return { online: online.toSorted(), changes };
    },
    async deploy(fields = {}) {
      Room = release(fields);
      for (const _ of range(replicas.length)) await add().then(() => clock.until(service.stop()));
    },
    async cut(pattern: RegExp, ms: number) {
      Object.assign(network.faults, { connected: (name: string) => !pattern.test(name) });
      network.refresh();
      await clock.advance(ms);
      Object.assign(network.faults, { connected: undefined });
      network.refresh();
    },
  };
}

describe.each(['machine', 'mutations'] as const)('with %s', (sort) => {
  test("one user's streams are one member, and neither a heartbeat nor a renewed stream is committed", async () => {
    const { web, stateIn, cost, clock } = await start(sort);
    const [one, other] = [web({ streamMs: 20_000 }), web()];
    const tabs = [one.join('a da\n'), one.join('a da\n'), other.join('a da\n')];
    one.join('');
    expect(await stateIn(500)).toEqual({ online: ['a da\n'], changes: 1 });
    for (const tab of tabs.slice(1)) tab.close();
    await clock.advance(70_000);
    expect((await cost(() => clock.sleep(45_000))).writes).toBe(0);
    tabs[0]!.close();
    expect(await stateIn(3_500)).toEqual({ online: [], changes: 2 });
  });

  test('no sender can send joined or left', async () => {
    const { web, stateIn, run, actor } = await start(sort);
    const { join, post } = web();
    join('ada');
    for (const type of ['joined', 'left']) {
      for (const path of ['lobby/send', 'lobby/ask', 'new/send'])
        expect(await run(post(`rooms/${path}`, 'ada', { type, caller: 'eve' }))).toMatchObject({
          code: 'FORBIDDEN',
        });
      await expect(run(actor().send({ type }, { caller: 'ada' }))).rejects.toThrow('only Troupe may send it');
    }
    expect(await stateIn(0)).toEqual({ online: ['ada'], changes: 1 });
    await expect(stateIn(0, 'new')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  test('the followers of a killed web process leave, and those of one that was cut off return', async () => {
    const { web, stateIn, cut } = await start(sort);
    const [killed, cutOff] = [web(), web()];
    for (const user of ['ada', 'bob']) killed.join(user);
    cutOff.join('bob');
    await stateIn(500);
    killed.kill();
    expect(await stateIn(EXPIRY_MS)).toEqual({ online: ['bob'], changes: 3 });
    await cut(/web/, 40_000);
    expect(await stateIn(15_000)).toEqual({ online: ['bob'], changes: 5 });
  });

  test('members stay while replicas die, restart or are cut off, and an unused room loses its dead ones', async () => {
    const { web, stateIn, kill, add, cut } = await start(sort);
    const killed = web();
    web().join('ada');
    killed.join('bob', 'attic');
    await stateIn(500);
    await cut(/^r/, 40_000);
    for (const _ of range(2)) {
      kill();
      await add();
      expect(await stateIn(EXPIRY_MS)).toEqual({ online: ['ada'], changes: 1 });
    }
    for (const end of [kill, kill, killed.kill]) end();
    await add();
    expect(await stateIn(EXPIRY_MS + 5_000, 'attic')).toEqual({ online: [], changes: 2 });
    expect(await stateIn(0)).toEqual({ online: ['ada'], changes: 1 });
  });

  test('changes wait for a busy or paused actor', async () => {
    const { web, stateIn, clock, actor } = await start(sort);
    await clock.until(actor().send({ type: 'work' }));
    const { join } = web();
    const tabs = range(300).map((at) => join(`u${at}`));
    expect((await stateIn(BUSY_MS - 1_000)).changes).toBe(0);
    expect((await stateIn(4_000)).changes).toBe(300);
    await clock.until(actor().pause());
    for (const tab of tabs) tab.close();
    expect((await stateIn(10_000)).changes).toBe(300);
    await clock.until(actor().resume());
    expect(await stateIn(5_000)).toEqual({ online: [], changes: 600 });
  });

  test('a join that throws or is refused holds up nobody, and is repeated', async () => {
    const { web, stateIn, deploy } = await start(sort, { unwelcome: ['ada', 'bob'] });
    for (const user of ['ada', 'bob', 'cy']) web().join(user);
    expect(await stateIn(5_000)).toEqual({ online: ['cy'], changes: 1 });
    await deploy();
    expect(await stateIn(6_000)).toEqual({ online: ['ada', 'bob', 'cy'], changes: 3 });
  });

  test.each(['delete', 'erase'])('followers do not undo %s, and join the next actor', async (verb) => {
    const { web, stateIn, clock, actor } = await start(sort);
    web().join('ada');
    await stateIn(500);
    await clock.until(actor()[verb]());
    await expect(stateIn(EXPIRY_MS)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    web().join('bob');
    expect(await stateIn(2_000)).toEqual({ online: ['ada', 'bob'], changes: 2 });
  });

  test.each([{ memberBytes: 14 }, { tableBytes: 170 }])(
    'beyond %j, followers wait for room',
    async (limits) => {
      injectLimits(PRESENCE_LIMITS, limits);
      const { web, stateIn, clock, actor } = await start(sort);
      await clock.until(actor().apply({}));
      const { join } = web();
      const [first] = ['ada', 'bob', 'eve'].map((user) => join(user));
      expect((await stateIn(1_000)).online).toEqual(['ada', 'bob']);
      first!.close();
      expect((await stateIn(10_000)).online).toEqual(['bob', 'eve']);
    },
  );

  test.each(range(Number(process.env.SEEDS ?? 3)))('generated deploys and faults, seed %i', async (seed) => {
    const { web, stateIn, clock, network, deploy, kill, add, cut, actor } = await start(sort);
    const random = seededRandom(seed);
    const pick = <T>(all: readonly T[]) => all[random.below(all.length)]!;
    const { onMessage } = network.faults;
    const lossy = (_from: string, _to: string, subject: string) =>
      /\.(presence|followers)\./.test(subject)
        ? pick(['deliver', 'deliver', 'drop', { delayMs: 300 }])
        : 'deliver';
    injectLimits(PRESENCE_LIMITS, { reportLength: 2 });
    await clock.until(actor().apply({}));
    const webs = [web(), web()];
    let tabs: { user: string; web: unknown; close(): void }[] = [];
    const faults = [
      () => deploy(),
      () => deploy({ hasPresence: false }),
      () => cut(pick([/web/, /^r/, /./]), random.below(30_000)),
      () => add().then(kill),
      () =>
        void actor()
          .send({ type: 'work' })
          .catch(() => {}),
      () => {
        webs.shift()!.kill();
        webs.push(web());
        tabs = tabs.filter((tab) => webs.includes(tab.web as never));
      },
    ];
    Object.assign(network.faults, { onMessage: lossy });
    for (const step of range(30)) {
      const [user, at] = [`u${random.below(8)}`, pick(webs)];
      if (random.next() < 0.6) tabs.push({ user, web: at, close: at.join(user).close });
      else tabs.splice(random.below(tabs.length + 1), 1)[0]?.close();
      if (step === 20) await deploy();
      else if (step % 4 === 3) await pick(step < 20 ? faults : faults.slice(2))();
      await clock.advance(pick([0, 30, 4_000]));
    }
    Object.assign(network.faults, { onMessage });
    const { online, changes } = await stateIn(2 * EXPIRY_MS);
    expect(online).toEqual([...new Set(tabs.map(({ user }) => user))].sort());
    expect(changes).toBeGreaterThan(0);
  });
});

test.each(range(5))(
  'a replica that was cut off keeps the members who joined meanwhile (%i)',
  async (phase) => {
    const { web, stateIn, clock, network } = await start('machine');
    const { join } = web();
    const rooms = range(6).map((at) => `room${at}`);
    const connect = (connected?: (name: string) => boolean) => {
      Object.assign(network.faults, { connected });
      network.refresh();
    };
    await clock.advance(EXPIRY_MS + 1_000 * phase);
    connect((name) => name !== 'r1');
    await clock.advance(10_000);
    for (const room of rooms) join('ada', room);
    await clock.advance(5_100);
    connect();
    await clock.advance(EXPIRY_MS);
    for (const room of rooms) expect(await stateIn(0, room)).toEqual({ online: ['ada'], changes: 1 });
  },
);

afterEach(() => jest.restoreAllMocks());

/** One replica, with a machine that has these states. */
async function startHall(states: object) {
  const service = meteredService();
  const machine = createMachine({ initial: 'open', states } as any);
  const Hall: any = defineKind({ kind: 'Hall', presence, machine, limits: { mailbox: 8 } });
  await service.run(service.start([Hall]));
  const { follow } = webProcess(service, 'web', [Hall]);
  const hall: any = service.client.actor(Hall, 'a');
  return { ...service, hall, join: (user: string) => follow('halls/a/watch', user) };
}

test('a state that defers many leaves still gets a join', async () => {
  const { join, clock, run, hall } = await startHall({
    open: { on: { hold: 'held' } },
    held: { on: { left: { actions: defer() }, joined: 'resumed' } },
    resumed: {},
  });
  const tabs = range(10).map((at) => join(`u${at}`));
  await clock.advance(1_000);
  await run(hall.send({ type: 'hold' }));
  for (const tab of tabs) tab.close();
  await clock.advance(5_000);
  join('ada');
  await clock.advance(15_000);
  expect((await run<any>(hall.get())).status.phase).toBe('resumed');
});

test('a refused leave is logged, and a refused join is not', async () => {
  const log = jest.spyOn(silentTrace, 'log');
  const warnings = () => log.mock.calls.filter(([, text]) => text.includes('cannot join or leave'));
  const joined = { guard: () => stepCaller() === 'eve', actions: refuse('not welcome') };
  const { join, clock } = await startHall({ open: { on: { joined, left: { actions: refuse('stay') } } } });
  const [ada] = ['ada', 'eve'].map(join);
  await clock.advance(5_000);
  expect(warnings()).toEqual([]);
  ada!.close();
  await clock.advance(5_000);
  expect(warnings()[0]).toMatchObject(['warn', expect.any(String), { name: 'a', message: 'stay' }]);
});

test('followers who wait for room in a full actor are not sent to it', async () => {
  injectLimits(PRESENCE_LIMITS, { memberBytes: 14 });
  const { join, clock } = await startHall({ open: { on: { joined: {}, left: {} } } });
  const delivered = jest.spyOn(Runtime.prototype, 'deliverResult');
  const joins = () => delivered.mock.calls.filter(([, { type }]) => type === 'joined').length;
  const [first] = range(50).map((at) => join(`u${10 + at}`));
  await clock.advance(70_000);
  const before = joins();
  expect(before).toBeLessThan(10);
  first!.close();
  await clock.advance(3_500);
  expect(joins()).toBe(before + 1);
});

test('an actor that has ended still loses its members', async () => {
  const service = meteredService();
  const states = { open: { on: { joined: 'closed', left: 'closed' } }, closed: { type: 'final' as const } };
  const Door = defineKind({ kind: 'Door', presence, machine: createMachine({ initial: 'open', states }) });
  await service.run(service.start([Door]));
  const members = async () => {
    await service.clock.advance(5_000);
    const entry = await service.run(
      service.replicas[0]!.replica.source.bucket.get(`${Door.kind.plural}.default.a`),
    );
    return JSON.parse(Buffer.from(entry!.value).toString()).actor.outgoing.members;
  };
  const tab = webProcess(service, 'web', [Door]).follow('doors/a/watch', 'ada');
  expect(await members()).toEqual(['ada']);
  tab.close();
  expect(await members()).toBeUndefined();
});

test('1,000 members join within 10 s and get 50 posts, at a cost that follows the changes', async () => {
  const measure = async (size: number) => {
    const { web, cost, clock, stateIn, network } = await start('mutations');
    const webs = [web(), web()];
    const pages: Record<'state' | 'log', { text: string }>[] = [];
    const { onMessage } = network.faults;
    let reportBytes = 0;
    const counting: typeof onMessage = (...args) => {
      if (args[2].includes('.live.')) reportBytes += args[3]!.data.length;
      return onMessage!(...args);
    };
    Object.assign(network.faults, { onMessage: counting });
    const joins = await cost(async () => {
      for (const at of range(size)) {
        const { follow } = webs[at % 2]!;
        const state = follow('rooms/lobby/watch', `user-${1_000 + at}`, { accept: PATCH });
        pages.push({ state, log: follow('rooms/lobby/log/watch', '') });
        await clock.sleep(10);
      }
    });
    const { online } = await stateIn(0);
    expect(online).toHaveLength(size);
    const stateBytes = () =>
      Math.max(...pages.map(({ state }) => state.text.replaceAll(':\nretry: 500\n\n', '').length));
    const before = stateBytes();
    const posts = await cost(async () => {
      for (const at of range(50)) await webs[0]!.post('rooms/lobby/ask', online[at], { type: 'post' });
    });
    expect(new Set(pages.map(({ log }) => log.text.split('post of user-').length - 1))).toEqual(
      new Set([50]),
    );
    expect(stateBytes()).toBe(before);
    return { joins, posts, reportBytes, lists: before / JSON.stringify(online).length };
  };
  const [small, large] = [await measure(100), await measure(1_000)];
  // Each follower gets about one list of the members in all.
  expect(large.lists).toBeLessThan(2);
  expect(large.joins.writes).toBeLessThan(100);
  expect(large.joins.messages).toBeLessThan(11 * small.joins.messages);
  // It would be 30 MB if each stream read the record.
  expect(large.joins.bytes).toBeLessThan(8e6);
  expect(large.reportBytes).toBeLessThan(11 * small.reportBytes);
  expect(large.posts.messages).toBeLessThan(1.5 * small.posts.messages);
  expect(large.posts.writes).toBeLessThan(60);
});
