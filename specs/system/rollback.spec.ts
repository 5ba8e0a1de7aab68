// The last release continues on a store that this one has written.
import { execFile, execFileSync } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { objectBucket, RUNTIME_LIMITS, readMark } from '../../actors/runtime/index.ts';
import { Compaction } from '../../actors/runtime/store/compaction/compaction.ts';
import { connectNats, silentTrace, systemClock, systemRandom } from '../../index.ts';
import { npmEnvironment } from '../support/installed-package.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const lastRelease = String(
  execFileSync(process.execPath, ['setup/last-release.mjs'], { env: npmEnvironment() }),
).trim();
const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace, name: 'spec' };

const keysIn = (checkout: string, ...args: string[]) => outputOf('rollback-replica.mjs', checkout, ...args);

async function outputOf(program: string, checkout: string, ...args: string[]) {
  const command = [`specs/support/${program}`, resolve(checkout, 'dist/lib/actors.js'), ...args];
  const limits = { timeout: 150_000, killSignal: 'SIGKILL' } as const;
  return JSON.parse((await promisify(execFile)(process.execPath, command, limits)).stdout);
}

async function compactInNewEpoch(servers: string) {
  const world = { ...ports, ...(await connectNats({ ...ports, servers })) };
  try {
    const bucket = await objectBucket({ world, cluster: 'dev' });
    await bucket.lastRevision();
    bucket.doubt('it has lost a write');
    await bucket.lastRevision();
    const deletedAt = await bucket.delete('configmaps.default.gone', 0);
    const limits = { ...RUNTIME_LIMITS, tombstoneGraceMs: 0 };
    const compaction = new Compaction(bucket, { world, limits, secretPlural: 'secrets' }, false);
    while (await compaction.pass(deletedAt, { maxBytes: 0 }));
    await compaction.recordRemovals();
    await world.clock.sleep(2);
    while (await compaction.pass(deletedAt, { maxBytes: 0 }));
    expect(bucket.epoch.offset).toBeGreaterThan(0);
    expect((await readMark(bucket)).tombstoneRevision).toBe(deletedAt);
  } finally {
    await world.close();
  }
}

test('[long] invocations keep their keys in a rollback and after it, in a store that went back and was compacted', async () => {
  await using nats = await userNats(JETSTREAM);
  // Only a kind that the last release has run keeps that release's form of keys.
  await keysIn(lastRelease, nats.url, 'register');
  const keys = await keysIn('.', nats.url, 'start');
  expect(new Set(Object.values(keys)).size).toBe(3);
  await compactInNewEpoch(nats.url);
  expect(await keysIn(lastRelease, nats.url)).toEqual(keys);
  expect(await keysIn('.', nats.url)).toEqual(keys);
}, 480_000);

test('[long] request IDs with the default retention keep their replies in a rollback and after it', async () => {
  await using nats = await userNats(JETSTREAM);
  // The first 120 fill several moves to a page, and outlast the 64 versions of history.
  for (const [checkout, applied] of [
    ['.', 120],
    [lastRelease, 130],
    ['.', 140],
  ] as const) {
    const replies = Array.from({ length: applied }, (_, at) => at + 1);
    expect(await outputOf('rollback-requests.mjs', checkout, nats.url, String(applied))).toEqual({
      replies,
      applied,
    });
  }
}, 480_000);

test('[long] packed calls are not repeated in a rollback or after it', async () => {
  await using nats = await userNats(JETSTREAM);
  for (const [checkout, count] of [
    ['.', 60],
    [lastRelease, 90],
    ['.', 120],
  ] as const) {
    const replies = Array.from({ length: count }, (_, at) => at + 1);
    expect(await outputOf('rollback-calls.mjs', checkout, nats.url, String(count))).toEqual({
      handler: replies,
      effect: replies,
    });
  }
}, 480_000);
