// Many Services with the same pods behind them, in a namespace of their own: made through the API, and looked at where
// they end, in the packet filter of each node.
import { tableOf } from '../../actors/node/drivers/network/nftables/frame.ts';
import { namesOf } from '../../daemon/place.ts';
import { placesOf } from '../../lab/machines/plan.ts';
import { type EndpointSlice, SERVICE_NAME } from '../../schemas/service/endpoint-slice.ts';
import type { SpecLab } from './lab.ts';
import { PEER_PORT } from './lab-peers.ts';
import { busybox, until } from './real-cluster.ts';

const NAMESPACE = 'many';
const LABELS = { app: 'many' };
/** Requests under way at once. */
const AT_A_TIME = 50;
const WITHIN_MS = 60_000;

export class ManyServices {
  /** Of the pods that there should be, by name. */
  private readonly podIP = new Map<string, string>();
  /** Of the Services, by name. */
  readonly clusterIP = new Map<string, string>();
  private readonly lab: SpecLab;

  constructor(lab: SpecLab) {
    this.lab = lab;
  }

  async begin(): Promise<void> {
    await this.lab.client.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: NAMESPACE } });
  }

  /** One that answers with its name. */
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

  /** Resolves when each Service has a slice with all pods that there should be, and these nodes lead there alone. */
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

  /** Of how many Services a node leads packets to all pods that there should be, and to no other. */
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
