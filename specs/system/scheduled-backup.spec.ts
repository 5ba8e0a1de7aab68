// The first machine is lost, and a scheduled backup with the keys replaces it.
import { spawnSync } from 'node:child_process';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { readExpiry } from '../../daemon/store/backup-file.ts';
import { machineName } from '../../daemon/store/machine-name.ts';
import { kubectl } from '../support/kubectl.ts';
import { waitLimit } from '../support/load.ts';
import { busybox, startRealCluster, troupe, until } from '../support/real-cluster.ts';

test('after a restore with the keys, an old kubeconfig and a joined node keep working', async () => {
  const root = fs.mkdtempSync('/tmp/troupe-scheduled-');
  const [backups, node, kubeconfig] = [join(root, 'backups'), join(root, 'n2'), join(root, 'kubeconfig')];
  const schedule = ['--backup-interval=3s', '--backup-retention=2', `--backup-directory=${backups}`];
  const cluster = await startRealCluster({ runtime: 'simulated', flags: [...schedule, '--backup-keys'] });
  const run = async (args: readonly string[], directory = cluster.directory, env = {}) => {
    const { code, stdout, stderr } = await troupe([...args, '--directory', directory], undefined, env);
    if (code !== 0) throw new Error(`exit code ${code}: ${stdout}${stderr}`);
    return stdout;
  };
  const saved = () =>
    (fs.existsSync(backups) ? fs.readdirSync(backups) : []).filter((name) => name.endsWith('.backup')).sort();
  try {
    const TROUPE_TOKEN = (await run(['token', 'create', '--role', 'node'])).trim();
    await run(['node', 'join', '--name', 'n2', '--runtime', 'simulated'], node, { TROUPE_TOKEN });
    fs.copyFileSync(join(cluster.directory, 'kubeconfig'), kubeconfig);
    const before = await until('a backup exists', () => saved().at(-1), 60_000);
    // The second backup after this one began after the join.
    await until('retention deletes that backup', () => !saved().includes(before) || undefined, 120_000);
    await run(['down', '--yes']);
    const expiry = await readExpiry(join(backups, saved().at(-1)!));
    expect(expiry).toEqual({ writer: machineName(), expiresAt: expect.any(Number) });

    const restored = await run(['restore', join(backups, saved().at(-1)!), '--cluster', 'spec']);
    expect(restored).toContain('restored the keys');
    await run(['up', '--detach', '--cluster', 'spec', '--node', 'n1', '--runtime', 'simulated']);
    const listed = spawnSync(kubectl, ['--kubeconfig', kubeconfig, 'get', 'nodes', '-o', 'name'], {
      encoding: 'utf8',
    });
    expect(listed.stdout + listed.stderr).toBe('node/n1\nnode/n2\n');
    await until('the client reconnects', () => cluster.nats.bus.status === 'connected' || undefined);
    await cluster.client.create(busybox('web', ['sleep', '1000'], { nodeName: 'n2' }));
    await cluster.client.pod('web').until(({ status }) => status?.phase === 'Running', waitLimit(90_000));
  } finally {
    await troupe(['down', '--yes', '--directory', node]);
    await cluster.remove();
    fs.rmSync(root, { recursive: true, force: true });
  }
}, 400_000);
