// `troupe actor`, against a host and one replica.
import { assign, createMachine } from 'xstate';
import { type KindHosts, startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { defineKind } from '../../../index.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { silentTrace } from '../../../messaging/system/index.ts';
import { Rig } from './rig.ts';

const Door = defineKind({
  kind: 'Door',
  machine: createMachine({
    context: { code: 1 },
    initial: 'closed',
    states: {
      closed: { on: { open: 'opening', jam: 'jammed' } },
      opening: { after: { 1: 'open' } },
      open: {},
      jammed: {
        after: {
          1: {
            actions: assign(() => {
              throw new Error('rust');
            }),
          },
        },
      },
    },
  }),
});

let rig: Rig;
let service: KindHosts;

beforeAll(async () => {
  rig = await Rig.start();
  const { clock, network } = rig;
  const [bus, store] = [network.bus('s1'), network.store('s1')];
  const world = { clock, random: seededRandom('s1'), trace: silentTrace, bus, store };
  service = await startKindHosts({ world, cluster: 'dev', name: 's1', definitions: [Door] });
});

afterAll(() => rig.stop());

const run = (line: string) => rig.run(`actor ${line}`);
const printed = (text: string) => ({ code: 0, out: `door.actors.troupe.dev/${text}\n`, err: '' });

test('send waits for a state, and stuck lists an actor until an edit moves it on', async () => {
  expect(await run('send door a open --until open')).toEqual(printed('a reached open'));
  expect(await run(`send door/b '{"type":"jam"}'`)).toEqual(printed('b handled jam'));
  await rig.client.actor(Door, 'b').until(({ status }) => 'conditions' in status);
  expect((await run('stuck')).out).toMatch(
    /^NAME +REASON +SINCE +MESSAGE\ndoor.actors.troupe.dev\/b +StepFailed +\d+s +.*rust\n$/,
  );
  expect(await run(`edit door/b --state closed --patch '{"code":7}'`)).toEqual(printed('b edited'));
  await rig.client.actor(Door, 'b').until(({ status }) => status.phase === 'closed');
  expect(await run(`edit door/b --patch '{"code":7}'`)).toEqual({
    ...printed('b unchanged'),
    err: 'Warning: the patch changes nothing\n',
  });
  expect(await run('stuck doors -A')).toEqual({ code: 0, out: '', err: 'No stuck actors found.\n' });
});

test.each([
  ['', 'a command is required'],
  ['send door a', 'expected one actor'],
  [`send door a '{'`, 'the event is not JSON'],
  [`send door a '{"type":"open","id":9007199254740993}'`, 'id is an integer above 2^53'],
  ['send door a open', 'does not handle "open"'],
  ['send door a open --timeout 1s', '--timeout needs --until'],
  ['pause pod web', 'pod is not a kind from defineKind'],
  ['pause door nobody', 'not found'],
  ['edit door a', 'must specify --state, --patch or --dry-run'],
  ['edit door a --patch null', 'context: must be a JSON object'],
  ['edit door a --state ajar', 'the machine has no state "ajar"'],
])('"%s" fails with: %s', async (line, text) => {
  expect(await run(line)).toEqual({ code: 1, out: '', err: expect.stringContaining(text) });
});

test.each([`door 'a b/c'`, `'door/a b/c'`])('the ID in %s is refused with its name', async (target) => {
  expect((await run(`cancel ${target}`)).err).toContain('has the name a~20b~2Fc');
});

test('a selector applies a command to many actors, and the exit code tells of failures', async () => {
  for (const id of ['m1', 'm2', 'm3'])
    await rig.client.actor(Door, id).apply({} as never, { labels: { wing: 'west' } });
  const outcome = async (line: string) => {
    const { code, out, err } = await run(line);
    return [code, out, err.replace(/^Following bulkoperation\/.*\n/, '')];
  };
  expect(await outcome('pause doors -l wing=west --dry-run')).toEqual([0, '3 actors\n', '']);
  expect(await outcome(`edit doors -l wing=west -p '{"code":2}'`)).toEqual([0, '3 actors: 3 edited\n', '']);
  await run('pause door m2');
  expect(await outcome('send doors -l wing=west open')).toEqual([
    1,
    '3 actors: 2 handled the event, 1 failed\n',
    'm2: the actor is paused; "troupe actor resume" continues it\n',
  ]);
  const [name] = /^send-doors-\w+(?= +doors +send +Failed +3\/3 +1 )/m.exec((await run('bulk')).out)!;
  expect(JSON.parse((await run(`bulk ${name} -o json`)).out)).toMatchObject({
    name,
    phase: 'Failed',
    failed: 1,
  });
  expect(await outcome('resume doors -l wing=west')).toEqual([0, '3 actors: 1 resumed, 2 unchanged\n', '']);
  expect(await run('erase door m3')).toEqual(printed('m3 erased'));
  for (const line of ['erase door m3', 'erase door typo', 'erase door typo', 'retry door typo'])
    expect(await outcome(line)).toEqual([1, '', expect.stringMatching(/(m3|typo)"? not found/)]);
  expect(await outcome('erase door typo --ignore-not-found')).toEqual([0, '', '']);
  expect(await outcome('delete doors -l wing=west --force')).toEqual([0, '2 actors: 2 force deleted\n', '']);
});

test('retry and cancel take one actor or a cause, and bulk cancels an operation', async () => {
  await run('send door r jam');
  await rig.client.actor(Door, 'r').until(({ status }) => 'conditions' in status);
  const [, next] = /Next: +troupe actor (.*)/.exec((await run('failures')).out)!;
  expect(await run(`${next} --dry-run`)).toEqual({ code: 0, out: '1 actor, 0 messages\n', err: '' });
  expect(await run(next!)).toMatchObject({ code: 0, out: '1 actor, 0 messages: 1 retried\n' });
  expect(await run('retry door a')).toEqual(printed('a has nothing to retry'));
  expect(await run('retry door r --dry-run')).toEqual(printed('r retried: 1 failure, 0 messages (dry run)'));
  expect(await run('cancel door a')).toEqual({
    ...printed('a has nothing to cancel'),
    err: expect.stringContaining('five minutes'),
  });
  await run('delete door r --force');

  const name = await new Promise((resolve) => {
    const onProgress = (progress: { name: string }) => resolve(progress.name);
    void rig.client
      .actors(Door, { all: true })
      .resume({ rate: 1, onProgress })
      .catch(() => {});
  });
  const err = expect.stringContaining('The operation was cancelled.');
  expect(await run(`bulk ${name} --cancel`)).toMatchObject({ code: 0, err });
  expect(await run(`bulk ${name}`)).toMatchObject({ code: 1, err });
});

test('why and stuck report the actors of a kind that no replica serves', async () => {
  expect((await rig.run('why door/a')).out).toBe('Door default/a has no problem.\n');
  await service.stop();
  const text = 'no replica serves the kind Door';
  expect((await rig.run('why door/a')).out).toContain(`Door default/a: NoHost: ${text}`);
  expect((await run('stuck -A')).out).toMatch(/\/a +NoHost +<unknown> +no replica .*\n.*\/b +NoHost/);
  expect(await run('stuck -o name')).toEqual({ code: 0, out: '', err: expect.stringContaining(text) });
  expect((await run('stuck -n kube-system')).err).toBe('No stuck actors found in kube-system namespace.\n');
});

test('pause, edit, resume and delete --force need no replica, and show in history', async () => {
  await service.stop();
  expect(await run('pause door b')).toEqual(printed('b paused'));
  expect((await run('edit door b --dry-run')).out).toMatch(/^context:\n {2}code: 7\n.*state: closed\n/ms);
  expect((await run('edit door b --state open')).err).toMatch(/^Warning: the edit was not checked/);
  expect(await run('resume door b')).toEqual(printed('b resumed'));
  expect((await run('delete door b')).err).toContain('use --force');
  expect(await run('delete door b --force')).toEqual(printed('b force deleted'));
  const lines = (await rig.run('history door b --no-diff')).out.trim().split('\n').slice(-4);
  expect(lines.map((line) => line.split('  ').slice(3).join(' '))).toEqual([
    'message actor.pause by admin [closed]',
    'message actor.edit by admin [closed -> open]',
    'message actor.resume by admin [open]',
    'delete force by admin [open]',
  ]);
});

test('rollback records its moves in the definition, and can be cancelled', async () => {
  const request = async () =>
    JSON.parse((await rig.run('get crd doors.actors.troupe.dev -o json')).out).metadata.annotations[
      'troupe.dev/rollback'
    ];
  const out = 'doors.actors.troupe.dev is ready for the earlier release\n';
  expect(await run('rollback doors --move jammed=closed')).toEqual({ code: 0, out, err: '' });
  expect(JSON.parse(await request())).toEqual({ serial: 1, version: 1, moves: { jammed: 'closed' } });
  expect((await run('rollback doors --move jammed')).err).toContain('expected FROM=TO');
  expect((await run('rollback pods')).err).toContain('pod is not a kind from defineKind');
  await run('rollback doors --cancel');
  expect(await request()).toBeUndefined();
});

test.each([
  ['delete doors', 'for many, give KIND with --selector'],
  ["delete doors -l ''", '--selector is empty'],
  ['delete doors --all --cause 8fe7f59f', '--all cannot be combined with --cause'],
  ['delete door a --all', 'give one kind and no name'],
  ['delete door a --dry-run', '--dry-run needs --selector'],
  ['erase doors -A', '--all-namespaces needs --selector'],
  ['pause doors --all --rate 0', '--rate must be a whole number'],
  ['send doors --all open --until open', 'apply to one actor only'],
  ['edit doors --all --state open --revision 1', 'applies to one actor only'],
  ['bulk --cancel', 'expected the name of one operation'],
])('%s is refused', async (line, message) => {
  expect(await run(line)).toEqual({ code: 1, out: '', err: expect.stringContaining(message) });
});
