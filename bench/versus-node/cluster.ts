// The client of either side, in the namespace `default`: the API, a watch of the pods, and kubectl.
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { Api, endpointIn } from '../versus/api.ts';
import { untilAccepted, waitFor } from '../versus/side.ts';

const CORE = '/api/v1/namespaces/default';
const INSTALLED = join(import.meta.dirname, '../../../node_modules/.cache/kubectl');
export const KUBECTL = process.env.KUBECTL ?? (existsSync(INSTALLED) ? INSTALLED : 'kubectl');

export class Cluster {
  readonly #kubeconfig: string;
  readonly #api: Api;
  readonly #pods = new Set<string>();
  readonly readyPods = new Set<string>();

  private constructor(kubeconfig: string) {
    this.#kubeconfig = kubeconfig;
    this.#api = new Api(endpointIn(kubeconfig));
  }

  static async connect(kubeconfig: string): Promise<Cluster> {
    const cluster = await untilAccepted(async () => new Cluster(kubeconfig));
    await untilAccepted(() => cluster.#api.send('GET', `${CORE}/serviceaccounts/default`));
    await untilAccepted(() => cluster.#checkNode());
    await cluster.#api.watch(`${CORE}/pods`, (change, { metadata: { name }, status }) => {
      cluster.#pods.delete(name);
      cluster.readyPods.delete(name);
      if (change === 'DELETED') return;
      cluster.#pods.add(name);
      const conditions = (status?.conditions ?? []) as { type: string; status: string }[];
      if (conditions.some((one) => one.type === 'Ready' && one.status === 'True'))
        cluster.readyPods.add(name);
    });
    return cluster;
  }

  /** A pod that is created before its node accepts pods would also wait for the scheduler's backoff. */
  async #checkNode(): Promise<void> {
    const { spec } = JSON.parse(String(await this.#api.send('GET', '/api/v1/nodes/one')));
    if (spec.taints?.length > 0) throw new Error(`the node has the taint ${spec.taints[0].key}`);
  }

  async create(kind: 'Pod' | 'Service' | 'Deployment', name: string, spec: object): Promise<void> {
    const apiVersion = kind === 'Deployment' ? 'apps/v1' : 'v1';
    const group = kind === 'Deployment' ? '/apis/apps/v1/namespaces/default' : CORE;
    const object = { apiVersion, kind, metadata: { name }, spec };
    await this.#api.send('POST', `${group}/${kind.toLowerCase()}s`, object);
  }

  /** Resolves when the pod is Ready. */
  async startPod(name: string, spec: object): Promise<void> {
    await this.create('Pod', name, spec);
    await waitFor(`pod ${name} to be Ready`, () => this.readyPods.has(name));
  }

  async deletePods(prefix: string): Promise<void> {
    const names = [...this.#pods].filter((name) => name.startsWith(prefix));
    await Promise.all(names.map((name) => this.#api.send('DELETE', `${CORE}/pods/${name}`)));
    await waitFor('the deletion of pods', () => !names.some((name) => this.#pods.has(name)));
  }

  /** If the command fails, the turn ends with an error. */
  kubectl(...args: string[]): ChildProcessByStdio<null, Readable, null> {
    const child = spawn(KUBECTL, ['--kubeconfig', this.#kubeconfig, ...args], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    return child.once('exit', (code) => {
      if (code) throw new Error(`kubectl ${args.join(' ')} exited with ${code}`);
    });
  }
}
