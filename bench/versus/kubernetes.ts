// A Kubernetes control plane on loopback: etcd, kube-apiserver with RBAC, the scheduler and the controller manager.

import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import { nextChildMessage, terminateChild } from '../testbed.ts';
import { startApiServer } from './api-server.ts';
import { pathOf, versionAt } from './programs.ts';
import type { Side } from './side.ts';

export const CONTROL_PLANE = ['etcd', 'kube-apiserver', 'kube-scheduler', 'kube-controller-manager'];
export const CONTROLLER = {
  kubeconfig: 'kubeconfig',
  'kube-api-qps': 5000,
  'kube-api-burst': 5000,
  'leader-elect': false,
  'secure-port': 0,
};

export async function startKubernetes(): Promise<Side> {
  const paths = new Map(CONTROL_PLANE.map((program) => [program, pathOf(program)]));
  const server = await startApiServer((program) => paths.get(program)!);
  const { api, endpoint } = server;
  let pids: readonly number[] = [];
  let kubelet: ChildProcess;
  const startOthers = async (servers: readonly number[], ...kubeletArgs: string[]): Promise<void> => {
    const controllers = ['kube-scheduler', 'kube-controller-manager'];
    pids = [...servers, ...controllers.map((program) => server.start(program, CONTROLLER))];
    kubelet = fork(join(import.meta.dirname, 'fake-kubelet.js'), kubeletArgs, {
      env: { BENCH_ENDPOINT: JSON.stringify(endpoint) },
    });
    await nextChildMessage(kubelet, 'the fake kubelet');
  };
  const stopKubelet = (): void => void kubelet.removeAllListeners('exit').kill('SIGKILL');
  process.once('exit', stopKubelet);
  await startOthers(server.pids);
  const [version, etcd] = ['kube-apiserver', 'etcd'].map((program) => versionAt(paths.get(program)!));
  return {
    api,
    endpoint,
    get pids() {
      return pids;
    },
    get nodesPid() {
      return kubelet.pid!;
    },
    description: `Kubernetes ${version}, one etcd ${etcd} that syncs every write`,
    async kill() {
      await terminateChild(kubelet);
      await server.kill();
    },
    start: async () => startOthers(await server.startAgain(), 'registered'),
    async [Symbol.asyncDispose]() {
      stopKubelet();
      server.stop();
    },
  };
}
