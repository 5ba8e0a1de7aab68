// The `proxy` subresource of pods and Services: `…/services/[https:]name[:port]/proxy/<path>`.
import type { Client } from '../../client/index.ts';
import { PodStreams } from '../../client/pod-streams.ts';
import { RemoteConnection } from '../../client/remote.ts';
import { kindNamed, parseObjectId } from '../../client/target.ts';
import { DIAL_ADDRESS } from '../../messaging/stream/index.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { type Backend, backendsOf, noEndpoints } from '../../schemas/service/backends.ts';
import type { WatchWorld } from '../objects/watch.ts';
import { type Upstream, unreachable } from './forward.ts';

export type ProxyWorld = Pick<WatchWorld, 'client' | 'random'>;

export const PROXY_PATH = /^(\/api\/v1\/namespaces\/([a-z0-9-]+)\/(pods|services)\/([^/]+)\/proxy)(\/.*)?$/;
const TARGET = /^(?:(https?):(?=.*:))?([a-z0-9.-]+)(?::([a-z0-9-]*))?$/;

/** `path` matches {@link PROXY_PATH}. */
export async function proxyUpstream(world: ProxyWorld, path: string, signal: AbortSignal): Promise<Upstream> {
  const [, prefix, namespace, plural, targetText, rest = '/'] = PROXY_PATH.exec(path)!;
  const [, scheme, name, port = ''] = TARGET.exec(targetText!.replace(/%3a/gi, ':')) ?? [];
  if (!name)
    throw new TroupeError(
      'BAD_REQUEST',
      `invalid proxy target "${targetText}": use name, name:port or https:name:port`,
    );
  const wanted = /^\d+$/.test(port) ? Number(port) : port;
  const key = `${namespace}/${name}`;
  const backend = await (plural === 'pods'
    ? podBackend(world.client, key, wanted)
    : serviceBackend(world, key, wanted));
  // Only pods: a user who can write Endpoints must not reach other addresses through the gateway.
  if (!backend.pod) throw noEndpoints(name);
  const to = await connectToPod(world, `${namespace}/${backend.pod}`, backend.port, signal);
  // As in Kubernetes, a pod's certificate is not verified, because there is no CA for it.
  const tls = scheme === 'https' ? { name, skipTlsVerify: true } : undefined;
  return { target: { to, tls }, path: rest, prefix, headers: { 'x-forwarded-uri': path } };
}

/** The node can report a closed port before the stream has opened, or after. Both give the same error. */
export async function connectToPod(
  { client }: ProxyWorld,
  key: string,
  port: number,
  signal: AbortSignal,
): Promise<RemoteConnection> {
  const id = parseObjectId(kindNamed('pods'), key);
  const stream = await new PodStreams(client.raw.requester)
    .open('portforward', id, { port }, signal, DIAL_ADDRESS)
    .catch((error) => Promise.reject(hasCode(error, 'INTERNAL') ? unreachable(error.message) : error));
  return new RemoteConnection(stream);
}

export async function serviceBackend(
  { client, random }: ProxyWorld,
  key: string,
  port: number | string,
): Promise<Backend> {
  const [service, endpoints] = await Promise.all([
    client.get('services', key),
    client
      .get('endpoints', key)
      .catch((error) => (hasCode(error, 'NOT_FOUND') ? undefined : Promise.reject(error))),
  ]);
  const backends = backendsOf(service, endpoints, port);
  return backends[Math.floor(random.next() * backends.length)]!;
}

/** If no port is given, uses the pod's first port, or 80. */
async function podBackend(
  client: Client,
  key: string,
  wanted: number | string,
): Promise<Omit<Backend, 'host'>> {
  const { metadata, spec } = (await client.get('pods', key)) as Pod;
  if (typeof wanted === 'number') return { pod: metadata.name, port: wanted };
  const found = spec!.containers
    .flatMap(({ ports = [] }) => ports)
    .find(({ name }) => !wanted || name === wanted);
  if (wanted && !found)
    throw new TroupeError('BAD_REQUEST', `pod "${metadata.name}" has no port named "${wanted}"`);
  return { pod: metadata.name, port: found?.containerPort ?? 80 };
}
