// Creates many Services that select the same pods, in a separate namespace, and checks the resulting nftables rules on
// each node.
import { tableOf } from '../../actors/node/drivers/network/nftables/frame.ts';
import { namesOf } from '../../daemon/place.ts';
import { placesOf } from '../../lab/machines/plan.ts';
import { type EndpointSlice, SERVICE_NAME } from '../../schemas/service/endpoint-slice.ts';
import type { SpecLab } from './lab.ts';
import { PEER_PORT } from './lab-peers.ts';
import { busybox, until } from './real-cluster.ts';

const NAMESPACE = 'many';
const LABELS = { app: 'many' };
/** Maximum number of requests in flight. */
const AT_A_TIME = 50;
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

  async begin(): Promise<void> {
    await this.lab.client.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: NAMESPACE } });
  }

  /** Creates a pod that responds with its name. */
  async createPod(name: string, nodeName: string): Promise<void> {
    const { client } = this.lab;
    const said = JSON.stringify({ name, from: 'somebody' });
    const command = ['nc', '-ll', '-p', String(PEER_PORT), '-e', 'echo', said];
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
        const made = await this.lab.client.create({ apiVersion: 'v1', kind: 'Service', metadata, spec });
        this.clusterIP.set(name, (made.spec as { clusterIP: string }).clusterIP);
      }
    };
    await Promise.all(Array.from({ length: AT_A_TIME }, create));
  }

  /** Resolves when every Service's EndpointSlice has exactly the expected pods, and these nodes route only to them. */
  async led(nodes: readonly string[]): Promise<void> {
    await this.sliced();
    const all = this.clusterIP.size;
    const isLed = async (node: string) => (await this.ledOn(node)) === all || undefined;
    await Promise.all(nodes.map((node) => until(`${node} leads packets of all`, () => isLed(node))));
  }

  private async sliced(): Promise<void> {
    const wanted = this.addresses();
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
      if (ready.sort().join() === wanted) done.add(service);
      else done.delete(service);
      if (done.size === this.clusterIP.size) return;
    }
    throw new Error(`after ${WITHIN_MS} ms ${done.size} of ${this.clusterIP.size} slices have ${wanted}`);
  }

  /** Counts the Services that a node routes to exactly the expected pods. */
  private async ledOn(node: string): Promise<number> {
    const { bridge } = namesOf(placesOf(this.lab.plan.directory).machine(node));
    const { stdout } = await this.lab.on(node, 'nft', 'list', 'table', 'ip', tableOf(bridge));
    const chains = stdout.split(/^\tchain /m).filter((chain) => chain.startsWith(`svc/${NAMESPACE}/`));
    const target = new RegExp(String.raw`: (\S+) \. ${PEER_PORT}\b`, 'g');
    const wanted = this.addresses();
    const targetsOf = (chain: string) => [...chain.matchAll(target)].map(([, address]) => address!);
    return chains.filter((chain) => targetsOf(chain).sort().join() === wanted).length;
  }

  private addresses(): string {
    return [...this.podIP.values()].sort().join();
  }
}
