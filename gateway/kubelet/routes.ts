// The `proxy` subresource of a node: kubelet's read endpoints. The gateway asks the agent over NATS, so they also
// work for a node without a metrics port.
import { STATISTICS } from '../../actors/node/agent/metrics/statistics.ts';
import type { Client } from '../../client/index.ts';
import { METRICS_TYPE } from '../../messaging/telemetry/metrics.ts';
import { readFromNode, scrape } from '../../messaging/telemetry/scrape.ts';
import { isAdministrator } from '../../schemas/access/user.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { KUBELET_PORT, type Node } from '../../schemas/node.ts';
import { decodeOrThrow } from '../../schemas/or-throw.ts';
import { type CountersRequest, NodeCounters } from '../../schemas/usage.ts';
import { checkAccess } from '../permission.ts';
import type { GatewayRequest } from '../request.ts';
import type { GatewayResponse } from '../responses.ts';
import { serveLogFiles } from './log-files.ts';

/** `client` is the gateway's own. */
type Endpoint = (
  client: Client,
  node: Node,
  request: GatewayRequest,
  below: string[],
) => Promise<GatewayResponse>;

/** Clients may name kubelet's scheme and port: `https:n1:10250`. */
const TARGET = /^(?:https?:(?=.*:))?([^:]+)(?::(\d*))?$/;

const metrics = (text: string) => ({ text, type: METRICS_TYPE });
const agentMetrics = ({ raw }: Client, { metadata }: Node) => scrape(raw.requester, 'node', metadata.name);

const statistics = Object.entries(STATISTICS).map(([path, read]): [string, Endpoint] => [
  path,
  async (client, node) => {
    const { type, parts } = await read({ node, counters: (request) => countersOf(client, node, request) });
    return { type, text: [...parts].join('') };
  },
]);

const ENDPOINTS: Readonly<Record<string, Endpoint>> = {
  healthz: (client, node) => agentMetrics(client, node).then(() => ({ text: 'ok' })),
  logs: async (client, { metadata }, request, below) => {
    await checkPodAccess(client, request, { verb: 'get', subresource: 'log' });
    return serveLogFiles(client, metadata.name, below, request.signal);
  },
  metrics: (client, node) => agentMetrics(client, node).then(metrics),
  ...Object.fromEntries(statistics),
  pods: listPods,
  runningpods: listRunningPods,
};

/** Errors: `NOT_FOUND`; `UNAVAILABLE` or `TIMEOUT` if the agent does not reply. */
export async function handleNodeProxy(
  client: Client,
  request: GatewayRequest,
  target: string,
  path: string,
): Promise<GatewayResponse> {
  const [, name, port] = TARGET.exec(target) ?? [];
  const [first, ...below] = path.replace(/\/$/, '').split('/');
  const endpoint = first === 'logs' ? first : [first, ...below].join('/');
  const otherPort = () =>
    new TroupeError('NOT_FOUND', "the proxy subresource of a node serves only kubelet's port");
  if (name === undefined) throw otherPort();
  if (!Object.hasOwn(ENDPOINTS, endpoint))
    throw new TroupeError(
      'NOT_FOUND',
      `the proxy subresource of a node serves only /${Object.keys(ENDPOINTS).join(', /')}`,
    );
  const node: Node = await request.client.get('nodes', name);
  if (![0, KUBELET_PORT, node.status?.daemonEndpoints?.kubeletEndpoint?.Port].includes(Number(port ?? 0)))
    throw otherPort();
  return ENDPOINTS[endpoint]!(client, node, request, below);
}

async function countersOf(
  { raw }: Client,
  { metadata }: Node,
  request: CountersRequest,
): Promise<NodeCounters> {
  return decodeOrThrow(
    NodeCounters,
    await readFromNode(raw.requester, metadata.name, 'counters', request),
    "a node's counters",
  );
}

/** `system:monitoring` grants `nodes/proxy` for metrics, so the specs and logs of pods need their own permission. */
async function checkPodAccess(
  client: Client,
  { user }: GatewayRequest,
  access: { readonly verb: string; readonly subresource?: string },
): Promise<void> {
  if (!isAdministrator(user!))
    await checkAccess(client, { user, attributes: { group: '', resource: 'pods', ...access } });
}

async function listPods(
  client: Client,
  { metadata }: Node,
  request: GatewayRequest,
): Promise<GatewayResponse> {
  const { signal, limiter } = request;
  await checkPodAccess(client, request, { verb: 'list' });
  const options = { fieldSelector: `spec.nodeName=${metadata.name}` };
  const { list } = await request.client.raw.list(
    { plural: 'pods', namespace: '', name: '' },
    options,
    signal,
    limiter,
  );
  return { value: { kind: 'PodList', apiVersion: 'v1', metadata: {}, items: list.items } };
}

/** The pods that have a running container, as the agent reports them. It reveals no more than the metrics do. */
async function listRunningPods(client: Client, node: Node): Promise<GatewayResponse> {
  const items = (await countersOf(client, node, { totals: true })).pods.map(
    ({ name, namespace, uid, containers }) => ({
      metadata: { name, namespace, uid },
      spec: { containers: containers.map((one) => ({ name: one.name, image: one.image })) },
    }),
  );
  return { value: { kind: 'PodList', apiVersion: 'v1', metadata: {}, items } };
}
