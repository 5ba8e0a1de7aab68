// Every `troupe` command in the product's strings is parsed. Advice is also run in the situation that prints it, here
// or in `specs/system/advice.spec.ts`, unless `specs/support/advice/table.ts` says why not.
import { mkdtempSync, rmSync } from 'node:fs';
import { assign, createMachine, fromPromise } from 'xstate';
import { startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { ACTIONS } from '../../../cli/command-line.ts';
import { COMMANDS } from '../../../cli/table.ts';
import { clusterFlags } from '../../../daemon/printed-command.ts';
import { defineKind } from '../../../index.ts';
import { usageErrorOf } from '../../support/advice/parse.ts';
import { findSites, PrintedAdvice, type Site, sitesIn, wordsOf } from '../../support/advice/sites.ts';
import {
  isIn,
  NOT_COMMANDS,
  ONLY_PARSED,
  OPERANDS,
  RUN_IN_MEMORY,
  RUN_ON_MACHINES,
} from '../../support/advice/table.ts';
import { Rig } from './rig.ts';

const home = mkdtempSync('/tmp/troupe-advice-');
afterAll(() => rmSync(home, { recursive: true }));

const found = findSites();
const sites = found.filter(({ id }) => !isIn(NOT_COMMANDS, id));
const ofSort = (sort: Site['sort']) => sites.filter((site) => site.sort === sort);

/** Values for the expressions in a command, by their name. Any other is `web`. */
const SAMPLES: Record<string, string> = {
  command: 'get',
  context: '',
  creationTimestamp: '2027-01-01T00:00:00Z',
  credentials: 'node/web',
  directory: home,
  example: '--help',
  host: '192.0.2.1',
  join: '--name web',
  key: 'nats',
  keys: 'nats',
  revision: '1',
  role: 'node',
  start: 'up --detach',
  toLowerCase: 'deployment',
  verb: 'get',
  version: '1',
  where: '',
  words: 'actor failures',
};

function sampleOf({ command }: Site): string[] {
  // An expression that is attached to a word adds flags, or nothing.
  const line = `${command} ${OPERANDS[command] ?? ''}`
    .replace(/(?<=[\w›])‹\w+›/g, '')
    .replace('lab ‹name›', 'lab up')
    .replace(/‹(\w+)›/g, (_all, name) => SAMPLES[name] ?? 'web')
    .replace('ADDRESS', SAMPLES.host!)
    .replace('--nats ./', `--nats ${home}/`)
    .replace('FILE', `${home}/file`);
  return wordsOf(line);
}

describe('the commands in the source', () => {
  test('are found in every form of string', () => {
    // biome-ignore lint/suspicious/noTemplateCurlyInString: it is source text
    const template = "f(`use \"troupe lab ${a ? 'up' : 'down'} --name ${plan.name}\"`);";
    const source = `${template} g('run troupe ' + 'stop first'); h({ name: 'troupe join' }); // troupe down`;
    const commands = sitesIn('a.ts', source).map(({ command }) => command);
    expect(commands).toEqual(['lab up --name ‹name›', 'lab down --name ‹name›', 'stop']);
  });

  test.each([
    ['up --fact-retention', 'needs an argument'],
    ['up --fact-retention soon', 'invalid argument'],
    ['credential revoke m3', 'does not name a credential'],
    ['member remove', 'the name of a member is needed'],
    ['node leave', 'unknown action'],
    ['down --all', 'unknown flag'],
  ])('the check refuses %s', async (line, reason) => {
    expect(await usageErrorOf(wordsOf(line), home)).toContain(reason);
  });

  test.each([...ofSort('advice'), ...ofSort('example')])('the parser accepts $id', async (site) => {
    expect(await usageErrorOf(sampleOf(site), home)).toBeUndefined();
  });

  test('a mention names a command that exists', () => {
    const exists = ([name, action]: string[]) =>
      COMMANDS.some((row) => row.name === name) &&
      (!action || action === 'web' || ACTIONS[name!]?.includes(action) !== false);
    expect(ofSort('mention').filter((site) => !exists(sampleOf(site)))).toEqual([]);
  });

  test('each advice is run, or the table says why it is only parsed', () => {
    const entries = [...RUN_IN_MEMORY, ...RUN_ON_MACHINES, ...Object.values(ONLY_PARSED).flat()];
    const unexplained = ofSort('advice').filter(({ id }) => !isIn(entries, id));
    expect(unexplained.map(({ id }) => id)).toEqual([]);
    expect(
      [...entries, ...NOT_COMMANDS].filter((entry) => !found.some(({ id }) => isIn([entry], id))),
    ).toEqual([]);
  });
});

test.each([
  ['dev', '/s/troupe/dev', undefined, ''],
  ['dev', '/other', undefined, ' --directory /other'],
  ['prod', '/s/troupe/prod', undefined, ' --cluster prod'],
  ['prod', '/s/troupe/dev', undefined, ' --cluster prod --directory /s/troupe/dev'],
  ['prod', '/s/troupe/prod', 'prod', ''],
  ['dev', '/s/troupe/dev', 'prod', ' --cluster dev'],
])('a first start of %s in %s, with TROUPE_CLUSTER=%s, needs %j', (cluster, directory, named, flags) => {
  expect(clusterFlags(cluster, directory, { XDG_STATE_HOME: '/s', TROUPE_CLUSTER: named })).toBe(flags);
});

describe('advice on a cluster in memory [long]', () => {
  const rust = assign((): never => {
    throw new Error('rust');
  });
  const states = {
    closed: { on: { jam: 'jammed', ring: 'ringing' } },
    ringing: { invoke: { src: fromPromise(() => Promise.reject(new Error('mute'))) } },
    jammed: { after: { 1: { actions: rust } } },
  };
  const doorWith = (more: object = {}, on: object = {}): any =>
    defineKind({
      kind: 'Door',
      machine: createMachine({ initial: 'closed', on, states: { ...states, ...more } } as any),
    });
  const Door = doorWith();
  const advice = new PrintedAdvice();
  let rig: Rig;
  let replica: { stop(): Promise<void> };

  function serve(name: string, definition: any) {
    const world = { ...rig.host.kernel.world, bus: rig.network.bus(name), store: rig.network.store(name) };
    return startKindHosts({ world, cluster: 'dev', name, definitions: [definition] });
  }

  async function printed(line: string): Promise<string> {
    const { out, err } = await rig.run(line, { env: { XDG_STATE_HOME: home } });
    return out + err;
  }

  /** Runs the advice in the output, with the operands that its reader would add. Resolves to what that prints. */
  async function follow(id: string, output: string, operands = ''): Promise<string> {
    const { code, out, err } = await rig.run(`${advice.take(id, output)} ${operands}`);
    expect([code, out + err]).toEqual([0, expect.any(String)]);
    return out + err;
  }

  /** A replica continues an edited actor after the reply. */
  async function untilNoProblem(actor: string): Promise<void> {
    while (!(await printed(`why ${actor}`)).includes('has no problem')) await rig.clock.sleep(20);
  }

  async function jam(name: string): Promise<void> {
    await rig.client.actor(Door, name).send({ type: 'jam' });
    await rig.client.actor(Door, name).until(({ status }: any) => 'conditions' in status);
  }

  beforeAll(async () => {
    rig = await Rig.start();
    replica = await serve('s1', Door);
  });
  afterAll(() => rig.stop());

  test.each([
    ['cli/run.ts: --help', '-n shop', '', 'Usage: troupe'],
    ['cli/errors.ts: ‹command› --help', 'get --nonsense', '', 'Usage: troupe get'],
    ['cli/resources.ts: api-resources', 'get', '', 'configmaps'],
    [
      'daemon/node/settings/registration.ts: label nodes',
      'node join --node-label node-role.kubernetes.io/a=b',
      'n1 node-role.kubernetes.io/a=b',
      'labeled',
    ],
  ])('%s', async (id, line, operands, result) => {
    expect(await follow(id, await printed(line), operands)).toContain(result);
  });

  test.each([
    [
      'actors/resources/operations/actor-control.ts: actor resume',
      'actor send door/p jam --request-timeout 1s',
    ],
    ['actors/resources/operations/repair.ts: actor resume', 'actor retry door/p'],
    ['actors/resources/operations/operated-record.ts: actor resume', 'describe door/p'],
    ['actors/machines/waits/stored-waits.ts: actor resume', 'why door/p'],
    ['actors/user-kinds/bulk/apply.ts: actor resume', 'actor send doors --all jam'],
  ])('%s', async (id, line) => {
    await rig.client.actor(Door, 'p').apply({} as never);
    await printed('actor pause door/p');
    expect(await follow(id, await printed(line), 'door/p')).toContain('resumed');
  });

  test('a stuck timer is retried, and edited when it cannot be cancelled', async () => {
    await jam('a');
    expect(await follow('client/failures.ts: ‹words›', await printed('actor failures'))).toContain(
      '1 retried',
    );
    await rig.client.actor(Door, 'a').until(({ status }: any) => status.conditions?.length > 0);
    const refusal = await printed('actor cancel door/a');
    await follow('actors/machines/decisions/decide-repair.ts: actor edit', refusal, 'door/a --state closed');
    await untilNoProblem('door/a');
  });

  test('an actor whose work was cancelled is edited', async () => {
    const door = rig.client.actor(Door, 'a');
    await door.send({ type: 'ring' });
    await door.until(({ status }: any) => status.conditions?.length > 0);
    await printed('actor cancel door/a');
    await follow(
      'client/actor-problems.ts: actor edit',
      await printed('why door/a'),
      'door/a --state closed',
    );
    await untilNoProblem('door/a');
  });

  test('the dead letters that a retry has skipped are listed, in their namespace', async () => {
    const kind = 'doors.actors.troupe.dev';
    const receiver = { kind, namespace: 'kube-system', name: 'd' };
    await rig.client.actor(Door, { namespace: 'kube-system', id: 'd' }).apply({} as never);
    await rig.client.create({
      apiVersion: 'messaging.troupe.dev/v1',
      kind: 'DeadLetter',
      metadata: { name: 'letter', namespace: 'kube-system' },
      spec: {
        kind,
        origin: 'actor',
        code: 'FORBIDDEN',
        message: 'no',
        receiver,
        type: 'jam',
        event: '{"type":"jam"}',
      },
    } as any);
    const output = await printed('actor retry door/d -n kube-system');
    expect(await follow('cli/actor/repair.ts: actor redeliver -n ‹namespace›', output)).toContain('letter');
  });

  test('an interrupted bulk operation is followed again', async () => {
    const command = rig.spawn('actor resume doors --all --rate 1');
    await command.printed(/Following/);
    command.stop();
    const { err } = await command.outcome;
    expect(await follow('cli/actor/progress.ts: actor bulk ‹name› -n ‹namespace›', err)).toContain(
      '2 actors',
    );
  });

  test('a change that the history truncates is shown whole', async () => {
    const metadata = { name: 'big', namespace: 'kube-system' };
    for (const letter of ['a', 'b'])
      await rig.client.apply({
        apiVersion: 'v1',
        kind: 'ConfigMap',
        metadata,
        data: { a: letter.repeat(600_000) },
      } as any);
    const output = await printed('history configmap/big -n kube-system');
    expect(await follow('cli/commands/history.ts: get ‹object› --as-of ‹revision› -o yaml', output)).toMatch(
      /b{600000}/,
    );
  });

  test('a paused Deployment is resumed before it is rolled back', async () => {
    await printed('create deployment web --image=a --replicas=0');
    await printed('rollout status deploy/web');
    await printed('rollout restart deploy/web');
    await printed('rollout status deploy/web');
    await printed('rollout pause deploy/web');
    await follow(
      'cli/commands/rollout.ts: rollout resume deployment/‹name›',
      await printed('rollout undo deploy/web'),
    );
    expect(await printed('rollout undo deploy/web')).toContain('rolled back');
  });

  test('an actor is moved out of a state that the earlier release lacks', async () => {
    await replica.stop();
    const Later = doorWith({ locked: {} }, { lock: '.locked' });
    replica = await serve('s2', Later);
    await rig.client.actor(Later, 'p').ask({ type: 'lock' });
    const refusal = await serve('s3', doorWith()).then(String, ({ message }) => message);
    const id = 'actors/resources/kinds/check-release.ts: actor rollback ‹name› --move ‹state›=STATE';
    const { code, err } = await rig.run(advice.take(id, refusal).replace('STATE', 'closed'));
    expect([code, err]).toEqual([0, expect.any(String)]);
    await replica.stop();
    await (await serve('s4', doorWith())).stop();
  });

  const lamps = (kind: string, ...upgrades: string[]): any =>
    defineKind({
      kind,
      machine: createMachine({ on: { touch: { actions: () => {} } } }),
      upgrades: upgrades.map((name) => ({ name, up: (record) => record, down: (record) => record })),
    });

  test('an upgrade is withdrawn before another takes its place', async () => {
    const Dimmed = lamps('Lamp', 'dim');
    const dimmed = await serve('s5', Dimmed);
    await rig.client.actor(Dimmed, 'desk').send({ type: 'touch' });
    const refusal = await serve('s6', lamps('Lamp', 'tint')).then(String, ({ message }) => message);
    await follow(
      'actors/resources/kinds/check-upgrades.ts: actor rollback ‹name› --record-version ‹version›',
      refusal,
    );
    const before = await serve('s7', lamps('Lamp'));
    await dimmed.stop();
    await before.stop();
    await (await serve('s8', lamps('Lamp', 'tint'))).stop();
  });

  test('the actors of a dropped kind are deleted before another kind is added', async () => {
    const Light = lamps('Light', 'tint');
    const refusal = await serve('s9', Light).then(String, ({ message }) => message);
    await follow('actors/resources/kinds/check-kinds.ts: delete crd ‹name›', refusal);
    await (await serve('s10', Light)).stop();
  });

  test('these are the commands that the table lists', () => {
    expect(advice.followed).toEqual(RUN_IN_MEMORY.toSorted());
  });
});
