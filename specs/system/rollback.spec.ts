// The last release continues on a store that this one has written.
import { execFile, execFileSync } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { objectBucket, RUNTIME_LIMITS, readMark } from '../../actors/runtime/index.ts';
import { Compaction } from '../../actors/runtime/store/compaction.ts';
import { connectNats, silentTrace, systemClock, systemRandom } from '../../index.ts';
import { npmEnvironment } from '../support/installed-package.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const lastRelease = String(
  execFileSync(process.execPath, ['setup/last-release.mjs'], { env: npmEnvironment() }),
).trim();
const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace, name: 'spec' };

async function keysIn(checkout: string, ...args: string[]) {
  const command = ['specs/support/rollback-replica.mjs', resolve(checkout, 'dist/lib/actors.js'), ...args];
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
  const keys = await keysIn('.', nats.url, 'start');
  expect(new Set(Object.values(keys)).size).toBe(3);
  await compactInNewEpoch(nats.url);
  expect(await keysIn(lastRelease, nats.url)).toEqual(keys);
  expect(await keysIn('.', nats.url)).toEqual(keys);
}, 480_000);
