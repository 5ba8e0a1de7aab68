// A node's exec, attach and port-forward streams on the manual clock, and how they end.
import type { SimulatedRun } from '../../../../actors/node/drivers/simulated/runtime-images.ts';
import type { ByteStream, StreamVerb } from '../../../../messaging/stream/index.ts';
import { aPod, type Stage, stage } from '../../../support/fake-host.ts';
import { EXECUTED } from '../../../support/simulated-programs.ts';

const WEB = { uid: 'uid-web', namespace: 'default', name: 'web', container: 'main' };
const EXEC = { ...WEB, command: ['wc', '-c'], stdin: true };

/** Whether the long-running command was killed. */
let killed = false;
const RUN: SimulatedRun = {
  exec: (command) => {
    const line = command.join(' ');
    if (line in EXECUTED) return { exitCode: 0, program: EXECUTED[line as keyof typeof EXECUTED] };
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
      for await (const piece of input) await write(Buffer.from(piece).toString().toUpperCase());
      return 0;
    },
  },
};

async function running(limits: object = {}, spec: object = {}) {
  const all = stage({ runtime: { images: { nginx: { run: RUN } } } });
  const agent = await all.start({ limits });
  await all.clock.until(agent.ready);
  await all.clock.until(all.host.run(aPod('web', {}, spec)));
  await all.clock.advance(1_000);
  const open = (verb: StreamVerb, request: object) => all.clock.until(all.host.open(verb, request));
  return { ...all, agent, open };
}

async function text(source: AsyncIterable<Uint8Array>): Promise<string> {
  let whole = '';
  for await (const piece of source) whole += Buffer.from(piece).toString();
  return whole;
}

/** Resolves to a command's stdout, stderr and result. */
function outcome(all: Pick<Stage, 'clock'>, stream: ByteStream) {
  return all.clock.until(
    Promise.all([text(stream.read('stdout')), text(stream.read('stderr')), stream.done]),
  );
}

test("exec passes stdin until EOF, and returns the output and exit code", async () => {
  const all = await running();
  const counting = await all.open('exec', EXEC);
  await counting.write('stdin', Buffer.from('abc\n'));
  await counting.closeChannel('stdin');
  expect(await outcome(all, counting)).toEqual(['4\n', '', { exitCode: 0 }]);
  const failing = await all.open('exec', { ...WEB, command: ['sh', '-c', 'echo out; echo err >&2; exit 7'] });
  expect(await outcome(all, failing)).toEqual(['out\n', 'err\n', { exitCode: 7 }]);
  await all.agent.stop({ leavePods: true });
  expect(all.clock.armed).toBe(0);
});

test("exec with a TTY receives the terminal size", async () => {
  const all = await running();
  const command = ['sh', '-c', 'read x; stty size; echo got $x >&2'];
  const stream = await all.open('exec', { ...WEB, command, stdin: true, tty: true });
  await stream.write('resize', Buffer.from('{"columns":101,"rows":41}'));
  await all.clock.advance(1);
  await stream.write('stdin', Buffer.from('hey\r'));
  expect(await outcome(all, stream)).toEqual(['hey\r\r\n41 101\r\ngot hey\r\n', '', { exitCode: 0 }]);
  await all.agent.stop({ leavePods: true });
});

test.each(['nonsense', '{"columns":0,"rows":1}', 'null', '{"columns":1e9,"rows":1}'])(
  "rejects the invalid terminal size %s",
  async (size) => {
    const all = await running();
    const stream = await all.open('exec', { ...EXEC, tty: true });
    await stream.write('resize', Buffer.from(size));
    await all.clock.advance(1);
    await expect(stream.done).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    await all.agent.stop({ leavePods: true });
  },
);

test("applies backpressure to stdin while the command does not read it", async () => {
  const all = await running();
  const stream = await all.open('exec', { ...WEB, command: ['lasting'], stdin: true });
  let written = 0;
  const writing = (async () => {
    for (; written < 200; written += 1) await stream.write('stdin', Buffer.alloc(64 * 1024));
  })();
  await all.clock.advance(60_000);
  expect(written).toBeLessThan(40);
  expect(stream.signal.aborted).toBe(false);
  stream.leave();
  await writing;
  await all.clock.advance(1);
  expect(killed).toBe(true);
  await all.agent.stop({ leavePods: true });
});

test("kills a command when its client crashes", async () => {
  const all = await running();
  await all.open('exec', { ...WEB, command: ['lasting'] });
  await all.clock.advance(1);
  expect(killed).toBe(false);
  // The client crashes without closing the stream.
  all.network.crash('host');
  await all.clock.advance(20_000);
  expect(killed).toBe(true);
  await all.agent.stop({ leavePods: true });
});

test("attach streams the container's output until it exits", async () => {
  const all = await running({}, { restartPolicy: 'Never' });
  const stream = await all.open('attach', WEB);
  const seen = outcome(all, stream);
  const [container] = await all.runtime.listContainers();
  all.runtime.exitContainer(container!.id, 3);
  expect(await seen).toEqual(['hello\n', '', { exitCode: 0 }]);
  await all.agent.stop({ leavePods: true });
});

test("port-forward carries data both ways, and reports a refused connection", async () => {
  const all = await running();
  const target = { uid: 'uid-web', namespace: 'default', name: 'web' };
  const stream = await all.open('portforward', { ...target, port: 80 });
  await stream.write('data', Buffer.from('hello'));
  await stream.closeChannel('data');
  expect(await all.clock.until(text(stream.read('data')))).toBe('HELLO');
  expect(await all.clock.until(stream.done)).toBeUndefined();
  const refused = await all.open('portforward', { ...target, port: 81 });
  await expect(all.clock.until(refused.done)).rejects.toMatchObject({
    code: 'RUNTIME',
    message: expect.stringContaining('connection refused'),
  });
  await all.agent.stop({ leavePods: true });
});

test("deleting a pod ends its streams, with NOT_FOUND if the runtime leaves one open", async () => {
  const all = await running({}, { terminationGracePeriodSeconds: 1 });
  const target = { uid: 'uid-web', namespace: 'default', name: 'web' };
  const connection = await all.open('portforward', { ...target, port: 80 });
  const attached = await all.open('attach', WEB);
  const stuck = await all.runtime.attach({
    containerId: (await all.runtime.listContainers())[0]!.id,
    ...STREAMS,
  });
  const never = new Promise<never>(() => {});
  jest
    .spyOn(all.runtime, 'attach')
    .mockResolvedValueOnce({ ...stuck, stdout: lasting(never), exited: never });
  const deaf = await all.open('attach', WEB);
  await all.clock.until(all.host.stop(aPod('web'), 1));
  await all.clock.advance(1_500);
  expect([await connection.done, await attached.done]).toEqual([undefined, { exitCode: 0 }]);
  expect(deaf.signal.aborted).toBe(false);
  await all.clock.advance(3_000);
  await expect(deaf.done).rejects.toMatchObject({ code: 'NOT_FOUND', message: 'pod "web" was deleted' });
  await all.agent.stop({ leavePods: true });
});

const STREAMS = { tty: false, stdin: false, stdout: true, stderr: true };

async function* lasting(until: Promise<never>): AsyncGenerator<Uint8Array> {
  yield await until;
}

test("stopping the agent ends its streams with UNAVAILABLE", async () => {
  const all = await running();
  const stream = await all.open('attach', WEB);
  await all.agent.stop({ leavePods: true });
  await all.clock.advance(1);
  await expect(stream.done).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});

test("serves a duplicated open request only once", async () => {
  const all = await running();
  const runs = jest.spyOn(all.runtime, 'exec');
  all.network.faults = {
    onMessage: (_from, to) => (to.startsWith('agent') ? { copies: 2, delayMs: 1 } : 'deliver'),
  };
  const stream = await all.open('exec', EXEC);
  await stream.closeChannel('stdin');
  await all.clock.advance(5);
  expect(await outcome(all, stream)).toEqual(['0\n', '', { exitCode: 0 }]);
  expect(runs).toHaveBeenCalledTimes(1);
  await all.agent.stop({ leavePods: true });
});

test("refuses an exec stream over the limit", async () => {
  const all = await running({ execStreams: 1 });
  const first = await all.open('exec', EXEC);
  await expect(all.open('exec', EXEC)).rejects.toMatchObject({
    code: 'TOO_MANY_REQUESTS',
    message: 'node "n1" has too many commands open',
  });
  first.leave();
  await all.clock.advance(1);
  (await all.open('exec', EXEC)).leave();
  await all.agent.stop({ leavePods: true });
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
] as const)("rejects %s of %j with %s", async (verb, request, code, message) => {
  const all = await running();
  await expect(all.open(verb, request)).rejects.toMatchObject({
    code,
    message: typeof message === 'string' ? message : expect.stringMatching(message),
  });
  await all.agent.stop({ leavePods: true });
});
