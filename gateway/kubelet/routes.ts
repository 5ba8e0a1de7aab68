// The `proxy` subresource of a node: kubelet's read endpoints. The gateway asks the agent over NATS, so a node opens no
// port for them.
import type { Client } from '../../client/index.ts';
import { render } from '../../messaging/telemetry/exposition.ts';
import { METRICS_TYPE } from '../../messaging/telemetry/metrics.ts';
import { readFromNode, scrape } from '../../messaging/telemetry/scrape.ts';
import { isAdministrator } from '../../schemas/access/user.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Node } from '../../schemas/node.ts';
import { decodeOrThrow } from '../../schemas/or-throw.ts';
import { NodeCounters } from '../../schemas/usage.ts';
import { checkAccess } from '../permission.ts';
import type { GatewayRequest } from '../request.ts';
import type { GatewayResponse } from '../responses.ts';
import { serveLogFiles } from './log-files.ts';
import { cadvisorFamilies, resourceFamilies, summaryOf } from './statistics.ts';

/** `client` is the gateway's own. */
type Endpoint = (
  client: Client,
  node: Node,
  request: GatewayRequest,
  below: string[],
) => Promise<GatewayResponse>;

/** Clients may name kubelet's scheme and port: `https:n1:10250`. */
const TARGET = /^(?:https?:(?=.*:))?([^:]+)(?::(?:10250|0)?)?$/;

const metrics = (text: string) => ({ text, type: METRICS_TYPE });
const agentMetrics = ({ raw }: Client, { metadata }: Node) => scrape(raw.requester, 'node', metadata.name);

const ENDPOINTS: Readonly<Record<string, Endpoint>> = {
  healthz: (client, node) => agentMetrics(client, node).then(() => ({ text: 'ok' })),
  logs: async (client, { metadata }, request, below) => {
    await checkPodAccess(client, request, { verb: 'get', subresource: 'log' });
    return serveLogFiles(client, metadata.name, below, request.signal);
  },
  metrics: (client, node) => agentMetrics(client, node).then(metrics),
  'metrics/cadvisor': async (client, node) =>
    metrics(render(cadvisorFamilies(node, await countersOf(client, node)))),
  'metrics/resource': async (client, node) =>
    metrics(render(resourceFamilies(await countersOf(client, node)))),
  pods: listPods,
  runningpods: listRunningPods,
  'stats/summary': async (client, node) => ({ value: summaryOf(node, await countersOf(client, node)) }),
};

/** Errors: `NOT_FOUND`; `UNAVAILABLE` or `TIMEOUT` if the agent does not reply. */
export async function handleNodeProxy(
  client: Client,
  request: GatewayRequest,
  target: string,
  path: string,
): Promise<GatewayResponse> {
  const [, name] = TARGET.exec(target) ?? [];
  const [first, ...below] = path.replace(/\/$/, '').split('/');
  const endpoint = first === 'logs' ? first : [first, ...below].join('/');
  if (name === undefined)
    throw new TroupeError('NOT_FOUND', "the proxy subresource of a node serves only kubelet's port");
  if (!Object.hasOwn(ENDPOINTS, endpoint))
    throw new TroupeError(
      'NOT_FOUND',
      `the proxy subresource of a node serves only /${Object.keys(ENDPOINTS).join(', /')}`,
    );
  return ENDPOINTS[endpoint]!(client, await request.client.get('nodes', name), request, below);
}

async function countersOf({ raw }: Client, { metadata }: Node): Promise<NodeCounters> {
  return decodeOrThrow(
    NodeCounters,
    await readFromNode(raw.requester, metadata.name, 'counters'),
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
  const items = (await countersOf(client, node)).pods.map(({ name, namespace, uid, containers }) => ({
    metadata: { name, namespace, uid },
    spec: { containers: containers.map((one) => ({ name: one.name, image: one.image })) },
  }));
  return { value: { kind: 'PodList', apiVersion: 'v1', metadata: {}, items } };
}
