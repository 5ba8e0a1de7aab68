// Commands, copies, image imports and early logs on simulated containers, and the shell line for `cwd` and `env`.
import { execFileSync } from 'node:child_process';
import { createReadStream, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import fc from 'fast-check';
import { execInTurn } from '../../../client/command-queue.ts';
import { packBytes } from '../../../client/copy/pack.ts';
import type { SimulatedExec } from '../../../drivers/simulated/runtime-images.ts';
import { type Cluster, CommandTimeoutError, startCluster } from '../../../index.ts';
import { buildPause } from '../../../lab/registry/images.ts';
import { withSetup } from '../../../schemas/protocols/command-setup.ts';
import { dockerArchive } from '../../support/image-archives.ts';
import { EXEC_PROGRAMS } from '../../support/simulated-programs.ts';

const archive = (name: string): SimulatedExec => ({
  exitCode: 0,
  async program({ write }) {
    for await (const bytes of packBytes(name, Buffer.from('content'), 0o644)) await write(bytes);
    return 0;
  },
});
const COMMANDS: Record<string, SimulatedExec> = {
  cat: { exitCode: 0, program: EXEC_PROGRAMS.cat },
  brief: { exitCode: 2, stdout: 'éé', takesMs: 10 },
  slow: { exitCode: 0, stdout: 'begun', takesMs: 3_600_000 },
  bytes: {
    exitCode: 0,
    async program({ write }) {
      for (const byte of Buffer.from('aé😀')) await write(Buffer.of(byte));
      await write('err', 'stderr');
      return 0;
    },
  },
  'cat -- /report': { exitCode: 0, stdout: 'content' },
  'tar -C / -cf - ./report': archive('report'),
  'tar -C / -cf - ./escape': archive('escape/../../outside'),
  'tar -C / -cf - ./long': archive('x'.repeat(2 ** 20)),
  'tar -C / -cf - ./lines': archive('two\nlines'),
  'tar -C / -cf - ./header': archive(`header/${'x'.repeat(17 * 2 ** 20)}`),
};

describe.each(['real', 'virtual'] as const)('in %s time', (time) => {
  let cluster: Cluster;
  let pod: ReturnType<Cluster['pod']>;
  let local: string;
  const create = async (name: string, image: string, more: object = {}) => {
    await cluster.resource('pods').create({
      metadata: { name },
      spec: {
        containers: [{ name: 'main', image, imagePullPolicy: image === 'absent' ? 'Never' : 'IfNotPresent' }],
        ...more,
      },
    });
    return cluster.pod(name);
  };

  beforeAll(async () => {
    local = mkdtempSync(`${tmpdir()}/troupe-files-`);
    const exec = (command: readonly string[]) => COMMANDS[command.join(' ')] ?? { exitCode: 0 };
    const job = { pullMs: 100, run: { log: ['one'], exitAfterMs: 0 } };
    const failing = { run: { log: ['no such table'], exitAfterMs: 0, exitCode: 3 } };
    cluster = await startCluster({ time, images: { app: { run: { exec } }, job, failing } });
    pod = await create('box', 'app');
    await pod.until(({ status }) => status?.phase === 'Running');
  }, 60_000);
  afterAll(async () => {
    rmSync(local, { recursive: true });
    await cluster.close();
  });

  test('run returns what the test supplies for the plain command', async () => {
    const { stdout } = await pod.run(['cat'], {
      input: createReadStream('LICENSE'),
      cwd: '/',
      env: { A: '\n' },
    });
    expect(stdout).toBe(readFileSync('LICENSE', 'utf8'));
    const cut = await pod.run(['brief'], { maxOutputBytes: 3, timeoutMs: Infinity });
    expect(cut).toEqual({ exitCode: 2, stdout: 'é', stderr: '', truncated: true });
  });

  test('run rejects after its timeout, with the reason of its signal, and with the error of its input', async () => {
    await expect(pod.run(['slow'], { timeoutMs: 50 })).rejects.toBeInstanceOf(CommandTimeoutError);
    await expect(pod.run(['slow'], { signal: AbortSignal.abort('why') })).rejects.toBe('why');
    await expect(pod.run(['cat'], { input: createReadStream(`${local}/nosuch`) })).rejects.toMatchObject({
      code: 'ENOENT',
    });
  });

  test('run passes all output to its callbacks in whole characters, and rejects with their error', async () => {
    const parts: string[] = [];
    const onStdout = async (part: string) =>
      parts.push(await new Promise((done) => setImmediate(done, part)));
    const onStderr = jest.fn();
    expect((await pod.run(['bytes'], { onStdout, onStderr, maxOutputBytes: 1 })).stdout).toBe('a');
    expect([parts.join(''), onStderr.mock.calls]).toEqual(['aé😀', [['err']]]);
    await expect(pod.run(['slow'], { onStdout: (part) => Promise.reject(part) })).rejects.toBe('begun');
    const stuck = pod.run(['slow'], { onStdout: () => new Promise(() => {}), timeoutMs: 500 });
    await expect(stuck).rejects.toBeInstanceOf(CommandTimeoutError);
  });

  test('run and copies wait for a place, within their timeout or signal', async () => {
    const hold = () => execInTurn(cluster, 'box', ['cat'], { stdin: true });
    const held = await Promise.all(Array.from({ length: 64 }, hold));
    await expect(cluster.exec('box', ['cat'])).rejects.toMatchObject({ code: 'TOO_MANY_REQUESTS' });
    const stop = new AbortController();
    const reads = Array.from({ length: 10 }, () => pod.readFile('/report').then(String));
    const stopped = pod.readFile('/report', { signal: stop.signal });
    const run = pod.run(['cat'], { input: 'in', timeoutMs: Infinity });
    await expect(pod.run(['cat'], { timeoutMs: 300 })).rejects.toThrow('did not start within 300 ms');
    stop.abort('why');
    await expect(stopped).rejects.toBe('why');
    await held[0]!.close();
    expect([await Promise.all(reads), (await run).stdout]).toEqual([Array(10).fill('content'), 'in']);
    await Promise.all(held.map((one) => one.close()));
  });

  test('a command that has stopped waiting is released while an earlier one still waits', async () => {
    const hold = () => execInTurn(cluster, 'box', ['cat'], { stdin: true });
    const held = await Promise.all(Array.from({ length: 64 }, hold));
    let waiting!: ReturnType<typeof hold>;
    await new Promise<void>((onWait) => {
      waiting = execInTurn(cluster, 'box', ['cat'], { onWait });
    });
    const abandon = async () => {
      const [command, stop] = [['cat'], new AbortController()];
      const onWait = () => setImmediate(() => stop.abort('why'));
      await expect(execInTurn(cluster, 'box', command, { signal: stop.signal, onWait })).rejects.toBe('why');
      return new WeakRef(command);
    };
    const abandoned = await abandon();
    await nextTurn();
    setFlagsFromString('--expose-gc');
    runInNewContext('gc')();
    const kept = abandoned.deref();
    await Promise.all(held.map((one) => one.close()));
    await Promise.all([pod.run(['cat'], { timeoutMs: Infinity }), waiting.then((one) => one.close())]);
    expect(kept).toBeUndefined();
  });

  test.each([
    [['ls'], { onStdout: 'log' }, 'onStdout'],
    ['ls -l', {}, 'run: command'],
    [[], {}, 'run: command[0]'],
    [['ls'], { timeout: 1 }, 'unknown option'],
    [['ls'], { env: { 'A;B': '' } }, 'named with letters'],
  ])('run refuses %j with %j', async (command, options, message) => {
    await expect(pod.run(command as string[], options as object)).rejects.toThrow(message);
  });

  test('a copy out returns what the test supplies, or says how to supply it', async () => {
    await pod.writeFile('/in', Buffer.alloc(3_000_000));
    await pod.copyIn('client', '/in');
    await pod.copyOut('/report', local);
    expect([readFileSync(`${local}/report`, 'utf8'), String(await pod.readFile('/report'))]).toEqual([
      'content',
      'content',
    ]);
    await expect(pod.copyOut('/in', local)).rejects.toThrow('images[NAME].run.exec');
    await expect(pod.copyOut('/escape', local)).rejects.toThrow('rejected the archive');
    await expect(pod.copyOut('/long', local)).rejects.toThrow('a name is too long');
    await expect(pod.copyOut('/lines', local)).rejects.toThrow('"two\\nlines"');
    await expect(pod.copyOut('/header', local)).rejects.toThrow('a header is too long');
  });

  test('a pod runs an imported image that no registry has', async () => {
    const image = await dockerArchive(await buildPause(local), ['nosuch:v1']);
    const early = await create('before-import', 'nosuch:v1');
    await early.until(({ status }) =>
      /^ErrImage/.test(status?.containerStatuses?.[0]?.state?.waiting?.reason ?? ''),
    );
    expect(await cluster.importImage(image)).toEqual(['docker.io/library/nosuch:v1']);
    // The first back-off is 10 s.
    await early.until(({ status }) => status?.phase === 'Running', { withinMs: 5_000 });
    await (await create('own', 'nosuch:v1')).until(({ status }) => status?.phase === 'Running');
    await expect(cluster.importImage(image.subarray(0, 700))).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    await expect(cluster.importImage(createReadStream(`${local}/nosuch`))).rejects.toMatchObject({
      code: 'ENOENT',
    });
  });

  test("a Job's handle waits for its completion, and gives the logs of its pods", async () => {
    const jobs = cluster.resource('jobs');
    const start = async (name: string, image: string, more: object, pod = {}) => {
      const template = { spec: { restartPolicy: 'Never', containers: [{ name: 'main', image }], ...pod } };
      await jobs.create({ metadata: { name }, spec: { template, ...more } });
      return jobs.ref(name);
    };
    const twice = await start('twice', 'job', { completions: 2 });
    expect((await twice.untilComplete()).status?.succeeded).toBe(2);
    expect(await text(twice.logs())).toBe('one\none\n');

    const failed = await start('failed', 'failing', { backoffLimit: 0 });
    await expect(failed.untilComplete({ withinMs: 3_600_000 })).rejects.toThrow(
      /BackoffLimitExceeded.*code 3.*no such table/s,
    );
    expect(await text(failed.logs())).toBe('no such table\n');

    const initContainers = [{ name: 'migrate', image: 'failing' }];
    const early = await start('init', 'job', { backoffLimit: 0 }, { initContainers });
    await expect(early.untilComplete()).rejects.toThrow(/Container migrate .*no such table/s);
    expect(await text(early.logs())).toBe('no such table\n');

    const retried = await start('retried', 'failing', { backoffLimit: 1 }, { restartPolicy: 'OnFailure' });
    await expect(retried.untilComplete()).rejects.toThrow(/BackoffLimitExceeded.*code 3.*no such table/s);

    const deleted = await start('deleted', 'app', {});
    const waiting = expect(deleted.untilComplete({ withinMs: 3_600_000 })).rejects.toThrow('was deleted');
    await deleted.until(({ status }) => status?.ready === 1);
    await Promise.all([deleted.delete(), waiting]);

    const later = await start('later', 'job', { suspend: true });
    await expect(text(later.logs())).rejects.toThrow('job default/later has no pods');
    const log = text(later.logs({ follow: true, waitForStart: true }));
    await later.patch({ spec: { suspend: false } });
    await later.untilComplete();
    expect(await log).toBe('one\n');
  });

  test('logs wait for the start, unless it cannot come', async () => {
    const options = { follow: true, waitForStart: true };
    expect(await text((await create('early', 'job', { restartPolicy: 'Never' })).logs(options))).toBe(
      'one\n',
    );
    await expect(text((await create('stuck', 'absent')).logs(options))).rejects.toThrow('ErrImageNeverPull');
    const pending = await create('pending', 'job', { nodeSelector: { no: 'node' } });
    await Promise.all([
      expect(text(pending.logs(options))).rejects.toMatchObject({ code: 'NOT_FOUND' }),
      pending.delete(),
    ]);
  });
});

test.each(['sh', 'bash'])('%s passes any variable and the rest of its input unchanged', (shell) => {
  const value = fc.string({ unit: fc.constantFrom(...'\'"\\\n\r\t $`1();*-aéā\x01😀') });
  const property = fc.property(fc.array(value, { minLength: 20, maxLength: 20 }), (values) => {
    const env = Object.fromEntries(values.map((one, at) => [`V${at}`, one]));
    const { command, line } = withSetup(
      ['sh', '-c', `printenv ${Object.keys(env).join(' ')}; cat`],
      '/',
      env,
    );
    expect(String(execFileSync(shell, command.slice(1), { input: `${line}rest` }))).toBe(
      [...values, 'rest'].join('\n'),
    );
  });
  fc.assert(property, { seed: 1, numRuns: 5 });
});

test('an image without exec refuses commands and copies, and passes its probes', async () => {
  await using plain = await startCluster({ time: 'virtual' });
  const containers = [{ name: 'main', image: 'plain', readinessProbe: { exec: { command: ['true'] } } }];
  await plain.resource('pods').create({ metadata: { name: 'a' }, spec: { containers } });
  const pod = plain.pod('a');
  await pod.until(({ status }) => status?.containerStatuses?.[0]?.ready);
  const refusal = { code: 'UNSUPPORTED', message: expect.stringContaining('run.exec of startCluster') };
  await expect(pod.run(['no-such-program'])).rejects.toMatchObject(refusal);
  await expect(pod.writeFile('/a', 'text')).rejects.toMatchObject(refusal);
  await expect(pod.readFile('/a')).rejects.toMatchObject(refusal);
});
