// Calls a webhook or an extension API server from a host. A pod is reached through its node's agent over NATS, so a
// host needs no route to the pod network. The agent dials the pod's address.

import { RemoteConnection } from '../../../client/remote.ts';
import { encode } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { DIAL_ADDRESS, openStream, STREAM_CHANNELS } from '../../../messaging/stream/index.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import type { ConnectionPool, HttpTarget, HttpText } from '../../../messaging/system/http.ts';
import { type ClientConfig, HTTPS_PORT } from '../../../schemas/extension/client-config.ts';
import type { Node } from '../../../schemas/node.ts';
import { type Backend, backendsOf, noBackend, noEndpoints } from '../../../schemas/service/backends.ts';
import { type AdmissionHost, summarize } from '../../resources/index.ts';
import type { View, ViewEntry } from '../../runtime/index.ts';

export type ExtensionCaller = Pick<AdmissionHost, 'world' | 'view' | 'cluster'>;
type ServiceReference = NonNullable<ClientConfig['service']>;

interface CallOptions {
  readonly timeoutSeconds: number;
  /** Sent as JSON in a POST. Without a body, the request is a GET. */
  readonly body?: unknown;
  readonly skipTlsVerify?: boolean;
}

/** The open connections of each host. They are closed when its view stops. */
const pools = new WeakMap<View, ConnectionPool>();

export const isSimulatedNode = summarize(({ record }: ViewEntry<Node>) => {
  const { status } = record.object;
  return String(status?.nodeInfo?.containerRuntimeVersion).startsWith('simulated:');
});

/**
 * Returns the reason if the server cannot exist because it is simulated. Every node must be simulated: otherwise a
 * single node that reports itself as simulated could disable a policy.
 */
export function simulatedBackendReason(
  { service }: ClientConfig,
  { world, view }: ExtensionCaller,
): string | undefined {
  if (world.isSimulated) return 'a simulation calls no servers';
  if (!service || view.count('nodes') === 0) return undefined;
  for (const node of view.all('nodes')) if (!isSimulatedNode(node)) return undefined;
  const found = objectIn(view, 'services', service);
  if (found && !found.spec!.selector) return undefined;
  return `the pods of service ${service.namespace}/${service.name} are simulated and run no server`;
}

export async function callServer(
  config: ClientConfig,
  { timeoutSeconds, body, skipTlsVerify }: CallOptions,
  caller: ExtensionCaller,
): Promise<HttpText> {
  const http = await import('../../../messaging/system/http.ts');
  const { view } = caller;
  if (!pools.has(view)) pools.set(view, new http.ConnectionPool(view.stopped));
  const { service, caBundle } = config;
  const url = new URL(
    config.url ?? `https://${service!.name}.${service!.namespace}.svc:${service!.port}${service!.path ?? ''}`,
  );
  url.search = `timeout=${timeoutSeconds}s`;
  const tls = { name: url.hostname.replace(/^\[|\]$/g, ''), caBundle, skipTlsVerify };
  const timeout = new AbortController();
  const timer = caller.world.clock.after(timeoutSeconds * 1_000, () => timeout.abort());
  const { signal } = timeout;
  try {
    const route = service
      ? routeTo(service, caller)
      : { host: tls.name, port: Number(url.port || HTTPS_PORT) };
    const open = async () => ({ to: 'node' in route ? await connect(route, caller, signal) : route, tls });
    const headers = { host: url.host, accept: 'application/json', 'content-type': 'application/json' };
    const request = { method: body ? 'POST' : 'GET', path: url.pathname + url.search, headers, signal };
    const server = { key: JSON.stringify([route, tls]), open };
    return await pools.get(view)!.fetchText(server, request, JSON.stringify(body));
  } catch (error) {
    // Clients match Go's wording.
    throw signal.aborted ? new Error(`${body ? 'Post' : 'Get'} "${url}": context deadline exceeded`) : error;
  } finally {
    timer.cancel();
  }
}

/** What a webhook sends. Nothing in it is validated. */
interface Review<Response> {
  readonly apiVersion?: unknown;
  readonly kind?: unknown;
  readonly response?: Response & { readonly uid?: unknown };
}

/** Sends an AdmissionReview or a ConversionReview, and returns its `response`. The caller checks its fields. */
export async function sendReview<Response extends object>(
  config: ClientConfig,
  { request, ...type }: { apiVersion: string; kind: string; request: object },
  timeoutSeconds: number,
  caller: ExtensionCaller,
): Promise<Response> {
  const uid = caller.world.random.uuid();
  const { status, text } = await callServer(
    config,
    { timeoutSeconds, body: { ...type, request: { uid, ...request } } },
    caller,
  );
  if (status < 200 || status > 299) throw new Error(`the server responded with status ${status}`);
  const { response, apiVersion, kind } = (parseJsonQuietly(text, 'the response') ?? {}) as Review<Response>;
  if (!response) throw new Error('webhook response was absent');
  if (!type.apiVersion.endsWith('/v1')) return response;
  if (apiVersion !== type.apiVersion || kind !== type.kind)
    throw new Error(`expected webhook response of ${type.apiVersion}, Kind=${type.kind}`);
  if (response.uid !== uid) throw new Error(`expected response.uid="${uid}"`);
  return response;
}

/** Hides the parser's own error, because it quotes the text, which can contain a Secret. */
export function parseJsonQuietly(text: string, what: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw new Error(`${what} is not JSON`);
  }
}

interface PodPort {
  readonly node: string;
  readonly uid: string | undefined;
  readonly namespace: string;
  readonly name: string;
  readonly port: number;
}

/** Picks one of the Service's ready backends. */
function routeTo(
  service: ServiceReference,
  { world, view }: ExtensionCaller,
): PodPort | { host: string; port: number } {
  const backends = backendsIn(view, service);
  const { host, port, pod: name } = backends[Math.floor(world.random.next() * backends.length)]!;
  if (name === undefined) return { host, port };
  const { namespace } = service;
  const pod = objectIn(view, 'pods', { namespace, name });
  if (!pod?.spec?.nodeName) throw noEndpoints(service.name);
  return { node: pod.spec.nodeName, uid: pod.metadata.uid, namespace, name, port };
}

async function connect(
  { node, ...target }: PodPort,
  { world, cluster }: ExtensionCaller,
  signal: AbortSignal,
): Promise<HttpTarget['to']> {
  const { up: outgoing, down: incoming } = STREAM_CHANNELS.portforward;
  const subject = subjectsOf(cluster).node(node, 'portforward');
  const data = encode(target);
  const peer = `the node of pod "${target.name}"`;
  return new RemoteConnection(
    await openStream({ ...world, subject, data, headers: DIAL_ADDRESS, incoming, outgoing, peer, signal }),
  );
}

function backendsIn(view: View, reference: ServiceReference): Backend[] {
  const service = objectIn(view, 'services', reference);
  if (!service) throw noBackend('ServiceNotFound', `service "${reference.name}" not found`);
  return backendsOf(service, objectIn(view, 'endpoints', reference), reference.port ?? HTTPS_PORT);
}

function objectIn<Plural extends string>(view: View, plural: Plural, { namespace, name }: ServiceReference) {
  return view.get(keyOf({ plural, namespace, name }))?.record.object;
}
