// etcd and kube-apiserver with RBAC on loopback, for the benchmark and the differential spec.
import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { issueApiCertificates } from '../../daemon/gateway/certificates.ts';
import { kubeconfigText } from '../../daemon/gateway/kubeconfig.ts';
import { Api, type Endpoint } from './api.ts';
import { untilAccepted } from './side.ts';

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

export interface ApiServer {
  readonly api: Api;
  readonly endpoint: Endpoint;
  /** The path of the administrator's kubeconfig. */
  readonly kubeconfig: string;
  readonly pids: readonly number[];
  /**
   * Starts another program in the directory that has the file `kubeconfig`, and returns its process ID. `launcher` is a
   * command that executes its arguments.
   */
  start(program: string, flags: Readonly<Record<string, unknown>>, launcher?: readonly string[]): number;
  /** Kills every program, and keeps the data. */
  kill(): Promise<void>;
  /** Starts etcd and kube-apiserver after `kill`, and resolves to their process IDs when the API is ready. */
  startAgain(): Promise<readonly number[]>;
  /** Terminates every program and deletes the data. */
  stop(): void;
}

export async function startApiServer(
  pathOf: (program: string) => string,
  extraFlags: Readonly<Record<string, unknown>> = {},
): Promise<ApiServer> {
  const cwd = mkdtempSync(join(tmpdir(), 'troupe-apiserver-'));
  const children: ChildProcess[] = [];
  const kill = async (): Promise<void> => {
    const killed = children.splice(0).reverse();
    for (const child of killed) child.removeAllListeners('exit').kill('SIGKILL');
    await Promise.all(killed.map((child) => once(child, 'exit')));
  };
  const stop = (): void => {
    void kill();
    rmSync(cwd, { recursive: true, force: true, maxRetries: 5 });
  };
  process.once('exit', stop);
  const start: ApiServer['start'] = (program, flags, launcher = []) => {
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    const [command, ...rest] = [...launcher, pathOf(program), ...args];
    const child = spawn(command!, rest, { cwd, stdio: ['ignore', 'ignore', 'pipe'] });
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
  const startServers = async (): Promise<number[]> => {
    const pids = [
      start('etcd', {
        'listen-client-urls': etcd,
        'advertise-client-urls': etcd,
        'listen-peer-urls': `http://127.0.0.1:${peerPort}`,
      }),
      start('kube-apiserver', { 'etcd-servers': etcd, 'secure-port': port, ...API_SERVER, ...extraFlags }),
    ];
    await untilAccepted(() => api.send('GET', '/api/v1/namespaces/kube-node-lease'));
    await untilAccepted(() => api.send('GET', '/readyz'));
    return pids;
  };
  const pids = await startServers();
  const close = (): void => {
    api.close();
    stop();
  };
  return {
    api,
    endpoint,
    kubeconfig: join(cwd, 'kubeconfig'),
    pids,
    start,
    kill,
    startAgain: startServers,
    stop: close,
  };
}

async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return ports;
}
