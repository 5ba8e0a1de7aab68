// An image build that is interrupted while apt waits for its server.
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { buildNginx } from '../../../../lab/registry/images.ts';

test('an abort stops apt, and does not start a retry', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-apt-'));
  const calls = join(directory, 'calls');
  const script = `#!/bin/sh\necho called >> "${calls}"\ntouch "${calls}.ready"\nexec sleep 120\n`;
  for (const name of ['apt-cache', 'apt-get']) writeFileSync(join(directory, name), script, { mode: 0o755 });
  const { PATH } = process.env;
  process.env.PATH = `${directory}:${PATH}`;
  try {
    const stop = new AbortController();
    const build = buildNginx(directory, { signal: stop.signal });
    while (!existsSync(`${calls}.ready`)) await sleep(10);
    stop.abort();
    await expect(build).rejects.toThrow(/^apt-cache .*aborted/);
    expect(readFileSync(calls, 'utf8')).toBe('called\n');
  } finally {
    process.env.PATH = PATH;
    rmSync(directory, { recursive: true });
  }
});
