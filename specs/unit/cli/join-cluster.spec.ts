// A token joins only the cluster that --cluster names.
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { encodeJoinToken } from '../../../daemon/join/token-text.ts';
import { Rig } from './rig.ts';

jest.setTimeout(120_000);
const home = mkdtempSync(join(tmpdir(), 'troupe-join-'));
afterAll(() => rmSync(home, { recursive: true }));

test.each(['node join --runtime simulated', 'host join', 'node --runtime simulated', 'host'])(
  '"%s" refuses the token of another cluster',
  async (command) => {
    const token = encodeJoinToken({ cluster: 'test', servers: ['nats://127.0.0.1:0'], id: 'x', creds: 'x' });
    const rig = await Rig.start();
    try {
      const env = { XDG_STATE_HOME: home, TROUPE_TOKEN: token };
      expect(await rig.run(`${command} --cluster prod`, { env })).toMatchObject({
        code: 1,
        err: expect.stringContaining('the token is for cluster "test", not "prod"'),
      });
      expect(readdirSync(home, { recursive: true }).join()).not.toMatch(/test|context\.json/);
    } finally {
      await rig.stop();
    }
  },
);
