// The client's exec, attach and port-forward streams, against a scripted NATS API.
import { TroupeError } from '../../../schemas/errors.ts';
import { podOf, ScriptedApi } from './scripted-api.ts';

const POD = podOf('web', 1, { spec: { containers: [{ name: 'a' }, { name: 'b' }] } });

async function text(source: AsyncIterable<Uint8Array>): Promise<string> {
  let whole = '';
  for await (const chunk of source) whole += Buffer.from(chunk).toString();
  return whole;
}

test('exec sends the command, forwards stdin, and returns stdout, stderr and the exit code', async () => {
  const rig = new ScriptedApi();
  rig.script = (request) => {
    if (request.verb === 'get') return request.respond(POD);
    const stream = request.stream('exec');
    void (async () => {
      const input = await text(stream.read('stdin'));
      await stream.write('stdout', Buffer.from(input.toUpperCase()));
      await stream.write('stderr', Buffer.from('done'));
      await stream.end({ exitCode: 3 });
    })();
  };
  const remote = await rig.clock.until(rig.client.exec('web', ['cat', '-'], { stdin: true }));
  await remote.stdin.write('hello');
  await remote.stdin.end();
  const outputs = Promise.all([text(remote.stdout), text(remote.stderr), remote.exit]);
  expect(await rig.clock.until(outputs)).toEqual(['HELLO', 'done', 3]);
  expect(rig.requests.at(-1)).toMatchObject({
    verb: 'exec',
    subject: 'troupe.dev.api.exec.pods.default.web',
    body: { command: ['cat', '-'], stdin: true, container: 'a' },
  });
});

test('attach sends terminal sizes as JSON on the resize channel, and rejects input without `stdin`', async () => {
  const rig = new ScriptedApi();
  let size = '';
  rig.script = (request) => {
    const stream = request.stream('attach');
    void (async () => {
      for await (const chunk of stream.read('resize')) size += Buffer.from(chunk).toString();
    })();
  };
  const remote = await rig.clock.until(rig.client.attach('web', { container: 'b', tty: true }));
  await remote.resize({ columns: 80, rows: 24 });
  await rig.clock.advance(1);
  expect(JSON.parse(size)).toEqual({ columns: 80, rows: 24 });
  await expect(remote.stdin.write('x')).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  await remote.close();
  await expect(remote.exit).rejects.toMatchObject({ code: 'STREAM_BROKEN' });
});

test('portForward carries data in both directions, and reports a refused connection', async () => {
  const rig = new ScriptedApi();
  rig.script = (request) => {
    const stream = request.stream('portforward');
    const { port } = request.body as { port: number };
    if (port === 81) return stream.fail(new TroupeError('RUNTIME', 'connection refused'));
    void (async () => {
      for await (const chunk of stream.read('data')) await stream.write('data', chunk);
      await stream.end();
    })();
  };
  const connection = await rig.clock.until(rig.client.portForward('web', 80));
  await connection.write('ping');
  await connection.end();
  expect(await rig.clock.until(text(connection))).toBe('ping');
  const refused = await rig.clock.until(rig.client.portForward('web', 81));
  await expect(rig.clock.until(text(refused))).rejects.toMatchObject({ message: 'connection refused' });
});

test('opening a stream is retried if there were no responders, but not if the request was delivered', async () => {
  const rig = new ScriptedApi({ absent: true });
  const opening = rig.client.portForward('web', 80);
  await rig.clock.advance(500);
  rig.script = (request) => void request.stream('portforward');
  rig.open();
  (await rig.clock.until(opening)).close();
  const requestCount = rig.requests.length;
  rig.script = () => {};
  await expect(rig.clock.until(rig.client.portForward('web', 80))).rejects.toMatchObject({ code: 'TIMEOUT' });
  expect(rig.requests.length).toBe(requestCount + 1);
});

test('exec fails immediately when the API rejects the request', async () => {
  const rig = new ScriptedApi();
  rig.script = ({ fail }) => fail(new TroupeError('BAD_REQUEST', 'pod web does not have a host assigned'));
  await expect(rig.clock.until(rig.client.exec('web', ['x'], { container: 'a' }))).rejects.toMatchObject({
    code: 'BAD_REQUEST',
    message: 'pod web does not have a host assigned',
  });
});

test('closing the client ends its streams', async () => {
  const rig = new ScriptedApi();
  let isEnded = false;
  rig.script = (request) => {
    request.stream('exec').signal.addEventListener('abort', () => {
      isEnded = true;
    });
  };
  const remote = await rig.clock.until(rig.client.exec('web', ['x'], { container: 'a' }));
  await rig.client.close();
  await rig.clock.advance(1);
  expect(isEnded).toBe(true);
  await expect(remote.exit).rejects.toMatchObject({ code: 'STREAM_BROKEN' });
  expect(rig.clock.armed).toBe(0);
});
