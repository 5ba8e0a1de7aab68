// Helm against `troupe up --runtime simulated`, where no container runs a program.
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { condaProgram } from '../support/conda-programs.ts';
import { startRealCluster } from '../support/real-cluster.ts';

const HELM = condaProgram('helm');

const TEMPLATES = `
apiVersion: batch/v1
kind: Job
metadata: { name: hook, annotations: { helm.sh/hook: pre-install } }
spec:
  template:
    spec: { restartPolicy: OnFailure, containers: [{ name: main, image: busybox }] }
---
apiVersion: v1
kind: Pod
metadata: { name: web }
spec:
  initContainers:
    - { name: setup, image: busybox }
    - { name: sidecar, image: busybox, restartPolicy: Always }
  containers: [{ name: main, image: busybox }]
`;

test('hook Jobs and init containers complete, and other containers keep running', async () => {
  const home = await mkdtemp('/tmp/troupe-charts-');
  const cluster = await startRealCluster({ runtime: 'simulated' });
  try {
    await mkdir(`${home}/chart/templates`, { recursive: true });
    await writeFile(`${home}/chart/Chart.yaml`, 'apiVersion: v2\nname: chart\nversion: 1.0.0\n');
    await writeFile(`${home}/chart/templates/all.yaml`, TEMPLATES);
    const env = { HOME: home, KUBECONFIG: statePaths(cluster.directory).kubeconfig };
    await promisify(execFile)(HELM, ['install', 'web', './chart', '--wait', '--timeout=60s'], {
      env,
      cwd: home,
    });

    expect((await cluster.client.get('jobs', 'hook')).status).toMatchObject({ succeeded: 1 });
    const running = { state: { running: {} }, restartCount: 0 };
    expect((await cluster.client.pod('web').get()).status).toMatchObject({
      initContainerStatuses: [{ state: { terminated: { exitCode: 0 } } }, running],
      containerStatuses: [running],
    });
  } finally {
    await rm(home, { recursive: true, force: true });
    expect(await cluster.remove()).toEqual([]);
  }
}, 180_000);
