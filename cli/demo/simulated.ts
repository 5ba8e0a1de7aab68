// The demo for computers that cannot run containers: a cluster in this process, with three simulated nodes.
import { once } from 'node:events';
import { decode, encode } from 'dns-packet';
import { LABEL } from '../../actors/node/agent/scope.ts';
import type { Mount } from '../../actors/node/ports/runtime.ts';
import { type Cluster, startCluster } from '../../library/cluster.ts';
import type { SimulatedComputer } from '../../library/simulated-node.ts';
import { ManualClock } from '../../messaging/memory/index.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { gatewayAddress } from '../../schemas/pod-gateway.ts';
import { nameOf, readyAddresses, WEB_ROOT } from './application.ts';
import { check, type DemoCluster, type DemoOptions } from './context.ts';
import { printKeptCluster, printNextSteps } from './next-steps.ts';
import { NODE_LOSS_MS, runDemoSteps } from './steps.ts';

const DNS_PORT = 53;
const REQUEST_TIMEOUT_MS = 1_000;

/** With `keep`, it runs until `signal` is aborted. */
export async function simulatedDemo(options: DemoOptions): Promise<void> {
  const { keep, clock, print, signal } = options;
  print('  real:       the actors, their messages, the agents of three nodes and their DNS servers');
  print('  simulated:  NATS and its KV store, containers, disks, and time: a message takes none');
  print("  left out:   nginx's page, and packet rules: the demo takes a request's target from the Endpoints");
  // The clock starts in the past, so that it is about right after the demo has skipped ahead.
  const virtual = new ManualClock(clock.now() - NODE_LOSS_MS);
  const settings = { cluster: 'demo', nodes: 3, defaultStorageClass: true, trace: silentTrace };
  await using cluster = await startCluster({ ...settings, clock: virtual, api: true });
  await runDemoSteps({ ...options, ...simulatedCluster(cluster) });
  if (!keep) return printNextSteps(options, 'simulation');
  printKeptCluster(options, (await cluster.dashboard()).url, cluster.kubeconfigPath);
  print('The cluster lives in this process, so use another terminal. Press Ctrl-C to remove it.');
  if (!signal.aborted) await once(signal, 'abort');
}

export function simulatedCluster(cluster: Cluster): DemoCluster {
  for (const { machine } of cluster.nodes) simulateWebServer(machine);
  let requests = 0;
  return {
    isSimulated: true,
    client: cluster,
    world: cluster.hosts[0]!.kernel.world,
    async request(from, url) {
      const { hostname, pathname: path } = new URL(url);
      const addresses = await readyAddresses(cluster, await resolveService(cluster, from, hostname));
      requests += 1;
      const host = addresses[requests % addresses.length];
      const { items } = await cluster.resource('pods').list({ fieldSelector: `status.podIP=${host}` });
      check(host && items[0], `${hostname} has no ready endpoint`);
      const { prober } = computerOf(cluster, items[0] as Pod).runtime;
      const target = { host, port: 80, timeoutMs: REQUEST_TIMEOUT_MS };
      const response = await prober.http({ ...target, path, scheme: 'HTTP', headers: [] });
      check('status' in response && response.status === 200, `${url} answers ${JSON.stringify(response)}`);
      return response.body;
    },
    async writeFile(pod, path, text) {
      const computer = computerOf(cluster, pod);
      computer.volumes.write(mountsOf(computer, pod), path, text);
    },
    async killHost() {
      const { name } = cluster.hosts[0]!.kernel;
      await (await cluster.faults.crashHost(name)).heal();
      return `host ${name} crashed without a handover, and was started again with empty memory`;
    },
    async loseNode(name, forMs) {
      const fault = await cluster.faults.killNode(name);
      await cluster.advance(forMs);
      return fault;
    },
  };
}

/** Stands in for busybox's httpd, as the manifest runs it. */
function simulateWebServer({ runtime, volumes }: SimulatedComputer): void {
  runtime.setImage('busybox', {
    run: ({ labels = {}, mounts = [] }) => ({
      serve({ path }) {
        const body = path === '/' ? labels[LABEL.podName] : volumes.read(mounts, `${WEB_ROOT}${path}`);
        return body === undefined ? { status: 404 } : { body };
      },
    }),
  });
}

/** Asks the DNS server of the pod's node, and resolves to the name of the Service that has the returned address. */
async function resolveService(cluster: Cluster, from: Pod, hostname: string): Promise<string> {
  const node = await cluster.resource('nodes').get(from.spec!.nodeName!);
  const response = await computerOf(cluster, from).names.exchange({
    server: { address: gatewayAddress(node.spec!.podCIDR!), port: DNS_PORT },
    bytes: encode({
      type: 'query',
      questions: [{ type: 'A', name: `${hostname}.default.svc.cluster.local` }],
    }),
    way: 'udp',
    timeoutMs: REQUEST_TIMEOUT_MS,
    isAnswer: () => true,
  });
  const [answer] = decode(Buffer.from(response)).answers ?? [];
  const { items } = await cluster.resource('services').list();
  const service = items.find(({ spec }) => answer?.type === 'A' && spec?.clusterIP === answer.data);
  check(service, `${hostname} does not resolve to the address of a Service`);
  return service.metadata!.name!;
}

function computerOf({ nodes }: Cluster, pod: Pod): SimulatedComputer {
  return nodes.find(({ agent }) => agent.node === pod.spec!.nodeName)!.machine;
}

function mountsOf({ runtime }: SimulatedComputer, pod: Pod): readonly Mount[] {
  const configs = runtime.runningContainers().map(({ definition }) => definition.config);
  return configs.find(({ labels }) => labels?.[LABEL.podName] === nameOf(pod))?.mounts ?? [];
}
