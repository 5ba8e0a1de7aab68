// A node's exec, attach and port-forward streams on the manual clock, and how they end.
import type { SimulatedRun } from '../../../../drivers/simulated/runtime-images.ts';
import type { ByteStream, StreamVerb } from '../../../../messaging/stream/index.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { type AgentFixture, agentFixture, aPod } from '../../../support/fake-host.ts';
import { EXEC_PROGRAMS } from '../../../support/simulated-programs.ts';

const WEB = { uid: 'uid-web', namespace: 'default', name: 'web', container: 'main' };
const EXEC = { ...WEB, command: ['wc', '-c'], stdin: true };

/** Whether the long-running command was killed. */
let killed = false;
const RUN: SimulatedRun = {
  exec: (command) => {
    const line = command.join(' ');
    if (line in EXEC_PROGRAMS)
      return { exitCode: 0, program: EXEC_PROGRAMS[line as keyof typeof EXEC_PROGRAMS] };
    const program = async ({ signal }: { signal: AbortSignal }) => {
      killed = false;
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
      killed = true;
      return 137;
    };
    return { exitCode: 0, program };
  },
  attached: async ({ write, signal }) => {
    await write('hello\n');
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    return 0;
  },
  ports: {
    80: async ({ input, write }) => {
      for await (const chunk of input) await write(Buffer.from(chunk).toString().toUpperCase());
      return 0;
    },
  },
};

async function running(limits: object = {}, spec: object = {}) {
  const fixture = agentFixture({ runtime: { images: { nginx: { run: RUN } } } });
  const agent = await fixture.start({ limits });
  await fixture.clock.until(agent.ready);
  await fixture.clock.until(fixture.host.run(aPod('web', {}, spec)));
  await fixture.clock.advance(1_000);
  const open = (verb: StreamVerb, request: object) => fixture.clock.until(fixture.host.open(verb, request));
  return { ...fixture, agent, open };
}

async function text(source: AsyncIterable<Uint8Array>): Promise<string> {
  let whole = '';
  for await (const chunk of source) whole += Buffer.from(chunk).toString();
  return whole;
}

/** Resolves to a command's stdout, stderr and result. */
function outcome(fixture: Pick<AgentFixture, 'clock'>, stream: ByteStream) {
  return fixture.clock.until(
    Promise.all([text(stream.read('stdout')), text(stream.read('stderr')), stream.done]),
  );
}

test('exec passes stdin until EOF, and returns the output and exit code', async () => {
  const fixture = await running();
  const counting = await fixture.open('exec', EXEC);
  await counting.write('stdin', Buffer.from('abc\n'));
  await counting.closeChannel('stdin');
  expect(await outcome(fixture, counting)).toEqual(['4\n', '', { exitCode: 0 }]);
  const failing = await fixture.open('exec', {
    ...WEB,
    command: ['sh', '-c', 'echo out; echo err >&2; exit 7'],
  });
  expect(await outcome(fixture, failing)).toEqual(['out\n', 'err\n', { exitCode: 7 }]);
  await fixture.agent.stop({ leavePods: true });
  expect(fixture.clock.armed).toBe(0);
});

test('exec with a TTY receives the terminal size', async () => {
  const fixture = await running();
  const command = [
    'sh',
    '-c',
    'read x; until stty size 2>/dev/null | grep .; do sleep 0.05; done; echo got $x >&2',
  ];
  const stream = await fixture.open('exec', { ...WEB, command, stdin: true, tty: true });
  await stream.write('resize', Buffer.from('{"columns":101,"rows":41}'));
  await fixture.clock.advance(1);
  await stream.write('stdin', Buffer.from('hey\r'));
  expect(await outcome(fixture, stream)).toEqual(['hey\r\r\n41 101\r\ngot hey\r\n', '', { exitCode: 0 }]);
  await fixture.agent.stop({ leavePods: true });
});

test.each(['nonsense', '{"columns":0,"rows":1}', 'null', '{"columns":1e9,"rows":1}'])(
  'rejects the invalid terminal size %s',
  async (size) => {
    const fixture = await running();
    const stream = await fixture.open('exec', { ...EXEC, tty: true });
    await stream.write('resize', Buffer.from(size));
    await fixture.clock.advance(1);
    await expect(stream.done).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    await fixture.agent.stop({ leavePods: true });
  },
);

test('applies backpressure to stdin while the command does not read it', async () => {
  const fixture = await running();
  const stream = await fixture.open('exec', { ...WEB, command: ['lasting'], stdin: true });
  let written = 0;
  const writing = (async () => {
    for (; written < 200; written += 1) await stream.write('stdin', Buffer.alloc(64 * 1024));
  })();
  await fixture.clock.advance(60_000);
  expect(written).toBeLessThan(40);
  expect(stream.signal.aborted).toBe(false);
  stream.cancel();
  await writing;
  await fixture.clock.advance(1);
  expect(killed).toBe(true);
  await fixture.agent.stop({ leavePods: true });
});

test('kills a command when its client crashes', async () => {
  const fixture = await running();
  await fixture.open('exec', { ...WEB, command: ['lasting'] });
  await fixture.clock.advance(1);
  expect(killed).toBe(false);
  // The client crashes without closing the stream.
  fixture.network.crash('host');
  await fixture.clock.advance(20_000);
  expect(killed).toBe(true);
  await fixture.agent.stop({ leavePods: true });
});

test("attach streams the container's output until it exits", async () => {
  const fixture = await running({}, { restartPolicy: 'Never' });
  const stream = await fixture.open('attach', WEB);
  const seen = outcome(fixture, stream);
  const [container] = await fixture.runtime.listContainers();
  fixture.runtime.exitContainer(container!.id, 3);
  expect(await seen).toEqual(['hello\n', '', { exitCode: 0 }]);
  await fixture.agent.stop({ leavePods: true });
});

test('port-forward carries data both ways, and reports a refused connection', async () => {
  const fixture = await running();
  const target = { uid: 'uid-web', namespace: 'default', name: 'web' };
  const stream = await fixture.open('portforward', { ...target, port: 80 });
  await stream.write('data', Buffer.from('hello'));
  await stream.closeChannel('data');
  expect(await fixture.clock.until(text(stream.read('data')))).toBe('HELLO');
  expect(await fixture.clock.until(stream.done)).toBeUndefined();
  const refused = await fixture.open('portforward', { ...target, port: 81 });
  await expect(fixture.clock.until(refused.done)).rejects.toMatchObject({
    code: 'RUNTIME',
    message: expect.stringContaining('connection refused'),
  });
  await fixture.agent.stop({ leavePods: true });
});

test('deleting a pod ends its streams, with NOT_FOUND if the runtime leaves one open', async () => {
  const fixture = await running({}, { terminationGracePeriodSeconds: 1 });
  const target = { uid: 'uid-web', namespace: 'default', name: 'web' };
  const connection = await fixture.open('portforward', { ...target, port: 80 });
  const attached = await fixture.open('attach', WEB);
  const stuck = await fixture.runtime.attach({
    containerId: (await fixture.runtime.listContainers())[0]!.id,
    ...STREAMS,
  });
  const never = new Promise<never>(() => {});
  jest
    .spyOn(fixture.runtime, 'attach')
    .mockResolvedValueOnce({ ...stuck, stdout: neverEnding(never), exited: never });
  const hanging = await fixture.open('attach', WEB);
  await fixture.clock.until(fixture.host.stop(aPod('web'), 1));
  await fixture.clock.advance(1_500);
  expect([await connection.done, await attached.done]).toEqual([undefined, { exitCode: 0 }]);
  expect(hanging.signal.aborted).toBe(false);
  await fixture.clock.advance(3_000);
  await expect(hanging.done).rejects.toMatchObject({ code: 'NOT_FOUND', message: 'pod "web" was deleted' });
  await fixture.agent.stop({ leavePods: true });
});

const STREAMS = { tty: false, stdin: false, stdout: true, stderr: true };

async function* neverEnding(until: Promise<never>): AsyncGenerator<Uint8Array> {
  yield await until;
}

test('stopping the agent ends its streams with UNAVAILABLE', async () => {
  const fixture = await running();
  const stream = await fixture.open('attach', WEB);
  await fixture.agent.stop({ leavePods: true });
  await fixture.clock.advance(1);
  await expect(stream.done).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});

test('serves a duplicated open request only once', async () => {
  const fixture = await running();
  const runs = jest.spyOn(fixture.runtime, 'exec');
  fixture.network.faults = {
    onMessage: (_from, to) => (to.startsWith('agent') ? { copies: 2, delayMs: 1 } : 'deliver'),
  };
  const stream = await fixture.open('exec', EXEC);
  await stream.closeChannel('stdin');
  await fixture.clock.advance(5);
  expect(await outcome(fixture, stream)).toEqual(['0\n', '', { exitCode: 0 }]);
  expect(runs).toHaveBeenCalledTimes(1);
  await fixture.agent.stop({ leavePods: true });
});

test('refuses an exec stream over the limit', async () => {
  const fixture = await running({ execStreams: 1 });
  const first = await fixture.open('exec', EXEC);
  await expect(fixture.open('exec', EXEC)).rejects.toMatchObject({
    code: 'TOO_MANY_REQUESTS',
    message: 'node "n1" has too many commands open',
  });
  first.cancel();
  await fixture.clock.advance(1);
  (await fixture.open('exec', EXEC)).cancel();
  await fixture.agent.stop({ leavePods: true });
});

test.each([
  ['exec', 'execStreams', EXEC],
  ['attach', 'attachStreams', WEB],
  ['portforward', 'portForwardStreams', { ...WEB, port: 80 }],
] as const)('a pod has four %s streams while another fills the node', async (verb, limit, request) => {
  const fixture = await running({ [limit]: 6 });
  await fixture.clock.until(fixture.host.run(aPod('other')));
  await fixture.clock.advance(1_000);
  for (const [uid, places] of Object.entries({ 'uid-web': 6, 'uid-other': 4 })) {
    for (let at = 0; at < places; at += 1) await fixture.open(verb, { ...request, uid });
    await expect(fixture.open(verb, { ...request, uid })).rejects.toMatchObject({
      code: 'TOO_MANY_REQUESTS',
    });
  }
  await fixture.agent.stop({ leavePods: true });
});

test('kills a command at its deadline, while its client stays connected', async () => {
  const { agent, clock, host } = await running();
  const open = (timeout: string) =>
    clock.until(
      host.open('exec', { ...WEB, command: ['lasting'] }, 'n1', { 'Troupe-Command-Timeout': timeout }),
    );
  await expect(open('soon')).rejects.toThrow('must be a positive number');
  const stream = await open('3000');
  await clock.advance(2_900);
  expect(killed).toBe(false);
  await clock.advance(200);
  expect(killed).toBe(true);
  await expect(stream.done).rejects.toMatchObject({ code: 'TIMEOUT' });
  await agent.stop({ leavePods: true });
});

test('a new agent ends the commands that it finds, even if the runtime misses a deadline', async () => {
  const fixture = await running();
  const { clock, runtime } = fixture;
  const [container] = await runtime.listContainers();
  await runtime.exec({ ...STREAMS, containerId: container!.id, command: ['lasting'] });
  await fixture.agent.stop({ leavePods: true });
  expect(killed).toBe(false);
  const late = new TroupeError('RUNTIME', 'context deadline exceeded', { details: { kind: 'timeout' } });
  jest.spyOn(runtime, 'endCommands').mockRejectedValueOnce(late);
  const next = await fixture.start();
  await clock.until(next.ready);
  await clock.advance(5_000);
  expect(killed).toBe(true);
  await next.stop({ leavePods: true });
});

test.each([
  ['exec', { ...EXEC, container: 'other' }, 'NOT_FOUND', 'container not found ("other")'],
  ['exec', { ...EXEC, uid: 'other' }, 'NOT_FOUND', 'pods "web" not found'],
  [
    'exec',
    { ...EXEC, command: [] },
    'BAD_REQUEST',
    'you must specify at least one command for the container',
  ],
  ['exec', WEB, 'BAD_REQUEST', /not a ExecRequest/],
  ['attach', { ...WEB, container: 'other' }, 'NOT_FOUND', 'container not found ("other")'],
  ['portforward', { ...WEB, port: 70_000 }, 'BAD_REQUEST', /^port: Invalid value: 70000/],
  ['portforward', { ...WEB, port: 0.5 }, 'BAD_REQUEST', /^port: Invalid value/],
] as const)('rejects %s of %j with %s', async (verb, request, code, message) => {
  const fixture = await running();
  await expect(fixture.open(verb, request)).rejects.toMatchObject({
    code,
    message: typeof message === 'string' ? message : expect.stringMatching(message),
  });
  await fixture.agent.stop({ leavePods: true });
});
