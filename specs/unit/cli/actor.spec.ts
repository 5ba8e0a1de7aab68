// `troupe actor`, against a host and one replica.
import { assign, createMachine } from 'xstate';
import { type KindHosts, startKindHosts } from '../../../actors/cluster/definitions/kind-hosts.ts';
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
  expect(await run('stuck doors -A')).toEqual({ code: 0, out: '', err: 'No stuck actors found.\n' });
});

test.each([
  ['', 'a command is required'],
  ['send door a', 'expected one actor'],
  [`send door a '{'`, 'the event is not JSON'],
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
