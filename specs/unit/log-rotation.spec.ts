// The logs of the supervised processes stay bounded while those processes run.
import { mkdtemp, open, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MAX_LOG_BYTES, rotateLogs } from '../../daemon/supervision/log-rotation.ts';

test('an open log is rotated, old nats-server logs are pruned, and other files stay', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'troupe-logs-'));
  const at = (name: string) => join(directory, name);
  const writer = await open(at('host.log'), 'a');
  try {
    const kept = ['nats.log', 'nats.log.2026.02.01.00.00.00.000000001', 'nats.log.mine', 'node.log'];
    for (const name of [...kept, 'nats.log.2026.01.01.00.00.00.000000001']) await writeFile(at(name), 'x');
    await writer.truncate(MAX_LOG_BYTES + 1);
    const log = jest.fn();
    await rotateLogs({ files: ['host.log', 'node.log', 'none.log'].map(at), natsLog: at('nats.log') }, log);
    await writer.write('next');
    expect(await readFile(at('host.log'), 'utf8')).toBe('next');
    expect((await stat(at('host.log.1'))).size).toBe(MAX_LOG_BYTES + 1);
    expect((await readdir(directory)).sort()).toEqual(['host.log', 'host.log.1', ...kept]);
    expect(log).not.toHaveBeenCalled();
  } finally {
    await writer.close();
    await rm(directory, { recursive: true });
  }
});
