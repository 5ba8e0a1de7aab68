// Maintains the Endpoints of the `kubernetes` Service, which list the gateways that pods and other computers can reach.
// Each gateway adds its own address and periodically restores it. It also removes unresponsive gateways, because a
// killed host cannot remove itself. The EndpointSlices are mirrored from the Endpoints.
//
// While no gateway is exposed, each node relays the Service for its own pods. The Endpoints then list the Service's own
// address, which is the only one at which the pods of every node reach the API.
//
// A probe is a TLS handshake, because the kernel accepts the connections of a frozen host. When a node becomes late,
// one failed probe is enough. A gateway that was removed by mistake adds itself again.
import { lookup } from 'node:dns/promises';
import { connect } from 'node:tls';
import { lateNodesOf } from '../../actors/node/late-nodes.ts';
import type { View } from '../../actors/runtime/index.ts';
import type { Client } from '../../client/index.ts';
import { keyOf } from '../../messaging/identity.ts';
import type { Clock, Trace } from '../../messaging/ports.ts';
import { exponential, retryUntilAborted, updateWithRetry } from '../../messaging/retry.ts';
import { hasCode } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { EndpointSubset, Endpoints } from '../../schemas/service/endpoints.ts';

const NAME = 'default/kubernetes';
const KEY = keyOf({ plural: 'endpoints', namespace: 'default', name: 'kubernetes' });
const RECONCILE_MS = 15_000;
const PROBE_TIMEOUT_MS = 2_000;
const FIRST_RETRY_MS = 1_000;
/** Consecutive failed probes after which a gateway is removed. */
const MAX_FAILED_PROBES = 3;
/** Gateways that start at the same time conflict on their updates. */
const MAX_ATTEMPTS = 20;
const SERVICE_PORT = 443;

export interface GatewayEndpointOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly address: string;
  readonly port: number;
  /** The cluster IP of the `kubernetes` Service. */
  readonly serviceIP?: string;
  /** The host's view, which reports late nodes. */
  readonly view?: View;
  /** The reconcile interval. Default: 15,000. */
  readonly checkIntervalMs?: number;
  /** Probes another gateway. Default: a TLS handshake. */
  readonly isReachable?: (gateway: Address) => Promise<boolean>;
}

interface RelayOptions extends Pick<GatewayEndpointOptions, 'client' | 'trace' | 'serviceIP'> {
  readonly view: Pick<View, 'get'>;
}

export interface Address {
  readonly ip: string;
  readonly port: number;
}

/**
 * Keeps the gateway's address published. Returns a function that stops this and resolves once the address is removed.
 */
export function publishGatewayEndpoint(options: GatewayEndpointOptions): () => Promise<void> {
  const stopping = new AbortController();
  const running = reconcileUntilAborted(options, stopping.signal).catch((error: unknown) => {
    options.trace.log('warn', 'failed to publish the address of the Kubernetes API', {
      message: String(error),
    });
  });
  return () => {
    stopping.abort();
    return running;
  };
}

async function reconcileUntilAborted(options: GatewayEndpointOptions, signal: AbortSignal): Promise<void> {
  const { client, clock, trace, address, port, checkIntervalMs = RECONCILE_MS } = options;
  const { isReachable = (other) => acceptsConnection(clock, other) } = options;
  // A name may have an IPv6 address too, and Services route only IPv4.
  const { address: ip } = await lookup(address, { verbatim: false });
  const localAddress = { ip, port };
  /** Consecutive failed probes, by address. */
  const failedProbes = new Map<string, number>();
  const stopListening = options.view && probeWhenLate(options, options.view, localAddress, signal);
  while (!signal.aborted) {
    try {
      for (const other of await register(options, localAddress)) {
        const key = `${other.ip} ${other.port}`;
        failedProbes.set(key, (await isReachable(other)) ? 0 : (failedProbes.get(key) ?? 0) + 1);
        if (failedProbes.get(key)! >= MAX_FAILED_PROBES)
          await updateEndpoints(client, (now) => without(now, other));
      }
    } catch (error) {
      const fields = { message: String(error) };
      trace.log('warn', 'the Endpoints of the Kubernetes API are not up to date', fields);
    }
    await clock.sleep(checkIntervalMs, signal);
  }
  stopListening?.();
  await updateEndpoints(client, (now) => without(now, localAddress));
}

/**
 * Maintains the Endpoints for a gateway on loopback. It removes unresponsive gateways: no exposed one may be left to do
 * so, as after a restore on new computers, and nodes relay the API only while none is listed. A firewall may hide a
 * live gateway from this host, so one that adds itself again stays until it has answered a probe.
 */
export async function maintainRelayedEndpoints(
  options: Omit<GatewayEndpointOptions, 'address' | 'port' | 'view'> & RelayOptions,
  signal: AbortSignal,
): Promise<void> {
  const { client, clock, trace, view, checkIntervalMs = RECONCILE_MS } = options;
  const { isReachable = (other) => acceptsConnection(clock, other) } = options;
  const failedProbes = new Map<string, number>();
  const probe = async (other: Address) => {
    const gateway = `${other.ip}:${other.port}`;
    if (await isReachable(other)) return void failedProbes.delete(gateway);
    const failures = (failedProbes.get(gateway) ?? 0) + 1;
    if (failures === MAX_FAILED_PROBES && !signal.aborted) {
      await updateEndpoints(client, (now) => without(now, other));
      trace.log('warn', 'removed an unresponsive gateway from the kubernetes Service', { gateway });
    }
    failedProbes.set(gateway, failures);
  };
  while (!signal.aborted) {
    const gateways = addressesInView(view).filter(({ ip }) => ip !== options.serviceIP);
    await Promise.all(gateways.map(probe)).catch((error: unknown) =>
      trace.log('warn', 'the Endpoints of the Kubernetes API are not up to date', { message: String(error) }),
    );
    if (!signal.aborted) await listServiceAddress(options);
    await clock.sleep(checkIntervalMs, signal);
  }
}

/** Lists the Service's own address if no gateway is listed, and removes it otherwise. Logs a failure. */
export async function listServiceAddress({ client, trace, view, serviceIP }: RelayOptions): Promise<void> {
  if (serviceIP === undefined) return;
  const wanted = (listed: Address[]) => {
    const gateways = listed.filter(({ ip }) => ip !== serviceIP);
    return gateways.length > 0 ? gateways : [{ ip: serviceIP, port: SERVICE_PORT }];
  };
  const listed = addressesInView(view);
  if (sameJson(wanted(listed), listed)) return;
  await updateEndpoints(client, wanted).catch((error: unknown) =>
    trace.log('warn', 'the Endpoints of the Kubernetes API are not up to date', { message: String(error) }),
  );
}

function addressesInView(view: Pick<View, 'get'>): Address[] {
  return gatewayAddressesIn(view.get(KEY)?.record.object as Endpoints | undefined);
}

/**
 * Reads the view, so that the first probes do not wait for an election. If a removal fails, the probe and the removal
 * are repeated. Returns a function that stops it.
 */
function probeWhenLate(
  { client, clock, trace }: GatewayEndpointOptions,
  view: View,
  own: Address,
  signal: AbortSignal,
): () => void {
  const lateNodes = lateNodesOf(view);
  const probing = new Set<string>();
  const delayMs = exponential(FIRST_RETRY_MS, RECONCILE_MS);
  const onRetry = (error: unknown) =>
    trace.log('warn', 'the Endpoints of the Kubernetes API are not up to date', { message: String(error) });
  const probe = async (other: Address) => {
    const gateway = `${other.ip}:${other.port}`;
    if (probing.has(gateway)) return;
    probing.add(gateway);
    await retryUntilAborted({ clock, delayMs, onRetry }, signal, async (attempt) => {
      // The gateway may come back while the store is away, so a later probe waits for the store.
      if (attempt > 0) await client.get('endpoints', NAME);
      if (await acceptsConnection(clock, other)) return;
      await updateEndpoints(client, (now) => without(now, other));
      trace.log('warn', 'removed an unresponsive gateway from the kubernetes Service', { gateway });
    });
    probing.delete(gateway);
  };
  return lateNodes.onChange((node, change) => {
    if (change !== 'late' || !lateNodes.isLate(node)) return;
    for (const other of without(addressesInView(view), own)) void probe(other);
  });
}

/** Adds this gateway's address, and resolves to the addresses of the others. */
async function register(
  { client, serviceIP }: GatewayEndpointOptions,
  localAddress: Address,
): Promise<Address[]> {
  const gateways = await updateEndpoints(client, (listed) => {
    const now = listed.filter(({ ip }) => ip !== serviceIP);
    const isReachable = now.some(({ ip, port }) => ip === localAddress.ip && port === localAddress.port);
    return isReachable ? now : [...now, localAddress];
  });
  return without(gateways, localAddress);
}

/** Updates the Endpoints if the addresses change, and retries on conflict. */
async function updateEndpoints(client: Client, to: (gateways: Address[]) => Address[]): Promise<Address[]> {
  const conflicts = ['CONFLICT', 'ALREADY_EXISTS', 'NOT_FOUND'] as const;
  return updateWithRetry({ maxAttempts: MAX_ATTEMPTS, conflicts }, async () => {
    const current = await client.get('endpoints', NAME).catch((error: unknown) => {
      if (hasCode(error, 'NOT_FOUND')) return undefined;
      throw error;
    });
    const before = gatewayAddressesIn(current as Endpoints | undefined);
    const after = to(before);
    if (current && sameJson(after, before)) return after;
    const resourceVersion = current?.metadata.resourceVersion;
    const object = gatewayEndpoints(after, resourceVersion);
    await (current ? client.replace(object) : client.create(object));
    return after;
  });
}

function without(gateways: readonly Address[], { ip, port }: Address): Address[] {
  return gateways.filter((gateway) => gateway.ip !== ip || gateway.port !== port);
}

/** Lists the addresses in an Endpoints object. Exported for its spec. */
export function gatewayAddressesIn(endpoints: Pick<Endpoints, 'subsets'> | undefined): Address[] {
  return (endpoints?.subsets ?? []).flatMap(({ addresses = [], ports = [] }) =>
    ports.flatMap(({ port }) => addresses.map(({ ip }) => ({ ip, port }))),
  );
}

/** Builds the Endpoints object, with one subset per port. Exported for its spec. */
export function gatewayEndpoints(gateways: readonly Address[], resourceVersion?: string): KubeObject {
  const ports = [...new Set(gateways.map(({ port }) => port))].sort((left, right) => left - right);
  const subsets: EndpointSubset[] = ports.map((port) => ({
    addresses: gateways.filter((gateway) => gateway.port === port).map(({ ip }) => ({ ip })),
    ports: [{ name: 'https', port, protocol: 'TCP' }],
  }));
  const metadata = { name: 'kubernetes', namespace: 'default', ...(resourceVersion && { resourceVersion }) };
  return { apiVersion: 'v1', kind: 'Endpoints', metadata, subsets };
}

/** Resolves to true if the address completes a TLS handshake. It sends no data, so it checks no certificate. */
function acceptsConnection(clock: Clock, { ip, port }: Address): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: ip, port, rejectUnauthorized: false });
    const end = (isReachable: boolean) => {
      timer.cancel();
      socket.destroy();
      resolve(isReachable);
    };
    const timer = clock.after(PROBE_TIMEOUT_MS, () => end(false));
    socket.once('secureConnect', () => end(true));
    socket.once('error', () => end(false));
  });
}
