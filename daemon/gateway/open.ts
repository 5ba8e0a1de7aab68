// The HTTPS API of a host: opened beside it when it is ready, and kept open. What goes wrong here is told in the log
// and tried again, and never the host's end.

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
/** Kubernetes' own, where others are to find it. */
const PORT = 6443;
const FIRST_RETRY_MS = 250;
const MOST_RETRY_MS = 30_000;
/** A port of ours that is still taken after so many attempts is somebody else's now. */
const PATIENT_ATTEMPTS = 5;
const RENEW_MS = 86_400_000;
/** A request of kubectl is told so soon that the cluster does not answer. */
const REQUEST_MS = 10_000;
/** Longer than the longest timeout of a webhook. */
const PENDING_WRITE_MS = 34_000;
const WITHDRAW_MS = 1_000;

export interface OpenGatewayOptions {
  readonly directory: string | undefined;
  readonly cluster: string;
  readonly world: World;
  /** Where others reach it; absent: as the plan says, or this machine alone. */
  readonly listen?: Plan['apiListen'];
  /** Aborted when the host has ended, however it did: then this ends, too. */
  readonly signal: AbortSignal;
}

/** Undefined where the keys of the cluster are not. Never throws: a host does without it. */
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

/** Resolves when `signal` is aborted and everything is closed. */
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
    // The cluster may be ending, too.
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
  // Loaded here, since a host is to serve its actors before anything else.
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

/** Tries until it can be done; resolves to undefined when `signal` is aborted before. */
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

/** The port of the time before; 0 when there was none. */
function portIn({ apiPort }: Place): number {
  const port = existsSync(apiPort) ? Number(readFileSync(apiPort, 'utf8')) : 0;
  return Number.isInteger(port) && port > 0 && port <= 65_535 ? port : 0;
}
