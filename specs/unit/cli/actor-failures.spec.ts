// `troupe actor failures`, and what `troupe why` says about failed work, against a host and one replica.
import { defineHandlers } from 'troupe/actors';
import { assign, createMachine, sendTo } from 'xstate';
import { type KindHosts, startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { diagnoseActor } from '../../../client/diagnosis.ts';
import { actorOf, defineKind } from '../../../index.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { silentTrace } from '../../../messaging/system/index.ts';
import { Rig } from './rig.ts';

const fail = (message: string) =>
  assign(function turn() {
    throw new Error(message);
  });
const Door: any = defineKind({
  kind: 'Door',
  machine: createMachine({
    initial: 'closed',
    on: { push: { actions: sendTo(() => actorOf(Door, 'x,y'), { type: 'kick' }) } },
    states: {
      closed: { on: { jam: 'jammed', lock: 'locked', kick: { actions: fail('ouch\n\u001b[2J') } } },
      locked: { after: { 3600000: 'closed' } },
      jammed: { after: { 1: { actions: fail('rust') } } },
    },
  }),
});

let rig: Rig;
let service: KindHosts;

beforeAll(async () => {
  rig = await Rig.start();
  const { clock, network, client } = rig;
  const [bus, store] = [network.bus('s1'), network.store('s1')];
  const world = { clock, random: seededRandom('s1'), trace: silentTrace, bus, store };
  service = await startKindHosts({ world, cluster: 'dev', name: 's1', definitions: [Door] });
  for (const id of ['a', 'b', { namespace: 'kube-system', id: 'c' }]) {
    await client.actor(Door, id).send({ type: 'jam' });
    await client.actor(Door, id).until(({ status }) => 'conditions' in status);
  }
  await client.actor(Door, 'locked').send({ type: 'lock' });
  await client.actor(Door, 'x,y').apply({} as never);
  await client.actor(Door, 'pusher').send({ type: 'push' });
  for await (const { type } of client.watch('deadletters')) if (type === 'ADDED') break;
});

afterAll(() => rig.stop());

const run = (line: string) => rig.run(`actor failures ${line}`);

test('it prints each cause with its count, stack, samples and next command', async () => {
  const { items } = JSON.parse((await run('doors -o json')).out);
  const stuck = items.find(({ sort }: any) => sort === 'stuck');
  expect(items).toHaveLength(2);
  const { out, code } = await run(`--cause ${stuck.cause}`);
  expect(code).toBe(0);
  expect(out).toMatch(
    new RegExp(`^${stuck.cause}  doors: stuck.*StepFailed \\(2 actors\\)\n  Error: .*rust\n +at .*turn`),
  );
  expect(out).toMatch(/\n {2}Seen: +first \d+s ago, last \d+s ago\n/);
  expect(out).toContain(`  Actors:   a, b\n  Next:     troupe actor retry doors --cause ${stuck.cause}\n`);
  expect((await run('-A')).out).toContain(`--cause ${stuck.cause} -A\n`);
  expect((await run('-n kube-system')).out).toContain(`--cause ${stuck.cause} -n kube-system\n`);
  expect(await run('-n kube-public')).toEqual({
    code: 0,
    out: '',
    err: 'No failures found in kube-public namespace.\n',
  });
});

test.each(['describe deadletters', 'get deadletters -o wide'])(
  '%s keeps an error on its line',
  async (line) => {
    expect((await rig.run(line)).out).toContain('ouch\\n^[[2J');
  },
);

test('the text of an error stays on its line, and cannot control the terminal', async () => {
  const { out } = await run('');
  expect(out).toMatch(
    /doors: dead letters of kick, STEP_FAILED \(1 actor, 1 message\)\n {2}Error: .*ouch\\n.*\[2J/,
  );
  expect(out).not.toContain('\u001b');
});

test.each([
  ['pods', 'pod is not a kind from defineKind'],
  ['--cause 3fa1', '8 hexadecimal digits'],
  ['-o name', 'json,yaml'],
  ['doors doors', 'argument'],
])('"%s" fails with: %s', async (line, text) => {
  expect(await run(line)).toEqual({ code: 1, out: '', err: expect.stringContaining(text) });
});

test('why prints what an actor waits for, and a timer alone is no problem', async () => {
  const { out } = await rig.run('why door locked');
  expect(out).toMatch(
    /^Door default\/locked has no problem.\nDoor default\/locked: Timer: the timer "after 3600 s in locked" is due in \w+\n$/,
  );
  expect(JSON.parse((await rig.run('why door locked -o json')).out)).toMatchObject({
    causes: [],
    waits: [{ kind: 'Door', name: 'locked', reason: 'Timer' }],
  });
  expect((await rig.run('why door a')).out.match(/Stuck/g)).toHaveLength(1);
});

test('why names a dead letter and an overdue timer, unless the actor is paused', async () => {
  expect((await rig.run('why door x,y')).out).toMatch(
    /DeadLetter: kick was not applied \(cause \w{8}\): .*ouch/,
  );
  const later = Object.create(rig.client, { clock: { value: { now: () => rig.clock.now() + 7_200_000 } } });
  later.list = rig.client.list.bind(rig.client);
  const problems = async () =>
    (await diagnoseActor(later, Door.kind, await rig.client.get('doors', 'locked'))).causes;
  expect(await problems()).toMatchObject([
    { reason: 'Overdue', message: 'the timer "after 3600 s in locked" was due 60m ago' },
  ]);
  await rig.client.actor(Door, 'locked').pause();
  expect(await problems()).toEqual([]);
  expect((await rig.run('why door locked')).out).toMatch(/^Door default\/locked: Paused: [^\n]*\n$/);
});

test('a kind without a replica comes first', async () => {
  await service.stop();
  expect((await run('')).out).toMatch(
    /^\w{8} {2}doors: no replica .*\n {2}Error: +no replica serves the kind Door/,
  );
  expect((await run('')).out).not.toMatch(/Next: +troupe actor failures/);
});

test('history names a handler as its author does', async () => {
  const Till = defineHandlers({
    kind: 'Till',
    state: { cents: 0 },
    handlers: { add: ({ state }) => ++state.cents },
  });
  const { clock, network, client } = rig;
  const world = {
    clock,
    random: seededRandom('s2'),
    trace: silentTrace,
    bus: network.bus('s2'),
    store: network.store('s2'),
  };
  const tills = await startKindHosts({ world, cluster: 'dev', name: 's2', definitions: [Till] });
  await Till.of(client, 'a').add();
  const { out } = await rig.run('history till a --no-diff');
  await tills.stop();
  expect(out).toMatch(/message add done .*\[running -> idle\]/);
});
