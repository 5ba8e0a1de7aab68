// The queue in front of a sink, the file and the NATS subject.

import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { natsSink } from '../../../actors/access/audit/nats-sink.ts';
import { type AuditSink, QUEUE_LIMITS, SinkQueue } from '../../../actors/access/audit/sink-queue.ts';
import { fileSink, prepareLogFile } from '../../../daemon/audit/file-sink.ts';
import { startCluster } from '../../../index.ts';
import { ManualClock, seededRandom } from '../../../messaging/memory/index.ts';
import type { Bus } from '../../../messaging/ports.ts';
import { silentTrace, systemClock } from '../../../messaging/system/index.ts';
import { injectLimits } from '../../support/limits.ts';
import { metric } from '../../support/telemetry.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-audit-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

const read = (name: string) => readFileSync(join(directory, name), 'utf8');

async function writeAll(sink: AuditSink, lines: readonly string[]): Promise<void> {
  const queue = new SinkQueue(sink, { clock: systemClock(), trace: silentTrace });
  for (const line of lines) queue.push(Buffer.from(line));
  await queue.close(50_000);
  expect(queue).toMatchObject({ written: lines.length, dropped: 0, queuedBytes: 0 });
}

test('a stalled sink delays no request, and its queue drops and counts what does not fit [long]', async () => {
  let resume = () => {};
  const stalled = new Promise<void>((resolve) => {
    resume = resolve;
  });
  const rules = [{ level: 'RequestResponse', users: ['admin'], omitStages: ['RequestReceived'] }] as const;
  const path = join(directory, 'audit.log');
  const warn = jest.fn();
  const cluster = await startCluster({
    nodes: 0,
    logger: { debug() {}, info() {}, error() {}, warn },
    audit: {
      path,
      maxSizeMb: 1,
      maxBackups: 2,
      onEvent: () => stalled,
      policy: { apiVersion: 'audit.k8s.io/v1', kind: 'Policy', rules },
    },
  });
  try {
    await cluster.create({
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name: 'a' },
      data: { a: 'x'.repeat(100_000) },
    });
    await Promise.all(Array.from({ length: 200 }, () => cluster.get('configmaps', 'a')));
    const text = await cluster.metrics('h1');
    expect(metric(text, 'troupe_audit_events_dropped_total', { sink: 'callback' })).toBeGreaterThan(30);
    expect(metric(text, 'troupe_audit_queue_bytes', { sink: 'callback' })).toBeLessThanOrEqual(
      QUEUE_LIMITS.bytes,
    );
    expect(JSON.stringify(warn.mock.calls)).toContain('audit events are being dropped');
    // `close` waits only two seconds for a sink, and could then return in the middle of a rotation.
    const queued = async () =>
      metric(await cluster.metrics('h1'), 'troupe_audit_queue_bytes', { sink: 'file' });
    while ((await queued())! > 0) await sleep(20);
  } finally {
    resume();
    await cluster.close();
  }
  expect(readdirSync(directory)).toEqual(['audit.log', 'audit.log.1', 'audit.log.2']);
  for (const name of readdirSync(directory)) {
    expect(statSync(join(directory, name))).toMatchObject({ mode: 0o100600 });
    expect(read(name).length).toBeLessThanOrEqual(2 ** 20);
  }
});

test('a full queue drops and counts new events, and takes more when its sink has caught up', async () => {
  injectLimits(QUEUE_LIMITS, { bytes: 4 });
  const [clock, log] = [new ManualClock(), jest.fn()];
  const stored: string[] = [];
  const write: AuditSink['write'] = async (lines, onStored) => {
    await clock.sleep(1_000);
    stored.push(...lines.map(String));
    onStored(lines.length);
  };
  const queue = new SinkQueue({ name: 'slow', write }, { clock, trace: { ...silentTrace, log } });
  for (const line of ['a1', 'a2', 'a3', 'a4']) queue.push(Buffer.from(line));
  expect(queue).toMatchObject({ queuedBytes: 4, dropped: 2 });
  expect(log.mock.calls).toEqual([['warn', 'audit events are being dropped', { sink: 'slow', dropped: 1 }]]);
  await clock.advance(1_000);
  queue.push(Buffer.from('b1'));
  await clock.advance(1_000);
  expect(stored).toEqual(['a1', 'a2', 'b1']);
});

test('closing gives up on a stalled sink, and counts its events as dropped', async () => {
  const clock = new ManualClock();
  const queue = new SinkQueue(
    { name: 'stalled', write: () => new Promise(() => {}) },
    { clock, trace: silentTrace },
  );
  queue.push(Buffer.from('a'));
  const closed = queue.close(2_000);
  await clock.advance(2_000);
  await closed;
  expect(queue).toMatchObject({ written: 0, dropped: 1 });
});

test('rotation keeps the newest events in order, and no other file is touched', async () => {
  writeFileSync(join(directory, 'log.3'), 'kept');
  await writeAll(fileSink({ path: join(directory, 'log'), maxBytes: 6, maxBackups: 2 }), [
    'a1',
    'a2',
    'b1',
    'b2',
    'c1',
    'c2',
    'd1',
  ]);
  expect(readdirSync(directory).map(read)).toEqual(['d1\n', 'c1\nc2\n', 'b1\nb2\n', 'kept']);
});

test('only the owner can read the log and its rotated files', async () => {
  const path = prepareLogFile(join(directory, 'log'));
  await writeAll(fileSink({ path, maxBytes: 3, maxBackups: 1 }), ['a1', 'b1']);
  const modes = readdirSync(directory).map((name) => statSync(join(directory, name)).mode & 0o777);
  expect(modes).toEqual([0o600, 0o600]);
});

test('half a line from a crash does not spoil the next event', async () => {
  writeFileSync(join(directory, 'log'), '{"a":');
  await writeAll(fileSink({ path: join(directory, 'log'), maxBytes: 100, maxBackups: 0 }), ['{}']);
  expect(read('log')).toBe('{"a":\n{}\n');
});

test('events wait while the file cannot be written, and are then written once', async () => {
  const sink = fileSink({ path: join(directory, 'later/log'), maxBytes: 100, maxBackups: 1 });
  const repair = (error: unknown) => {
    mkdirSync(join(directory, 'later'));
    throw error;
  };
  await writeAll({ ...sink, write: (...args) => sink.write(...args).catch(repair) }, ['a', 'b']);
  expect(read('later/log')).toBe('a\nb\n');
});

test('a path that is not a regular file is refused', () => {
  expect(() => prepareLogFile(directory)).toThrow(
    `cannot write the audit log ${directory}: it is not a regular file`,
  );
});

test('events that are published again after a lost connection keep their message IDs', async () => {
  const publish = jest.fn();
  const flush = jest.fn().mockRejectedValueOnce(new Error('the connection was lost'));
  await writeAll(natsSink({ publish, flush } as unknown as Bus, seededRandom(1), 'dev'), ['a', 'b']);
  const sent = publish.mock.calls.map(
    ([subject, line, headers]) => `${subject} ${line} ${headers['Nats-Msg-Id'].at(-1)}`,
  );
  expect(sent).toEqual(['a 0', 'b 1', 'a 0', 'b 1'].map((text) => `troupe.dev.audit ${text}`));
});

test.each([
  [{}, 'options.audit: requires path, nats or onEvent'],
  [{ nats: true, maxBackups: 1 }, 'options.audit.maxBackups: requires path'],
  [{ nats: true, subject: 'a' }, 'options.audit.subject: unknown option'],
  [{ nats: true, policy: {} }, 'options.audit.policy.rules: Required value'],
  [{ nats: true, policyFile: '/missing.yaml' }, 'cannot read the audit policy /missing.yaml'],
])('startCluster refuses the audit options %j', async (audit, message) => {
  await expect(startCluster({ audit } as never)).rejects.toThrow(message);
});
