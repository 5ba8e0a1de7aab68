// Which clusters sync each write: new ones do, and existing ones keep their setting.
import { mkdtempSync, rmSync } from 'node:fs';
import { newerServer } from '../support/newer-server.ts';
import { troupe } from '../support/real-cluster.ts';

test('a new cluster syncs each write, and keeps its setting until a flag changes it', async () => {
  const directory = mkdtempSync('/tmp/troupe-sync-');
  const run = (...args: string[]) => troupe([...args, '--directory', directory], undefined, newerServer);
  const syncAfter = async (...flags: string[]) => {
    const { stdout, stderr } = await run('up', '--detach', '--runtime', 'simulated', ...flags);
    await run('stop');
    return /synced (immediately|every 2 minutes)/.exec(stdout)?.[1] ?? stderr;
  };
  try {
    expect(await syncAfter()).toBe('immediately');
    expect(await syncAfter('--no-sync-always')).toBe('every 2 minutes');
    // The plan is now that of a cluster from a release that did not sync by default.
    expect(await syncAfter()).toBe('every 2 minutes');
    expect(await syncAfter('--forget', 'sync-always')).toBe('immediately');
  } finally {
    await run('down', '--yes');
    rmSync(directory, { recursive: true, force: true });
  }
}, 180_000);
