// Runs a host's gateway, which serves the Kubernetes API over HTTPS once the host is ready. Failures are logged and
// retried, and never stop the host.

import { existsSync, readFileSync } from 'node:fs';
import type { AuditLog } from '../../actors/access/audit/log.ts';
import { revokedKey } from '../../actors/cluster/joining/revocation.ts';
import type { View } from '../../actors/runtime/index.ts';
import { type Client, clientOf } from '../../client/index.ts';
import { bindAddress } from '../../drivers/network/in-docker.ts';
import type { Gateway } from '../../gateway/index.ts';
import { GATEWAY_SENDER } from '../../messaging/access.ts';
import { keyOf } from '../../messaging/identity.ts';
import type { World } from '../../messaging/ports.ts';
import { exponential, poll, type RetryPolicy, retryUntilAborted } from '../../messaging/retry.ts';
import { sleepOnEitherClock } from '../../messaging/wall-clock.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import { writePrivate } from '../nats-server/index.ts';
import { type ClusterPlan, readPlan, type StateDirectory, statePaths } from '../state/state-directory.ts';
import { waitAtMost } from '../waits.ts';
import { API_NAMES, type HostNames } from './alternative-names.ts';
import { apiAuthoritySecret, RENEW_MS } from './certificates.ts';
import { Exposure } from './exposure.ts';
import { publishAuthentication } from './extension-authentication.ts';
import { serviceAddresses } from './in-cluster.ts';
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
/** After a move, nodes need this long to route the `kubernetes` Service to the new address. */
const HAND_OVER_MS = 2_000;
const POLL_MS = 25;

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
  readonly audit?: AuditLog;
  /** Aborted when the host exits for any reason, which also stops the gateway. */
  readonly signal: AbortSignal;
}

export interface OpenGateway {
  stop(): Promise<void>;
  /** Resolves when the gateway and the kubeconfig use the current keys and revocations. */
  reload(): Promise<void>;
  /** Resolves when the API is served with these settings, and the kubeconfig says so. Errors: `SETUP`. */
  configure(settings: Pick<OpenGatewayOptions, 'listen' | 'names'>): Promise<void>;
}

export function missingKeysError({ listen, names }: Pick<OpenGatewayOptions, 'listen' | 'names'>) {
  const flag = listen ? '--api-listen' : names && '--tls-san';
  return flag && new TroupeError('SETUP', `${flag} needs the cluster's keys, which only a signing host has`);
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
      const error = missingKeysError(options);
      if (error) fail(error.message);
      return undefined;
    }
    const { isGuest, names } = options;
    const renewer = new CertificateRenewer({ paths, plan, cluster, world, isGuest, names });
    const stopping = new AbortController();
    signal.addEventListener('abort', () => stopping.abort(), { once: true });
    const listen = options.listen ?? plan?.apiListen;
    const served: GatewayTask = {
      paths,
      cluster,
      world,
      renewer,
      listen,
      view: options.view,
      audit: options.audit,
      apiOnly: plan?.apiOnly,
      signal: stopping.signal,
    };
    const task = serveUntilAborted(served).catch(fail);
    // The list of NATS users changes whenever a pod ends.
    const onChange = ({ key }: { key: string }) => key !== keyOf(revokedKey) && void renewUntilDone(served);
    const unwatch = options.view?.onChange(onChange, ['revocations', API_NAMES]);
    void task.then(unwatch);
    const stop = () => {
      stopping.abort();
      return task;
    };
    return { stop, reload: () => renewer.renew(), configure: (settings) => configure(served, settings) };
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
  listen: ClusterPlan['apiListen'];
  readonly view?: View;
  readonly audit?: AuditLog;
  readonly apiOnly?: boolean;
  readonly signal: AbortSignal;
  running?: RunningGateway;
  /** Why the last attempt could not listen on `listen`. */
  failure?: TroupeError;
}

async function configure(task: GatewayTask, { listen, names }: Pick<OpenGatewayOptions, 'listen' | 'names'>) {
  const { world, renewer, signal } = task;
  // Only an empty list removes the names that this host has shared.
  renewer.names = names ?? (renewer.names && { ...renewer.names, names: [] });
  if (!task.running && !sameJson(listen, task.listen)) Object.assign(task, { listen, failure: undefined });
  await poll({ clock: world.clock, delayMs: POLL_MS }, signal, () => task.running ?? task.failure);
  if (!task.running) throw task.failure ?? new TroupeError('UNAVAILABLE', 'the host is exiting');
  task.listen = listen;
  if (!sameJson(listen, task.running.listen)) await move(task, task.running);
  await renewer.renew();
}

/** The default listener stays open until the host exits, for the clients that have its address. */
async function move(task: GatewayTask, running: RunningGateway): Promise<void> {
  const { paths, world, renewer, listen, signal } = task;
  const { gateway, exposure, serviceIPs } = running;
  const next = addressOf(task, true);
  const { addresses } = renewer;
  renewer.addresses = [...new Set([next.address, running.listen?.address ?? LOOPBACK, ...serviceIPs])];
  await renewer.renew();
  const closePrevious = await gateway.moveTo(next).catch((error: unknown) => {
    if (!listen) return gateway.moveTo(addressOf(task, false));
    renewer.addresses = addresses;
    throw error;
  });
  const wasDefault = !running.listen;
  running.listen = listen;
  if (!listen) writePrivate(paths.apiPort, `${gateway.port}\n`);
  world.trace.log('info', 'the Kubernetes API is served', { url: gateway.url, kubeconfig: paths.kubeconfig });
  await exposure.announce(next.address, gateway.port);
  if (wasDefault) return;
  await world.clock.sleep(HAND_OVER_MS, signal);
  await closePrevious();
}

function addressOf({ listen, paths }: GatewayTask, reusesPort: boolean) {
  if (!listen) return { address: LOOPBACK, port: reusesPort ? savedPort(paths) : 0 };
  return { address: listen.address, bindAddress: bindAddress(), port: listen.port ?? PORT };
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
    const { gateway, exposure } = opened;
    trace.log('info', 'the Kubernetes API is served', { url: gateway.url, kubeconfig: paths.kubeconfig });
    await exposure.announce(opened.listen?.address ?? LOOPBACK, gateway.port);
    // In the background: a failing webhook can deny this write, and the API is needed to remove the webhook.
    const publish = () =>
      void retryUntilAborted(
        logged(task, 'extension-apiserver-authentication cannot be published yet'),
        task.signal,
        () => publishAuthentication(client, renewer.certificates),
      );
    renewer.attach(gateway, publish);
    task.running = opened;
    const authority = () => renewer.certificates.signer;
    void runSigner({ client, trace, authority, now: () => renewer.issueTime(), signal });
    while (!signal.aborted) {
      await renewUntilDone(task);
      await sleepOnEitherClock(clock, RENEW_MS, signal);
    }
    const withdrawn = exposure.close();
    // The cluster may be stopping too, so the wait for the Endpoints update is limited.
    await Promise.all([gateway.close(), waitAtMost(clock, WITHDRAW_MS, withdrawn)]);
  } finally {
    await client.close();
  }
}

interface RunningGateway {
  readonly gateway: Gateway;
  readonly exposure: Exposure;
  readonly serviceIPs: readonly string[];
  listen: ClusterPlan['apiListen'];
}

async function open(task: GatewayTask, client: Client, attempt: number): Promise<RunningGateway> {
  const { paths, world, renewer, listen } = task;
  const { clock, random, trace, tracer, worker } = world;
  // Loaded lazily, so that a starting host serves its actors first.
  const { startGateway } = await import('../../gateway/index.ts');
  const where = addressOf({ ...task, listen }, attempt < SAME_PORT_ATTEMPTS);
  const serviceIPs = await serviceAddresses(client);
  const tls = await renewer.issue([where.address, ...serviceIPs]);
  const gateway = await startGateway({
    ...where,
    client,
    tls,
    clock,
    random,
    trace,
    tracer,
    audit: task.audit,
    worker,
    omitsItemTypes: task.apiOnly,
  }).catch((error: unknown) => {
    if (listen && listen === task.listen && hasCode(error, 'SETUP')) task.failure = error;
    throw error;
  });
  if (!listen) writePrivate(paths.apiPort, `${gateway.port}\n`);
  const exposure = new Exposure({ ...task, client, serviceIP: serviceIPs[0] });
  return { gateway, exposure, serviceIPs, listen };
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
