// Conformance spec for exec, attach and port forwarding, on containerd and on the simulated runtime.
import {
  type ContainerConfig,
  type Process,
  runtimeErrorKind,
  type SandboxConfig,
} from '../../actors/node/ports/runtime.ts';
import { PROGRAMS, type RuntimeWorld, realWorld, simulatedWorld } from '../support/runtime-worlds.ts';
import { selectSides } from '../support/sides.ts';

async function all(source: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of source) chunks.push(chunk);
  return Buffer.concat(chunks);
}

const text = async (source: AsyncIterable<Uint8Array>) => (await all(source)).toString();

/** Reads until the output matches `pattern`. */
async function until(source: AsyncIterable<Uint8Array>, pattern: RegExp): Promise<string> {
  let read = '';
  for await (const chunk of source) {
    read += Buffer.from(chunk).toString();
    if (pattern.test(read)) return read;
  }
  throw new Error(`${pattern} did not come, but ${JSON.stringify(read)}`);
}

/** Exits with 0 while `sleep 1234` is running. The pattern does not match this command itself. */
const FIND_SLEEP = ['sh', '-c', 'cat /proc/[0-9]*/cmdline | tr "\\0" " " | grep -q "[s]leep 1234"'];

describe.each(
  selectSides([
    ['containerd', realWorld],
    ['simulated', simulatedWorld],
  ]),
)('streams of the runtime port: %s', (_, open) => {
  let world: RuntimeWorld;
  let image: string;
  let sandbox: string;
  let id: string;
  const config = (name: string): SandboxConfig => ({
    name,
    namespace: 'default',
    uid: `uid-${name}`,
    attempt: 0,
    hostname: name,
    logDirectory: `${world.logRoot}/${name}`,
    cgroupParent: `${world.cgroupRoot}/${name}`,
  });

  async function start(name: string, command: readonly string[], more: Partial<ContainerConfig> = {}) {
    const pod = config(name);
    const sandboxId = await world.runtime.runPodSandbox(pod);
    const container = { name: 'main', attempt: 0, image, command, ...more };
    const started = await world.runtime.createContainer(sandboxId, container, pod);
    await world.runtime.startContainer(started);
    return { sandbox: sandboxId, id: started };
  }

  const exec = (command: readonly string[], more = {}) =>
    world.runtime.exec({
      containerId: id,
      command,
      tty: false,
      stdin: true,
      stdout: true,
      stderr: true,
      ...more,
    });

  beforeAll(async () => {
    world = await open();
    image = await world.runtime.pullImage('busybox');
    ({ sandbox, id } = await start('serving', PROGRAMS.serving));
  }, 60_000);

  afterAll(async () => {
    expect(await world.remove()).toEqual([]);
  }, 60_000);

  test('exec returns stdout, stderr and the exit code', async () => {
    const process = await exec(['sh', '-c', 'echo out; echo err >&2; exit 7']);
    expect(await Promise.all([text(process.stdout), text(process.stderr), process.exited])).toEqual([
      'out\n',
      'err\n',
      7,
    ]);
  });

  test('exec delivers output after stdin is closed', async () => {
    const process = await exec(['wc', '-c']);
    await process.write(Buffer.from('abc\n'));
    await process.endInput();
    expect([await text(process.stdout), await process.exited]).toEqual(['4\n', 0]);
  });

  test('exec transfers 3 MiB intact in both directions', async () => {
    const payload = Buffer.alloc(3 * 1024 * 1024 + 1, 'abcdefg');
    const process = await exec(['cat']);
    const output = all(process.stdout);
    await process.write(payload);
    await process.endInput();
    expect((await output).equals(payload)).toBe(true);
    expect(await process.exited).toBe(0);
  });

  test('exec blocks the writer while the output is unread, and loses no data', async () => {
    const payload = Buffer.alloc(32 * 1024 * 1024, 'x');
    const process = await exec(['cat']);
    let isWritten = false;
    const writing = (async () => {
      for (let at = 0; at < payload.length; at += 65_536)
        await process.write(payload.subarray(at, at + 65_536));
      isWritten = true;
      await process.endInput();
    })();
    await world.clock.sleep(300);
    expect(isWritten).toBe(false);
    expect((await all(process.stdout)).length).toBe(payload.length);
    await writing;
  });

  test('exec with a TTY applies the terminal size and merges stderr into stdout', async () => {
    const process = await exec(
      ['sh', '-c', 'read x; until stty size 2>/dev/null | grep .; do sleep 0.05; done; echo got $x >&2'],
      {
        tty: true,
        stderr: false,
      },
    );
    process.resize({ columns: 101, rows: 41 });
    await process.write(Buffer.from('hey\r'));
    const [output, error] = await Promise.all([text(process.stdout), text(process.stderr)]);
    expect(output).toMatch(/41 101\r\ngot hey\r\n$/);
    expect([error, await process.exited]).toEqual(['', 0]);
  });

  test('exec of a missing command fails with the error message of the runtime', async () => {
    const exited = async (process: Process) => process.exited;
    const failed = exec(['/no/such/program']).then(exited);
    await expect(failed).rejects.toMatchObject({
      code: 'RUNTIME',
      message: expect.stringContaining('/no/such/program'),
    });
  });

  test.each([
    ['without a terminal', { stdin: false }, ['sleep', '1234']],
    ['with a terminal', { tty: true, stderr: false }, ['sh', '-c', 'trap "" HUP; sleep 1234']],
  ])('terminates an exec command when its streams are closed: %s', async (_what, more, command) => {
    const process = await exec(command, more);
    await untilSearchExits(0);
    process.close();
    await expect(process.exited).rejects.toMatchObject({ code: 'RUNTIME' });
    await untilSearchExits(1);
  });

  test('endCommands terminates the commands of one container', async () => {
    const process = await exec(['sh', '-c', 'trap "" HUP; sleep 1234']);
    await untilSearchExits(0);
    await world.runtime.endCommands!('unknown');
    await untilSearchExits(0);
    await world.runtime.endCommands!(id);
    await untilSearchExits(1);
    expect((await world.runtime.containerStatus(id)).state).toBe('running');
    process.close();
  });

  /** Polls in the container until the command is running (0) or has exited (1). */
  async function untilSearchExits(expected: 0 | 1): Promise<void> {
    const end = world.clock.monotonic() + 30_000;
    for (;;) {
      const { exitCode } = await world.runtime.execSync(id, FIND_SLEEP, 10);
      if (exitCode === expected) return;
      if (world.clock.monotonic() > end)
        throw new Error(`the command: expected ${expected}, not ${exitCode}`);
      await world.clock.sleep(50);
    }
  }

  test('terminates only the closed one of two identical exec commands', async () => {
    const [first, second] = await Promise.all([1, 2].map(() => exec(['cat'])));
    first!.close();
    await expect(first!.exited).rejects.toMatchObject({ code: 'RUNTIME' });
    await world.clock.sleep(700);
    await second!.write(Buffer.from('still here'));
    await second!.endInput();
    expect([await text(second!.stdout), await second!.exited]).toEqual(['still here', 0]);
  });

  const streams = { tty: false, stdin: false, stdout: true, stderr: true };

  test('attach streams the container output, and the container keeps running after detach', async () => {
    const process = await world.runtime.attach({ ...streams, containerId: id });
    expect(await until(process.stdout, /tick\ntick\n/)).toContain('tick');
    process.close();
    expect((await world.runtime.containerStatus(id)).state).toBe('running');
  });

  test('attach forwards stdin to the container', async () => {
    const reader = await start('reading', PROGRAMS.reading, { stdin: true });
    const process = await world.runtime.attach({ ...streams, stdin: true, containerId: reader.id });
    await process.write(Buffer.from('to the container\n'));
    expect(await until(process.stdout, /\n/)).toBe('to the container\n');
    process.close();
    await world.runtime.removePodSandbox(reader.sandbox);
  });

  test('ends the attached streams when the container exits', async () => {
    const brief = await start('brief', PROGRAMS.obedient);
    const process = await world.runtime.attach({ ...streams, containerId: brief.id });
    await world.runtime.stopContainer(brief.id, 0);
    expect([await text(process.stdout), await process.exited]).toEqual(['', 0]);
    await world.runtime.removePodSandbox(brief.sandbox);
  });

  test('forwards concurrent connections to a pod port', async () => {
    const fetch = async () => {
      const connection = await world.runtime.portForward(sandbox, 80);
      await connection.write(Buffer.from('GET / HTTP/1.0\r\n\r\n'));
      const page = await until(connection.output, /hello\n$/);
      connection.close();
      return page.split('\r\n')[0];
    };
    const pages = await Promise.all(Array.from({ length: 10 }, fetch));
    expect(pages).toEqual(Array.from({ length: 10 }, () => expect.stringMatching(/^HTTP\/1\.\d 200 OK$/)));
  });

  test('reports a refused connection when forwarding to a closed port', async () => {
    const connection = await world.runtime.portForward(sandbox, 81);
    await expect(connection.failed).rejects.toMatchObject({
      code: 'RUNTIME',
      message: expect.stringContaining('connection refused'),
    });
    expect(await text(connection.output)).toBe('');
    connection.close();
  });

  test('refuses streams to unknown or exited containers', async () => {
    const { runtime } = world;
    const kindOf = (promise: Promise<unknown>) => promise.then(() => 'none', runtimeErrorKind);
    const unknown = { ...streams, containerId: 'unknown' };
    expect(
      await Promise.all([
        kindOf(runtime.exec({ ...unknown, command: ['true'] })),
        kindOf(runtime.attach(unknown)),
        kindOf(runtime.portForward('unknown', 80)),
      ]),
    ).toEqual(['notFound', 'notFound', 'notFound']);
    const ended = await start('ended', PROGRAMS.sleeping);
    await runtime.stopContainer(ended.id, 0);
    expect(await kindOf(runtime.exec({ ...streams, containerId: ended.id, command: ['true'] }))).toBe(
      'other',
    );
    await runtime.removePodSandbox(ended.sandbox);
  });
});
