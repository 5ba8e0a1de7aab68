// The logs of a lab's report, from a node whose streams break.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import fc from 'fast-check';
import { ObjectIndex } from '../../../../lab/engine/objects.ts';
import { KeptLog } from '../../../../lab/machines/scenario/kept-log.ts';
import { presentLogs } from '../../../../lab/machines/scenario/log-files.ts';
import { MAX_LOG_BYTES, PodLogs } from '../../../../lab/machines/scenario/pod-logs.ts';
import { ManualClock } from '../../../../messaging/memory/index.ts';

const { signal } = new AbortController();
const lineAt = (ms: number, text: string) => `${new Date(ms).toISOString()} ${text}\n`;
const textsOf = (kept: KeptLog) => kept.lines().map(({ text }) => text);

test('a log has each line once, wherever its chunks end and its reads break off', async () => {
  const texts = Array.from({ length: 30 }, (_, index) => `é ${index}`);
  const lines = texts.map((text, index) => lineAt(400 * Math.floor(index / 2), text));
  const reads = fc.array(fc.nat(1_000), { maxLength: 4 });
  const property = fc.asyncProperty(reads, fc.integer({ min: 1, max: 99 }), async (limits, size) => {
    const kept = new KeptLog();
    for (const limit of [...limits, Number.POSITIVE_INFINITY]) {
      const sinceMs = Date.parse(kept.resumeTime ?? '1970');
      const bytes = Buffer.from(lines.filter((line) => Date.parse(line.slice(0, 24)) >= sinceMs).join(''));
      async function* read() {
        for (let at = 0; at < bytes.length; at += size) {
          if (at >= limit) throw new Error('broken');
          yield bytes.subarray(at, at + size);
        }
      }
      await kept.append(read(), signal, () => {}).catch(() => {});
    }
    expect(textsOf(kept)).toEqual(texts);
  });
  await fc.assert(property, { seed: 1, numRuns: 100 });
});

test('the logs of deleted pods are kept, and only the largest loses lines to the limit', async () => {
  const clock = new ManualClock();
  const objects = new ObjectIndex();
  const streams = [new PassThrough(), new PassThrough()];
  const unopened = [...streams];
  const logs = new PodLogs({ clock, objects, client: { logs: () => unopened.shift() } } as never, signal);
  for (const uid of ['quiet', 'busy']) {
    const status = { containerStatuses: [{ name: 'main', state: { running: {} } }] };
    const metadata = { namespace: 'default', name: 'db-0', uid };
    objects.set({ key: 'db-0', object: { apiVersion: 'v1', kind: 'Pod', metadata, status } as never });
    objects.delete('db-0');
  }
  streams[0]!.end(lineAt(0, 'terminated'));
  const large = lineAt(0, 'x'.repeat(2 ** 19));
  Readable.from([...Array(130).fill(large), lineAt(0, 'last')]).pipe(streams[1]!);
  const [quiet, busy] = (await logs.read()).map(({ kept }) => kept);
  expect([textsOf(quiet!), textsOf(busy!).at(-1)]).toEqual([['terminated'], 'last']);
  expect(busy!.droppedBytes).toBeGreaterThan(0);
  expect(busy!.sizeBytes).toBeLessThanOrEqual(MAX_LOG_BYTES);
});

test('a container that is created but not started yet does not get the log of the one before', async () => {
  const objects = new ObjectIndex();
  let running = 'a';
  const client = {
    logs: (_: string, { previous }: any) => Readable.from([Buffer.from(lineAt(0, previous ? 'a' : running))]),
  };
  const logs = new PodLogs({ clock: new ManualClock(), objects, client } as never, signal);
  const lastState = { terminated: { containerID: 'a' } };
  for (const status of [
    { containerID: 'a', restartCount: 0, state: { running: {} } },
    { containerID: 'b', restartCount: 1, state: { waiting: {} }, lastState },
    { containerID: 'b', restartCount: 1, state: { running: {} }, lastState },
  ]) {
    running = status.containerID;
    const metadata = { namespace: 'default', name: 'db-0', uid: 'u' };
    const object = {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata,
      status: { containerStatuses: [{ name: 'main', ...status }] },
    };
    objects.set({ key: 'db-0', object: object as never });
    await setImmediate();
  }
  expect((await logs.read()).map(({ kept }) => textsOf(kept))).toEqual([['a'], ['b']]);
});

test('the excerpt has the lines of a quiet log beside a busy one, and no file has a Secret', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-logs-'));
  const busy = Array.from({ length: 30_000 }, (_, ms) => lineAt(ms, 'served'));
  const logs = [];
  for (const lines of [[lineAt(0, 'started'), lineAt(15_000, 'elected hunter22')], busy]) {
    const kept = new KeptLog();
    await kept.append(Readable.from([Buffer.from(lines.join(''))]), signal, () => {});
    logs.push({ identity: { pod: 'default/db-0', container: 'main', restartCount: 0 }, kept });
  }
  const steps = [{ isFault: true, spans: [{ startMs: 10_000 }] }];
  const result = { steps, violation: { sinceMs: 20_000, atMs: 20_000, related: [] } };
  const redact = (text: string) => text.replace('hunter22', '<redacted>');
  const progress: number[] = [];
  const onWritten = (lines: number) => progress.push(lines);
  const shown = await presentLogs(logs, result as never, { zeroMs: 1_000, redact, directory, onWritten });
  expect(progress).toEqual([2, 5_002, 10_002, 15_002, 20_002, 25_002, 30_002]);
  const files = shown.logs!.map(({ file }) => readFileSync(join(directory, file!), 'utf8'));
  rmSync(directory, { recursive: true });
  expect(files[0]).toBe('   -1.000s started\n   14.000s elected <redacted>\n');
  expect([files[1]!.split('\n').length, shown.logExcerpt!.length]).toEqual([30_001, 500]);
  for (const atMs of [10_000, 14_000, 20_000])
    expect(shown.logExcerpt).toContainEqual(expect.objectContaining({ atMs }));
  expect(JSON.stringify(shown.logExcerpt)).not.toMatch(/hunter22|started/);
});
