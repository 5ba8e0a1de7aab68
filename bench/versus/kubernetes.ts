// A Kubernetes control plane on loopback: etcd, kube-apiserver with RBAC, the scheduler and the controller manager.
import { type ChildProcess, execFileSync, fork, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { issueApiCertificates } from '../../daemon/gateway/certificates.ts';
import { kubeconfigText } from '../../daemon/gateway/kubeconfig.ts';
import { nextChildMessage } from '../testbed.ts';
import { Api } from './api.ts';
import { retry, type Side } from './side.ts';

const API_SERVER = {
  'bind-address': '127.0.0.1',
  'advertise-address': '127.0.0.1',
  'endpoint-reconciler-type': 'none',
  'tls-cert-file': 'cert',
  'tls-private-key-file': 'key',
  'client-ca-file': 'ca',
  'authorization-mode': 'RBAC',
  'service-account-key-file': 'cert',
  'service-account-signing-key-file': 'key',
  'service-account-issuer': 'https://kubernetes.default.svc',
  'service-cluster-ip-range': '10.96.0.0/16',
};
const CONTROLLER = {
  kubeconfig: 'kubeconfig',
  'kube-api-qps': 5000,
  'kube-api-burst': 5000,
  'leader-elect': false,
  'secure-port': 0,
};

export async function startKubernetes(): Promise<Side> {
  const cwd = mkdtempSync(join(tmpdir(), 'troupe-bench-'));
  const children: ChildProcess[] = [];
  const stop = (): void => {
    for (const child of children.splice(0).reverse()) child.removeAllListeners('exit').kill('SIGKILL');
    rmSync(cwd, { recursive: true, force: true, maxRetries: 5 });
  };
  process.once('exit', stop);
  const start = (program: string, flags: Readonly<Record<string, unknown>>): number => {
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    const child = spawn(pathOf(program), args, { cwd, stdio: ['ignore', 'ignore', 'pipe'] });
    let lastOutput: unknown = '';
    child.stderr.on('data', (chunk) => {
      lastOutput = chunk;
    });
    child.once('exit', () => {
      throw new Error(`${program} exited: ${lastOutput}`);
    });
    children.push(child);
    return child.pid!;
  };

  const [port = 0, etcdPort, peerPort] = await freePorts(3);
  const certificates = await issueApiCertificates(randomUUID(), 'bench', ['127.0.0.1'], Date.now());
  const { authority: ca, server, administrator } = certificates;
  const kubeconfig = kubeconfigText('bench', `https://127.0.0.1:${port}`, certificates);
  for (const [name, text] of Object.entries({ ca, cert: server.certificate, key: server.key, kubeconfig }))
    writeFileSync(join(cwd, name), text);
  const endpoint = { port, ca, cert: administrator.certificate, key: administrator.key };
  const api = new Api(endpoint);
  const etcd = `http://127.0.0.1:${etcdPort}`;
  const pids = [
    start('etcd', {
      'listen-client-urls': etcd,
      'advertise-client-urls': etcd,
      'listen-peer-urls': `http://127.0.0.1:${peerPort}`,
    }),
    start('kube-apiserver', { 'etcd-servers': etcd, 'secure-port': port, ...API_SERVER }),
  ];
  await retry(() => api.send('GET', '/api/v1/namespaces/kube-node-lease'));
  await retry(() => api.send('GET', '/readyz'));
  pids.push(start('kube-scheduler', CONTROLLER), start('kube-controller-manager', CONTROLLER));
  const kubelet = fork(join(import.meta.dirname, 'fake-kubelet.js'), {
    env: { BENCH_ENDPOINT: JSON.stringify(endpoint) },
  });
  children.push(kubelet);
  await nextChildMessage(kubelet, 'the fake kubelet');
  return {
    api,
    pids,
    description: `Kubernetes ${versionOf('kube-apiserver')}, one etcd ${versionOf('etcd')} that syncs every write`,
    async [Symbol.asyncDispose]() {
      api.close();
      stop();
    },
  };
}

function pathOf(program: string): string {
  return String(
    execFileSync(process.execPath, [join(import.meta.dirname, '../../../setup/conda.mjs'), program]),
  );
}

function versionOf(program: string): string | undefined {
  return /\d+\.\d+\.\d+/.exec(String(execFileSync(pathOf(program), ['--version'])))?.[0];
}

async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return ports;
}
