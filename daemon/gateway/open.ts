// Runs a host's gateway, which serves the Kubernetes API over HTTPS once the host is ready. Failures are logged and
// retried, and never stop the host.

import { existsSync, readFileSync } from 'node:fs';
import { auditLogOf } from '../../actors/access/audit/log.ts';
import type { View } from '../../actors/runtime/index.ts';
import { type Client, clientOf } from '../../client/index.ts';
import { bindAddress } from '../../drivers/network/in-docker.ts';
import type { Gateway } from '../../gateway/index.ts';
import { GATEWAY_SENDER } from '../../messaging/access.ts';
import type { World } from '../../messaging/ports.ts';
import { exponential, type RetryPolicy, retryUntilAborted } from '../../messaging/retry.ts';
import { sleepOnEitherClock } from '../../messaging/wall-clock.ts';
import { isLoopback, writePrivate } from '../nats-server/index.ts';
import { type ClusterPlan, readPlan, type StateDirectory, statePaths } from '../state/state-directory.ts';
import { waitAtMost } from '../waits.ts';
import { API_NAMES, type HostNames } from './alternative-names.ts';
import { apiAuthoritySecret, RENEW_MS } from './certificates.ts';
import { maintainRelayedEndpoints, publishGatewayEndpoint } from './endpoints.ts';
import { publishAuthentication } from './extension-authentication.ts';
import { acceptTunnels, serviceAddresses } from './in-cluster.ts';
import { CertificateRenewer } from './renewer.ts';
import { runSigner } from './signer.ts';

const LOOPBACK = '127.0.0.1';
/** Kubernetes' standard port, the default when the API is exposed to other computers. */
const PORT = 6443;
const RETRY_DELAY = exponential(250, 30_000);
/** If the previous port is still in use after this many attempts, a new one is chosen. */
const SAME_PORT_ATTEMPTS = 5;
/** The timeout after which kubectl gets an error if the cluster does not respond. */
const REQUEST_MS = 10_000;
/** Longer than the longest timeout of a webhook. */
const PENDING_WRITE_MS = 34_000;
const WITHDRAW_MS = 1_000;

export interface OpenGatewayOptions {
  readonly directory: string | undefined;
  /** The directory belongs to another host, whose address its kubeconfig keeps. */
  readonly isGuest?: boolean;
  readonly cluster: string;
  readonly world: World;
  /** The host's view, which reports revocations, late nodes and the names of other hosts. */
  readonly view?: View;
  /** The address to expose the API on. Default: the plan's, or else loopback. */
  readonly listen?: ClusterPlan['apiListen'];
  /** The names that this host adds to the certificates. */
  readonly names?: HostNames;
  /** Aborted when the host exits for any reason, which also stops the gateway. */
  readonly signal: AbortSignal;
}

export interface OpenGateway {
  stop(): Promise<void>;
  /** Resolves when the gateway and the kubeconfig use the current keys and revocations. */
  reload(): Promise<void>;
}

/** Returns undefined if this computer has no cluster keys. Never throws, because a host can run without a gateway. */
export function openGateway(options: OpenGatewayOptions): OpenGateway | undefined {
  const { directory, cluster, world, signal } = options;
  if (directory === undefined) return undefined;
  const fail = (error: unknown) => {
    world.trace.log('error', 'the Kubernetes API is not served', { message: String(error) });
  };
  try {
    const paths = statePaths(directory);
    const plan = readPlan(paths);
    if (apiAuthoritySecret(paths, plan) === undefined) {
      const flag = options.listen ? '--api-listen' : options.names && '--tls-san';
      if (flag) fail(`${flag} needs the cluster's keys, which only a signing host has`);
      return undefined;
    }
    const { isGuest, names } = options;
    const renewer = new CertificateRenewer({ paths, plan, cluster, world, isGuest, names });
    const stopping = new AbortController();
    signal.addEventListener('abort', () => stopping.abort(), { once: true });
    const listen = options.listen ?? plan?.apiListen;
    const served = {
      paths,
      cluster,
      world,
      renewer,
      listen,
      view: options.view,
      apiOnly: plan?.apiOnly,
      signal: stopping.signal,
    };
    const task = serveUntilAborted(served).catch(fail);
    const unwatch = options.view?.onChange(() => void renewUntilDone(served), ['revocations', API_NAMES]);
    void task.then(unwatch);
    const stop = () => {
      stopping.abort();
      return task;
    };
    return { stop, reload: () => renewer.renew() };
  } catch (error) {
    fail(error);
    return undefined;
  }
}

interface GatewayTask {
  readonly paths: StateDirectory;
  readonly cluster: string;
  readonly world: World;
  readonly renewer: CertificateRenewer;
  readonly listen: ClusterPlan['apiListen'];
  readonly view?: View;
  readonly apiOnly?: boolean;
  readonly signal: AbortSignal;
}

/** Serves until `signal` is aborted, and resolves once everything is closed. */
async function serveUntilAborted(task: GatewayTask): Promise<void> {
  const { cluster, world, signal, paths, renewer } = task;
  const { clock, trace } = world;
  const client = clientOf({
    ...world,
    cluster,
    sender: GATEWAY_SENDER,
    requestTimeoutMs: REQUEST_MS,
    pendingWriteMs: PENDING_WRITE_MS,
  });
  try {
    const opened = await retryUntilAborted(
      logged(task, 'the Kubernetes API cannot be served yet'),
      task.signal,
      (attempt) => open(task, client, attempt),
    );
    if (!opened) return;
    const { gateway, address, serviceIP } = opened;
    const { url, port } = gateway;
    trace.log('info', 'the Kubernetes API is served', { url, kubeconfig: paths.kubeconfig });
    const withdraw = isLoopback(address)
      ? undefined
      : publishGatewayEndpoint({ client, clock, trace, address, port, serviceIP, view: task.view });
    if (!withdraw && task.view && !task.apiOnly)
      void maintainRelayedEndpoints({ client, clock, trace, serviceIP, view: task.view }, signal);
    const closeTunnels = acceptTunnels(world, cluster, { host: address, port });
    // In the background: a failing webhook can deny this write, and the API is needed to remove the webhook.
    const publish = () =>
      void retryUntilAborted(
        logged(task, 'extension-apiserver-authentication cannot be published yet'),
        task.signal,
        () => publishAuthentication(client, renewer.certificates),
      );
    renewer.attach(gateway, publish);
    const authority = () => renewer.certificates.signer;
    void runSigner({ client, trace, authority, now: () => renewer.issueTime(), signal });
    while (!signal.aborted) {
      await renewUntilDone(task);
      await sleepOnEitherClock(clock, RENEW_MS, signal);
    }
    closeTunnels();
    // The cluster may be stopping too, so the wait for the Endpoints update is limited.
    await Promise.all([gateway.close(), waitAtMost(clock, WITHDRAW_MS, Promise.resolve(withdraw?.()))]);
  } finally {
    await client.close();
  }
}

interface RunningGateway {
  readonly gateway: Gateway;
  readonly address: string;
  readonly serviceIP: string | undefined;
}

async function open(task: GatewayTask, client: Client, attempt: number): Promise<RunningGateway> {
  const { paths, world, renewer, listen } = task;
  const { clock, random, trace, tracer, worker } = world;
  // Loaded lazily, so that a starting host serves its actors first.
  const { startGateway } = await import('../../gateway/index.ts');
  const address = listen?.address ?? LOOPBACK;
  const serviceIPs = await serviceAddresses(client);
  const previousPort = attempt < SAME_PORT_ATTEMPTS ? savedPort(paths) : 0;
  const port = listen ? (listen.port ?? PORT) : previousPort;
  const tls = await renewer.issue([address, ...serviceIPs]);
  const gateway = await startGateway({
    client,
    address,
    bindAddress: listen && bindAddress(),
    port,
    tls,
    clock,
    random,
    trace,
    tracer,
    audit: auditLogOf(world),
    worker,
    omitsItemTypes: task.apiOnly,
  });
  if (!listen) writePrivate(paths.apiPort, `${gateway.port}\n`);
  return { gateway, address, serviceIP: serviceIPs[0] };
}

function renewUntilDone(task: GatewayTask): Promise<void> {
  return retryUntilAborted(logged(task, 'the certificates cannot be renewed yet'), task.signal, () =>
    task.renewer.renew(),
  );
}

/** Retries every error, and logs it as `failure`. */
function logged({ world: { clock, trace } }: GatewayTask, failure: string): RetryPolicy {
  return {
    clock,
    delayMs: RETRY_DELAY,
    onRetry: (error, { delayMs }) =>
      trace.log('warn', failure, { message: (error as Error).message, againInMs: delayMs }),
  };
}

/** Returns the port of the previous run, or 0 if there was none. */
function savedPort({ apiPort }: StateDirectory): number {
  const port = existsSync(apiPort) ? Number(readFileSync(apiPort, 'utf8')) : 0;
  return Number.isInteger(port) && port > 0 && port <= 65_535 ? port : 0;
}
