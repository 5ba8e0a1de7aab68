// A Kubernetes control plane on loopback: etcd, kube-apiserver with RBAC, the scheduler and the controller manager.
import { execFileSync, fork } from 'node:child_process';
import { join } from 'node:path';
import { nextChildMessage } from '../testbed.ts';
import { startApiServer } from './api-server.ts';
import type { Side } from './side.ts';

export const CONTROLLER = {
  kubeconfig: 'kubeconfig',
  'kube-api-qps': 5000,
  'kube-api-burst': 5000,
  'leader-elect': false,
  'secure-port': 0,
};

export async function startKubernetes(): Promise<Side> {
  const { api, endpoint, pids, start, stop } = await startApiServer(pathOf);
  const controllers = [start('kube-scheduler', CONTROLLER), start('kube-controller-manager', CONTROLLER)];
  const kubelet = fork(join(import.meta.dirname, 'fake-kubelet.js'), {
    env: { BENCH_ENDPOINT: JSON.stringify(endpoint) },
  });
  const stopKubelet = (): void => void kubelet.removeAllListeners('exit').kill('SIGKILL');
  process.once('exit', stopKubelet);
  await nextChildMessage(kubelet, 'the fake kubelet');
  return {
    api,
    pids: [...pids, ...controllers],
    nodesPid: kubelet.pid!,
    description: `Kubernetes ${versionOf('kube-apiserver')}, one etcd ${versionOf('etcd')} that syncs every write`,
    async [Symbol.asyncDispose]() {
      stopKubelet();
      stop();
    },
  };
}

/** Installs the program if it is missing. */
export function pathOf(program: string): string {
  return String(
    execFileSync(process.execPath, [join(import.meta.dirname, '../../../setup/conda.mjs'), program]),
  );
}

function versionOf(program: string): string | undefined {
  return /\d+\.\d+\.\d+/.exec(String(execFileSync(pathOf(program), ['--version'])))?.[0];
}
