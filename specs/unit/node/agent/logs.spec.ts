import { LogFormatter, LogLines, tailStart } from '../../../../actors/node/agent/logs/log-lines.ts';
import { type AgentFixture, agentFixture, aPod } from '../../../support/fake-host.ts';

const bytes = (text: string) => new TextEncoder().encode(text);
const text = (content: Uint8Array) => new TextDecoder().decode(content);

const AT = (second: number) => `2026-01-01T00:00:${String(second).padStart(2, '0')}.000000001Z`;
const LOG = [
  `${AT(1)} stdout F one`,
  `${AT(2)} stderr P two and`,
  `${AT(2)} stderr F  a half`,
  `${AT(3)} stdout F `,
  `${AT(4)} stdout F four ü`,
  '',
].join('\n');

test('parses log lines regardless of chunk boundaries', () => {
  const whole = bytes(LOG);
  for (let cut = 0; cut <= whole.length; cut += 1) {
    const lines = new LogLines();
    const found = [...lines.take(whole.slice(0, cut)), ...lines.take(whole.slice(cut))];
    expect(found.map(({ content, isPartial }) => `${text(content)}${isPartial ? '…' : ''}`)).toEqual([
      'one',
      'two and…',
      ' a half',
      '',
      'four ü',
    ]);
  }
});

test('skips malformed lines', () => {
  expect(
    new LogLines().take(bytes('\n\nfoo\nfoo bar\n2026 stdout X y\n2026 stdout F:Z good\n')),
  ).toHaveLength(1);
});

test.each([
  [{ timestamps: false }, 'one\ntwo and a half\n\nfour ü\n'],
  [{ timestamps: true }, `${AT(1)} one\n${AT(2)} two and a half\n${AT(3)} \n${AT(4)} four ü\n`],
  [{ timestamps: false, sinceMs: Date.parse(AT(3)) }, '\nfour ü\n'],
  [{ timestamps: false, limitBytes: 6 }, 'one\ntw'],
])('formats a log with %j', (format, expected) => {
  expect(text(new LogFormatter(format).render(bytes(LOG)))).toBe(expected);
});

test.each([
  [0, ''],
  [1, 'd\n'],
  [2, 'c\nd\n'],
  [4, 'a\nb\nc\nd\n'],
  [9, 'a\nb\nc\nd\n'],
])('finds the last %d lines', async (count, rest) => {
  const file = bytes('a\nb\nc\nd\n');
  const read = async (offset: number, maxBytes: number) => file.slice(offset, offset + maxBytes);
  const { offset, lines } = await tailStart(file.length, count, read);
  expect(text(file.slice(offset))).toBe(rest);
  expect(lines).toBe(Math.min(count, 4));
});

test('finds the last lines of a file larger than one block', async () => {
  const file = bytes(Array.from({ length: 50_000 }, (_, line) => `line ${line}\n`).join(''));
  const read = async (offset: number, maxBytes: number) => file.slice(offset, offset + maxBytes);
  expect(text(file.slice((await tailStart(file.length, 20_000, read)).offset))).toMatch(/^line 30000\n/);
});

/** Reads a log stream to its end, or until `enough` characters have been read. */
async function logs(
  fixture: AgentFixture,
  request: object,
  enough = Number.POSITIVE_INFINITY,
): Promise<string> {
  let read = '';
  for await (const data of fixture.host.logChunks({ ...WEB, ...request })) {
    read += text(data);
    if (read.length >= enough) break;
  }
  return read;
}

const WEB = { uid: 'uid-web', namespace: 'default', name: 'web', container: 'main' };

async function startLoggingPod(log: readonly string[], run: object = {}, container: object = {}) {
  const fixture = agentFixture({ runtime: { images: { nginx: { run: { log, ...run } } } } });
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  await fixture.clock.until(fixture.host.run(aPod('web', container)));
  await fixture.clock.advance(1_000);
  return {
    ...fixture,
    agent,
    logs: (request: object, enough?: number) => fixture.clock.until(logs(fixture, request, enough)),
  };
}

test('supports tailLines, limitBytes, timestamps, sinceTime and sinceSeconds', async () => {
  const fixture = await startLoggingPod(['one', 'two', 'three']);
  expect(await fixture.logs({})).toBe('one\ntwo\nthree\n');
  expect(await fixture.logs({ tailLines: 2 })).toBe('two\nthree\n');
  expect(await fixture.logs({ tailLines: 0 })).toBe('');
  expect(await fixture.logs({ limitBytes: 5 })).toBe('one\nt');
  expect(await fixture.logs({ timestamps: true, tailLines: 1 })).toBe('2026-01-01T00:00:00.000Z three\n');
  expect(await fixture.logs({ sinceTime: '2026-01-01T00:00:01Z' })).toBe('');
  expect(await fixture.logs({ sinceSeconds: 3_600 })).toBe('one\ntwo\nthree\n');
  expect(await fixture.logs({ container: '' })).toBe('one\ntwo\nthree\n');
  expect(await fixture.logs({ uid: '' })).toBe('one\ntwo\nthree\n');
  await fixture.agent.stop({ leavePods: true });
});

test('tailLines excludes lines that are written during the request', async () => {
  const fixture = await startLoggingPod(['one', 'two', 'three']);
  const [container] = await fixture.runtime.listContainers();
  const { logPath } = await fixture.runtime.containerStatus(container!.id);
  const sizeBytes = fixture.files.sizeBytes.bind(fixture.files);
  const spy = jest.spyOn(fixture.files, 'sizeBytes').mockImplementationOnce(async (path) => {
    const size = await sizeBytes(path);
    fixture.files.append(logPath, `${AT(1)} stdout F four\n`);
    return size;
  });
  expect(await fixture.logs({ tailLines: 2 })).toBe('two\nthree\n');
  spy.mockRestore();
  expect(await fixture.logs({ tailLines: 2 })).toBe('three\nfour\n');
  await fixture.agent.stop({ leavePods: true });
});

test('streams a large log completely, in bounded chunks', async () => {
  const lines = Array.from({ length: 30_000 }, (_, line) => `line number ${line} of many`);
  const fixture = await startLoggingPod(lines);
  let read = '';
  const reading = (async () => {
    for await (const data of fixture.host.logChunks(WEB)) {
      expect(data.length).toBeLessThanOrEqual(128 * 1024);
      read += text(data);
    }
  })();
  await fixture.clock.until(reading);
  expect(read).toBe(`${lines.join('\n')}\n`);
  await fixture.agent.stop({ leavePods: true });
});

test('follow streams new lines until the container exits', async () => {
  const fixture = await startLoggingPod(['one']);
  const reading = logs(fixture, { follow: true });
  await fixture.clock.advance(10);
  const [container] = await fixture.runtime.listContainers();
  const { logPath } = await fixture.runtime.containerStatus(container!.id);
  fixture.files.append(logPath, '2026-01-01T00:00:02Z stdout F two\n');
  await fixture.clock.advance(10);
  fixture.files.append(logPath, '2026-01-01T00:00:03Z stdout F thr');
  await fixture.clock.advance(10);
  fixture.files.append(logPath, 'ee\n');
  fixture.runtime.exitContainer(container!.id, 0);
  expect(await fixture.clock.until(reading)).toBe('one\ntwo\nthree\n');
  await fixture.agent.stop({ leavePods: true });
  expect(fixture.clock.armed).toBe(0);
});

test('stops reading the file when the client disconnects', async () => {
  const fixture = await startLoggingPod(['one']);
  expect(await fixture.logs({ follow: true }, 4)).toBe('one\n');
  await fixture.clock.advance(10);
  const [container] = await fixture.runtime.listContainers();
  const { logPath } = await fixture.runtime.containerStatus(container!.id);
  const read = jest.spyOn(fixture.files, 'readRange');
  fixture.files.append(logPath, '2026-01-01T00:00:02Z stdout F two\n');
  await fixture.clock.advance(10);
  expect(read).not.toHaveBeenCalled();
  await fixture.agent.stop({ leavePods: true });
});

test('a slow client buffers only one window and does not block other clients', async () => {
  const lines = Array.from({ length: 60_000 }, (_, line) => `line number ${line} of many, many lines`);
  const fixture = await startLoggingPod(lines);
  const read = jest.spyOn(fixture.files, 'readRange');
  const slow = await fixture.clock.until(fixture.host.open('logs', WEB));
  await fixture.clock.advance(1_000);
  const readBytes = async () =>
    (await Promise.all(read.mock.results.map(({ value }) => value as Promise<Uint8Array>)))
      .map(({ length }) => length)
      .reduce((sum, length) => sum + length, 0);
  const stalledBytes = await readBytes();
  expect(stalledBytes).toBeGreaterThan(1024 * 1024);
  expect(stalledBytes).toBeLessThan(3 * 1024 * 1024);
  await fixture.clock.advance(60_000);
  expect(await readBytes()).toBe(stalledBytes);
  expect(await fixture.logs({ tailLines: 1 })).toBe(`${lines.at(-1)}\n`);
  let received = '';
  const reading = (async () => {
    for await (const data of slow.read('log')) received += text(data);
  })();
  await fixture.clock.until(reading);
  expect(received === `${lines.join('\n')}\n`).toBe(true);
  await fixture.agent.stop({ leavePods: true });
});

test('serves a log while two collectors follow 110 pods of three containers', async () => {
  const fixture = agentFixture({ runtime: { images: { nginx: { run: { log: ['one'] } } } } });
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  await fixture.clock.until(fixture.host.run(aPod('web')));
  await fixture.clock.advance(1_000);
  const follow = () => fixture.host.open('logs', { ...WEB, follow: true });
  await fixture.clock.until(Promise.all(Array.from({ length: 2 * 110 * 3 }, follow)));
  expect(await fixture.clock.until(logs(fixture, {}))).toBe('one\n');
  await agent.stop({ leavePods: true });
});

test('refuses a log stream over the limit, and accepts one after another closes', async () => {
  const fixture = agentFixture({ runtime: { images: { nginx: { run: { log: ['one'] } } } } });
  const agent = await fixture.start({ limits: { logStreams: 1 } });
  await fixture.clock.until(agent.ready);
  await fixture.clock.until(fixture.host.run(aPod('web')));
  await fixture.clock.advance(1_000);
  const first = await fixture.clock.until(fixture.host.open('logs', { ...WEB, follow: true }));
  await expect(fixture.clock.until(logs(fixture, {}))).rejects.toMatchObject({
    code: 'TOO_MANY_REQUESTS',
    message: 'node "n1" has too many log streams open',
  });
  first.cancel();
  await fixture.clock.advance(10);
  expect(await fixture.clock.until(logs(fixture, {}))).toBe('one\n');
  await agent.stop({ leavePods: true });
});

test("returns the previous run's log, both after a restart and during back-off", async () => {
  const fixture = agentFixture({
    runtime: {
      images: {
        nginx: { run: ({ attempt }) => ({ log: [`run ${attempt}`], exitAfterMs: 1_000, exitCode: 1 }) },
      },
    },
  });
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  await fixture.clock.until(fixture.host.run(aPod('web')));
  await fixture.clock.advance(500);
  await expect(fixture.clock.until(logs(fixture, { previous: true }))).rejects.toMatchObject({
    code: 'BAD_REQUEST',
    message: 'previous terminated container "main" in pod "web" not found',
  });
  await fixture.clock.advance(1_000);
  expect(await fixture.clock.until(logs(fixture, { previous: true }))).toBe('run 0\n');
  expect(await fixture.clock.until(logs(fixture, {}))).toBe('run 1\n');
  await fixture.clock.advance(1_000);
  expect(await fixture.clock.until(logs(fixture, { previous: true }))).toBe('run 1\n');
  await agent.stop({ leavePods: true });
});

test.each([
  [{ container: 'other' }, 'BAD_REQUEST', 'container other is not valid for pod web'],
  [{}, 'BAD_REQUEST', 'container "main" in pod "web" is waiting to start: trying and failing to pull image'],
  [{ uid: 'other' }, 'NOT_FOUND', 'pods "web" not found'],
  [{ sinceTime: 'yesterday' }, 'BAD_REQUEST', /container "main"|sinceTime/],
])('rejects a log request with %j: %s', async (request, code, message) => {
  const fixture = await startLoggingPod([], {}, { image: 'nosuch' });
  await fixture.clock.advance(2_000);
  await expect(fixture.logs(request)).rejects.toMatchObject({
    code,
    message: expect.stringMatching(message),
  });
  await fixture.agent.stop({ leavePods: true });
});

test('reports the actual waiting reason of a container that is not pulling an image', async () => {
  const fixture = await startLoggingPod(
    [],
    {},
    { env: [{ name: 'A', valueFrom: { configMapKeyRef: { name: 'no', key: 'a' } } }] },
  );
  await fixture.clock.advance(2_000);
  await expect(fixture.logs({})).rejects.toMatchObject({
    message: 'container "main" in pod "web" is waiting to start: CreateContainerConfigError',
  });
  await fixture.agent.stop({ leavePods: true });
});
