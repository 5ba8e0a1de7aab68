// A cluster in the emulated machine, used from outside through its Kubernetes API.
import { readFile } from 'node:fs/promises';
import { Agent, request } from 'node:https';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { checkServerIdentity } from 'node:tls';
import { parse } from 'yaml';
import { runProgram } from '../../messaging/system/programs.ts';
import {
  API_PORT,
  EMULATED_MS,
  type EmulatedMachine,
  GUEST_ADDRESS,
  GUEST_MIRROR,
} from './emulated-machine.ts';
import { busybox } from './real-cluster.ts';

const KUBECTL = path.resolve(process.env.KUBECTL || 'node_modules/.cache/kubectl');
const REQUEST_MS = 120_000;
/** Every request takes CPU time from the machine. */
const POLL_MS = 3_000;

export class EmulatedCluster {
  /** The cluster's state directory in the machine. */
  readonly directory = '/var/lib/troupe/dev';
  readonly #machine: EmulatedMachine;
  #agent: Agent | undefined;

  constructor(machine: EmulatedMachine) {
    this.#machine = machine;
  }

  get #kubeconfig(): string {
    return path.join(this.#machine.directory, 'kubeconfig');
  }

  get #server(): string {
    return `https://127.0.0.1:${this.#machine.apiPort}`;
  }

  /** Resolves to the output of `troupe up`. Later requests keep using the first kubeconfig. */
  async up(flags = ''): Promise<string> {
    const { directory } = this;
    const output = await this.#machine.run(
      `troupe up --detach --wait 10m --api-listen ${GUEST_ADDRESS}:${API_PORT} ` +
        `--registry-mirror ${GUEST_MIRROR} ${flags} || { tail -n 20 ${directory}/*.log; exit 1; }`,
    );
    if (this.#agent) return output;
    await this.#machine.run(`until [ -e ${directory}/kubeconfig ]; do sleep 1; done
      cp ${directory}/kubeconfig /run/shared/kubeconfig`);
    const { clusters, users } = parse(await readFile(this.#kubeconfig, 'utf8'));
    this.#agent = new Agent({
      keepAlive: true,
      ca: atob(clusters[0].cluster['certificate-authority-data']),
      cert: atob(users[0].user['client-certificate-data']),
      key: atob(users[0].user['client-key-data']),
      checkServerIdentity: (_host, certificate) => checkServerIdentity(GUEST_ADDRESS, certificate),
    });
    return output;
  }

  /** `resource` is relative to the default namespace, unless it starts with a slash. Throws unless it succeeds. */
  call(method: string, resource: string, body?: object): Promise<any> {
    const url = new URL(resource, `${this.#server}/api/v1/namespaces/default/`);
    const options = { method, agent: this.#agent, headers: { 'content-type': 'application/json' } };
    return new Promise((resolve, reject) => {
      request(url, { ...options, signal: AbortSignal.timeout(REQUEST_MS) }, (response) => {
        text(response).then((answer) => {
          if (response.statusCode! < 300) resolve(JSON.parse(answer));
          else reject(new Error(`${method} ${resource}: ${answer}`));
        }, reject);
      })
        .on('error', reject)
        .end(body && JSON.stringify(body));
    });
  }

  /** Resolves to the object once it exists and satisfies `isDone`. */
  waitFor(resource: string, isDone: (object: any) => unknown): Promise<any> {
    return eventually(async () => {
      const object = await this.call('GET', resource);
      if (!isDone(object)) throw new Error(`${resource} is still ${JSON.stringify(object.status)}`);
      return object;
    });
  }

  /** Waits until the pod is ready with a container other than `former`. Resolves to that container's status. */
  async running(pod: string, former?: { containerID: string }): Promise<any> {
    const containerOf = ({ status }: any) => status.containerStatuses?.[0];
    const isRunning = (found: any) => found?.ready && found.containerID !== former?.containerID;
    return containerOf(await this.waitFor(`pods/${pod}`, (object) => isRunning(containerOf(object))));
  }

  /** Runs a script in a pod with kubectl, until it succeeds. */
  exec(pod: string, script: string): Promise<string> {
    return this.kubectl('exec', pod, '--', 'sh', '-ec', script);
  }

  /** Runs kubectl until it succeeds. */
  kubectl(...command: string[]): Promise<string> {
    const cache = path.join(this.#machine.directory, 'kubectl');
    const flags = [`--kubeconfig=${this.#kubeconfig}`, `--server=${this.#server}`, `--cache-dir=${cache}`];
    const args = [...flags, `--tls-server-name=${GUEST_ADDRESS}`, ...command];
    return eventually(async () => {
      const { exitCode, stdout, stderr } = await runProgram(KUBECTL, args, '', REQUEST_MS);
      if (exitCode !== 0) throw new Error(`kubectl ${command.join(' ')}: ${stdout}${stderr}`);
      return stdout.trim();
    });
  }

  /** Creates the Guaranteed pod `web`, which serves the files of a claim at /data, and its Service. */
  async createWeb(): Promise<void> {
    const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '16Mi' } } };
    const metadata = { name: 'web', labels: { app: 'web' } };
    const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'web' } }];
    const pod = scriptPod(
      'web',
      'exec busybox httpd -f -h /data',
      { volumes },
      {
        volumeMounts: [{ name: 'data', mountPath: '/data' }],
        resources: { limits: { cpu: '500m', memory: '64Mi' } },
      },
    );
    const service = { selector: metadata.labels, ports: [{ port: 80 }] };
    await this.call('POST', 'persistentvolumeclaims', { metadata, spec: claim });
    await this.call('POST', 'services', { metadata, spec: service });
    await this.call('POST', 'pods', { ...pod, metadata });
  }

  close(): void {
    this.#agent?.destroy();
  }
}

export function scriptPod(name: string, script: string, spec: object = {}, container: object = {}): object {
  const pod: any = busybox(name, ['sh', '-c', script], spec);
  Object.assign(pod.spec.containers[0], container);
  return pod;
}

/** Repeats `attempt` until it succeeds, and otherwise throws its last error. */
export async function eventually<T>(attempt: () => Promise<T>): Promise<T> {
  const end = performance.now() + EMULATED_MS / 2;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > end) throw error;
    }
    await sleep(POLL_MS);
  }
}
