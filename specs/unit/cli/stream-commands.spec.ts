// The exec, attach, cp and port-forward commands, against a scripted node.
import { TroupeError } from '../../../schemas/errors.ts';
import { Rig } from './rig.ts';

const podManifest = (name: string) =>
  `{apiVersion: v1, kind: Pod, metadata: {name: ${name}}, spec: {containers: [{name: a, image: b}, {name: c, image: d}]}}\n`;

let rig: Rig;
beforeEach(async () => {
  rig = await Rig.start();
  await rig.run('apply -f pod.yaml', { files: { 'pod.yaml': podManifest('web') } });
  await rig.client.pod('web').until(({ status }) => status?.phase === 'Running', { withinMs: 45_000 });
});
afterEach(() => rig.stop());

describe('exec', () => {
  test('passes on the arguments after --, and returns the output and exit code', async () => {
    let command: string[] = [];
    rig.streams = async (_verb, request, stream) => {
      command = request.command;
      await stream.write('stdout', Buffer.from(`in ${request.container}\n`));
      await stream.write('stderr', Buffer.from('oh\n'));
      return { exitCode: 7 };
    };
    expect(await rig.run('exec web -- ls -n -c x --help')).toEqual({
      code: 7,
      out: 'in a\n',
      err: 'Defaulted container "a" out of: a, c\noh\ncommand terminated with exit code 7\n',
    });
    expect(command).toEqual(['ls', '-n', '-c', 'x', '--help']);
    expect(await rig.run('exec pod/web -q -c c -- ls')).toMatchObject({
      code: 7,
      out: 'in c\n',
      err: 'oh\n',
    });
  });

  test('forwards stdin, and requests a TTY only if the client has one', async () => {
    rig.streams = async (_verb, request, stream) => {
      let input = '';
      for await (const piece of stream.read('stdin')) input += Buffer.from(piece).toString();
      await stream.write('stdout', Buffer.from(`${input} ${request.tty}`));
      return { exitCode: 0 };
    };
    expect(await rig.run('exec -i -t web -c a -- cat', { stdin: 'abc' })).toEqual({
      code: 0,
      out: 'abc false',
      err: 'Unable to use a TTY - input is not a terminal or the right kind of file\n',
    });
    expect(await rig.run('exec -it web -c a -- cat', { stdin: 'abc', tty: true })).toMatchObject({
      out: 'abc true',
    });
  });

  test('reports errors from the node and a broken stream', async () => {
    rig.streams = async () => {
      throw new TroupeError('NOT_FOUND', 'container not found ("a")');
    };
    expect(await rig.run('exec web -c a -- x')).toMatchObject({
      code: 1,
      err: 'Error from server (NotFound): container not found ("a")\n',
    });
    rig.streams = async () => {
      throw new TroupeError('STREAM_BROKEN', 'the node of the pod stopped responding');
    };
    expect(await rig.run('exec web -c a -- x')).toMatchObject({
      code: 1,
      err: 'error: the node of the pod stopped responding\n',
    });
  });

  test('rejects an unknown container, an unknown pod and the syntax without --', async () => {
    expect(await rig.run('exec web -c nope -- x')).toMatchObject({
      code: 1,
      err: 'error: container nope is not valid for pod web\n',
    });
    expect(await rig.run('exec nope -- x')).toMatchObject({
      code: 1,
      err: 'Error from server (NotFound): pods "nope" not found\n',
    });
    expect((await rig.run('exec web ls')).err).toMatch(
      /^error: exec \[POD\] \[COMMAND\] is not supported anymore/,
    );
  });
});

test.each([
  ['exec', 'pod, type/name or --filename must be specified'],
  ['exec web', 'you must specify at least one command for the container'],
  ['attach', 'at least 1 argument is required for attach'],
  ['cp a', 'source and destination are required'],
  ['cp a b', 'one of src or dest must be a remote file specification'],
  ['cp web:/a web:/b', 'one of src or dest must be a local file specification'],
  ['cp /no/such/file web:/b', "/no/such/file doesn't exist in local filesystem"],
  ['cp :/a b', 'filespec must match the canonical format: [[namespace/]pod:]file/path'],
  ['port-forward', 'TYPE/NAME and list of ports are required for port-forward'],
  ['port-forward web', 'at least 1 PORT is required for port-forward'],
  ['port-forward web 1:2:3', "invalid port format '1:2:3'"],
  ['port-forward no/web 80', 'cannot forward ports of nodes: only pods'],
])('troupe %s fails with: %s', async (line, message) => {
  const { code, err } = await rig.run(line);
  expect([code, err]).toEqual([1, expect.stringContaining(`error: ${message}`)]);
});

test("attach prints the container's output", async () => {
  rig.streams = async (verb, request, stream) => {
    await stream.write('stdout', Buffer.from(`${verb} ${request.container}\n`));
    return { exitCode: 0 };
  };
  expect(await rig.run('attach web -c c')).toEqual({ code: 0, out: 'attach c\n', err: '' });
});

test('port-forward prints its local address, and exits when the pod is deleted', async () => {
  const running = rig.spawn('port-forward web :80');
  expect(await running.printed(/Forwarding from 127\.0\.0\.1:\d+ -> 80\n/)).toMatch(/^Forwarding/);
  await rig.client.delete('pods', 'web', { gracePeriodSeconds: 0 });
  expect(await running.outcome).toMatchObject({
    code: 1,
    err: 'error: lost connection to pod "web": it was deleted\n',
  });
});

test("exec and attach reject a completed pod with kubectl's messages", async () => {
  await rig.agent.report(await rig.client.get('pods', 'web'), { phase: 'Succeeded' });
  const reason = 'a container in a completed pod; current phase is Succeeded';
  expect((await rig.run('exec web -- ls')).err).toContain(`cannot exec into ${reason}`);
  expect((await rig.run('attach web')).err).toContain(`cannot attach ${reason}`);
});
