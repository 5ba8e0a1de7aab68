// Creates many Services that select the same pods, in a separate namespace, and checks the resulting nftables rules on
// each node.

import { nodeResourceNames } from '../../daemon/state/state-directory.ts';
import { serviceTableName } from '../../drivers/network/nftables/base-table.ts';
import { labPaths } from '../../lab/machines/plan.ts';
import { type EndpointSlice, SERVICE_NAME } from '../../schemas/service/endpoint-slice.ts';
import type { SpecLab } from './lab.ts';
import { PEER_PORT } from './lab-peers.ts';
import { busybox, until } from './real-cluster.ts';

const NAMESPACE = 'many';
const LABELS = { app: 'many' };
/** Maximum number of requests in flight. */
const CONCURRENCY = 50;
const WITHIN_MS = 60_000;

export class ManyServices {
  /** The IPs of the expected pods, by name. */
  private readonly podIP = new Map<string, string>();
  /** The cluster IPs of the Services, by name. */
  readonly clusterIP = new Map<string, string>();
  private readonly lab: SpecLab;

  constructor(lab: SpecLab) {
    this.lab = lab;
  }

  async createNamespace(): Promise<void> {
    await this.lab.client.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: NAMESPACE } });
  }

  /** Creates a pod that responds with its name. */
  async createPod(name: string, nodeName: string): Promise<void> {
    const { client } = this.lab;
    const response = JSON.stringify({ name, from: 'somebody' });
    const command = ['nc', '-ll', '-p', String(PEER_PORT), '-e', 'echo', response];
    const pod = busybox(name, command, { nodeName, enableServiceLinks: false });
    await client.create({ ...pod, metadata: { name, namespace: NAMESPACE, labels: LABELS } });
    const isRunning = ({ status }: { status?: { phase?: string } }) => status?.phase === 'Running';
    const { status } = await client.pod(`${NAMESPACE}/${name}`).until(isRunning, { withinMs: WITHIN_MS });
    this.podIP.set(name, status!.podIP!);
  }

  async deletePod(name: string): Promise<void> {
    this.podIP.delete(name);
    await this.lab.client.delete('pods', `${NAMESPACE}/${name}`);
  }

  async createServices(count: number): Promise<void> {
    const names = Array.from({ length: count }, (_, index) => `s${index}`);
    const spec = { selector: LABELS, ports: [{ port: 80, targetPort: PEER_PORT }] };
    const create = async () => {
      for (let name = names.pop(); name !== undefined; name = names.pop()) {
        const metadata = { name, namespace: NAMESPACE };
        const created = await this.lab.client.create({ apiVersion: 'v1', kind: 'Service', metadata, spec });
        this.clusterIP.set(name, (created.spec as { clusterIP: string }).clusterIP);
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, create));
  }

  /** Resolves when every Service's EndpointSlice has exactly the expected pods, and these nodes route only to them. */
  async untilRouted(nodes: readonly string[]): Promise<void> {
    await this.untilSlicesMatch();
    const all = this.clusterIP.size;
    const isRouted = async (node: string) => (await this.countRouted(node)) === all || undefined;
    await Promise.all(nodes.map((node) => until(`${node} leads packets of all`, () => isRouted(node))));
  }

  private async untilSlicesMatch(): Promise<void> {
    const expected = this.addresses();
    const done = new Set<string>();
    const signal = AbortSignal.timeout(WITHIN_MS);
    for await (const { type, object } of this.lab.client.watch('endpointslices', {
      namespace: NAMESPACE,
      signal,
    })) {
      if (type === 'BOOKMARK') continue;
      const { metadata, endpoints } = object as EndpointSlice;
      const service = metadata.labels![SERVICE_NAME]!;
      const ready = endpoints.filter(({ conditions }) => conditions?.ready).flatMap((one) => one.addresses);
      if (ready.sort().join() === expected) done.add(service);
      else done.delete(service);
      if (done.size === this.clusterIP.size) return;
    }
    throw new Error(`after ${WITHIN_MS} ms ${done.size} of ${this.clusterIP.size} slices have ${expected}`);
  }

  /** Counts the Services that a node routes to exactly the expected pods. */
  private async countRouted(node: string): Promise<number> {
    const { bridge } = nodeResourceNames(labPaths(this.lab.plan.directory).machine(node));
    const { stdout } = await this.lab.on(node, 'nft', 'list', 'table', 'ip', serviceTableName(bridge));
    const chains = stdout.split(/^\tchain /m).filter((chain) => chain.startsWith(`svc/${NAMESPACE}/`));
    const target = new RegExp(String.raw`: (\S+) \. ${PEER_PORT}\b`, 'g');
    const expected = this.addresses();
    const targetsOf = (chain: string) => [...chain.matchAll(target)].map(([, address]) => address!);
    return chains.filter((chain) => targetsOf(chain).sort().join() === expected).length;
  }

  private addresses(): string {
    return [...this.podIP.values()].sort().join();
  }
}
