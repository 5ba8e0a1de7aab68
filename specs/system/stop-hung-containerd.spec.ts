// `troupe stop` on a node whose private containerd is hung.
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startRealCluster, troupe, until } from '../support/real-cluster.ts';

test('a stop restarts a hung containerd, so that pods get their stop signal', async () => {
  const cluster = await startRealCluster({ runtime: 'containerd' });
  const output = await mkdtemp(join(tmpdir(), 'troupe-output-'));
  try {
    const script = 'trap ": >/out/saved; exit" TERM; : >/out/started; sleep 3600 & wait';
    const volumeMounts = [{ name: 'out', mountPath: '/out' }];
    const spec = {
      containers: [{ name: 'main', image: 'busybox', command: ['sh', '-c', script], volumeMounts }],
      volumes: [{ name: 'out', hostPath: { path: output } }],
    };
    await cluster.client.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'db' }, spec });
    await until('the pod runs', () => existsSync(join(output, 'started')) || undefined);
    await cluster.client.pod('db').until(({ status }) => status?.phase === 'Running');
    const pid = await cluster.pidOf('containerd');
    process.kill(pid, 'SIGSTOP');

    const { code, stderr } = await troupe(['stop', '--directory', cluster.directory]);

    expect(stderr).toContain(`containerd (process ${pid}) is not responding: restarting it`);
    expect(stderr).not.toMatch(/cannot terminate|force-removing/);
    expect([code, existsSync(join(output, 'saved'))]).toEqual([0, true]);
  } finally {
    await rm(output, { recursive: true });
    expect(await cluster.remove()).toEqual([]);
  }
}, 300_000);
