// Runs a host's gateway, which serves the Kubernetes API over HTTPS once the host is ready. Failures are logged and
// retried, and never stop the host.

import { existsSync, readFileSync } from 'node:fs';
import type { Gateway, Tls } from '../../gateway/index.ts';
import { type Client, clientOf } from '../../messaging/client/index.ts';
import type { World } from '../../messaging/ports.ts';
import { backOff } from '../../schemas/back-off.ts';
import { within } from '../host-process.ts';
import { isLoopback, writePrivate } from '../nats-server/index.ts';
import { type Place, type Plan, placeOf, readPlan } from '../place.ts';
import { type ApiCertificates, certificatesFor, secretOf } from './certificates.ts';
import { announce } from './endpoints.ts';
import { publishAuthentication } from './extension-authentication.ts';
import { acceptTunnels, publishAuthority, serviceAddresses } from './in-cluster.ts';
import { kubeconfigText } from './kubeconfig.ts';

const LOOPBACK = '127.0.0.1';
/** Kubernetes' standard port, the default when the API is exposed to other machines. */
const PORT = 6443;
const FIRST_RETRY_MS = 250;
const MOST_RETRY_MS = 30_000;
/** If the previous port is still in use after this many attempts, a new one is chosen. */
const PATIENT_ATTEMPTS = 5;
const RENEW_MS = 86_400_000;
/** The timeout after which kubectl gets an error if the cluster does not respond. */
const REQUEST_MS = 10_000;
/** Longer than the longest timeout of a webhook. */
const PENDING_WRITE_MS = 34_000;
const WITHDRAW_MS = 1_000;

export interface OpenGatewayOptions {
  readonly directory: string | undefined;
  readonly cluster: string;
  readonly world: World;
  /** The address to expose the API on. Default: the plan's, or else loopback. */
  readonly listen?: Plan['apiListen'];
  /** Aborted when the host exits for any reason, which also stops the gateway. */
  readonly signal: AbortSignal;
}

/** Returns undefined if this machine has no cluster keys. Never throws, because a host can run without a gateway. */
export function openGateway(options: OpenGatewayOptions): { stop(): Promise<void> } | undefined {
  const { directory, cluster, world, signal } = options;
  if (directory === undefined) return undefined;
  const fail = (error: unknown) => {
    world.trace.log('error', 'the Kubernetes API is not served', { message: String(error) });
  };
  try {
    const place = placeOf(directory);
    const plan = readPlan(place);
    const secret = secretOf(place, plan);
    if (secret === undefined) return undefined;
    const ending = new AbortController();
    signal.addEventListener('abort', () => ending.abort(), { once: true });
    const listen = options.listen ?? plan?.apiListen;
    const kept = keepOpen({ place, cluster, world, secret, listen, signal: ending.signal }).catch(fail);
    const stop = () => {
      ending.abort();
      return kept;
    };
    return { stop };
  } catch (error) {
    fail(error);
    return undefined;
  }
}

interface Kept {
  readonly place: Place;
  readonly cluster: string;
  readonly world: World;
  readonly secret: string;
  readonly listen: Plan['apiListen'];
  readonly signal: AbortSignal;
}

/** Serves until `signal` is aborted, and resolves once everything is closed. */
async function keepOpen(kept: Kept): Promise<void> {
  const { cluster, world, signal, place } = kept;
  const { clock, trace } = world;
  const client = clientOf({
    ...world,
    cluster,
    requestTimeoutMs: REQUEST_MS,
    pendingWriteMs: PENDING_WRITE_MS,
  });
  try {
    const opened = await persistently(kept, 'the Kubernetes API cannot be served yet', (attempt) =>
      open(kept, client, attempt),
    );
    if (!opened) return;
    const { gateway, address, certificates } = opened;
    const { url, port } = gateway;
    trace.log('info', 'the Kubernetes API is served', { url, kubeconfig: place.kubeconfig });
    const withdraw = isLoopback(address) ? undefined : announce({ client, clock, trace, address, port });
    const closeTunnels = acceptTunnels(world, cluster, { host: address, port });
    // In the background: a failing webhook can deny this write, and the API is needed to remove the webhook.
    void persistently(kept, 'extension-apiserver-authentication cannot be published yet', async () =>
      publishAuthentication(client, await certificates()),
    );
    while (!signal.aborted) {
      const made = await certificates();
      gateway.renew(tlsOf(made));
      writePrivate(place.kubeconfig, kubeconfigText(cluster, url, made));
      await clock.sleep(RENEW_MS, signal);
    }
    closeTunnels();
    // The cluster may be stopping too, so the wait for the Endpoints update is limited.
    await Promise.all([gateway.close(), within(clock, WITHDRAW_MS, Promise.resolve(withdraw?.()))]);
  } finally {
    await client.close();
  }
}

interface Opened {
  readonly gateway: Gateway;
  readonly address: string;
  readonly certificates: () => Promise<ApiCertificates>;
}

async function open(kept: Kept, client: Client, attempt: number): Promise<Opened> {
  const { place, cluster, world, secret, listen } = kept;
  const { clock, random, trace, tracer } = world;
  // Loaded lazily, so that a starting host serves its actors first.
  const { startGateway } = await import('../../gateway/index.ts');
  const address = listen?.address ?? LOOPBACK;
  const addresses = [address, ...(await serviceAddresses(client))];
  const certificates = () => certificatesFor(secret, cluster, addresses, clock.now());
  const ours = attempt < PATIENT_ATTEMPTS ? portIn(place) : 0;
  const port = listen ? (listen.port ?? PORT) : ours;
  const first = await certificates();
  await publishAuthority(world, cluster, { certificate: first.authority, isTemporary: false });
  const tls = tlsOf(first);
  const gateway = await startGateway({ client, address, port, tls, clock, random, trace, tracer });
  if (!listen) writePrivate(place.apiPort, `${gateway.port}\n`);
  return { gateway, address, certificates };
}

/** Retries `work` with backoff until it succeeds. Resolves to undefined if `signal` is aborted first. */
async function persistently<T>(
  { world: { clock, trace }, signal }: Kept,
  failure: string,
  work: (attempt: number) => Promise<T>,
): Promise<T | undefined> {
  for (let attempt = 0; !signal.aborted; attempt += 1) {
    try {
      return await work(attempt);
    } catch (error) {
      const againInMs = backOff(attempt, FIRST_RETRY_MS, MOST_RETRY_MS);
      const { message } = error as Error;
      trace.log('warn', failure, { message, againInMs });
      await clock.sleep(againInMs, signal);
    }
  }
  return undefined;
}

function tlsOf({ server, authority, proxyClient }: ApiCertificates): Tls {
  return { ...server, proxyClient, clientAuthority: authority };
}

/** Returns the port of the previous run, or 0 if there was none. */
function portIn({ apiPort }: Place): number {
  const port = existsSync(apiPort) ? Number(readFileSync(apiPort, 'utf8')) : 0;
  return Number.isInteger(port) && port > 0 && port <= 65_535 ? port : 0;
}
