// The Kubernetes API of an embedded cluster: a gateway on a free loopback port, with its own certificate authority and
// a kubeconfig in a private temporary directory.

import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { access, constants, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { auditLogOf } from '../../actors/access/audit/log.ts';
import {
  type CertificateRevocation,
  issueTimeAfter,
  revokedCertificatesKey,
} from '../../actors/cluster/joining/revocation.ts';
import type { View } from '../../actors/runtime/index.ts';
import { clientOf } from '../../client/index.ts';
import { type Gateway, startGateway, type Tls } from '../../gateway/index.ts';
import { GATEWAY_SENDER } from '../../messaging/access.ts';
import { keyOf } from '../../messaging/identity.ts';
import { writeDurablySync } from '../../messaging/nats-server/durable-file.ts';
import type { Trace, World } from '../../messaging/ports.ts';
import { exponential, retryUntilAborted } from '../../messaging/retry.ts';
import { serialQueue } from '../../messaging/serial-queue.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { sleepOnEitherClock } from '../../messaging/wall-clock.ts';
import { type ApiCertificates, type ApiSecret, issueApiCertificates, RENEW_MS } from './certificates.ts';
import { listServiceAddress } from './endpoints.ts';
import { publishAuthentication } from './extension-authentication.ts';
import { acceptTunnels, publishAuthority, serviceAddresses } from './in-cluster.ts';
import { kubeconfigText } from './kubeconfig.ts';
import { clientCheck } from './renewer.ts';
import { runSigner } from './signer.ts';

export interface LoopbackApi {
  readonly kubeconfigPath: string;
  close(): Promise<void>;
}

/** Rejects if `serveOnLoopback` could not write its kubeconfig, as on a read-only file system. */
export function checkKubeconfigDirectory(): Promise<void> {
  return access(tmpdir(), constants.W_OK);
}

interface LoopbackOptions {
  readonly apiOnly?: boolean;
  /** The authority is derived from it. Default: a random one. */
  readonly secret?: ApiSecret;
  /** A host's view, which reports revocations. */
  readonly view?: View;
  /** If true, the `kubernetes` Service gets its Endpoints. It needs `view`. */
  readonly servesPods?: boolean;
}

export async function serveOnLoopback(
  cluster: string,
  world: World,
  { apiOnly = false, secret = randomBytes(32).toString('hex'), view, servesPods }: LoopbackOptions = {},
): Promise<LoopbackApi> {
  const { bus, random, trace } = world;
  // Keys never come from the seed. Certificates and timeouts use real time; only ages use the cluster's clock.
  const clock = { ...systemClock(), now: () => world.clock.now() };
  const client = clientOf({ bus, clock, random, cluster, sender: GATEWAY_SENDER });
  const directory = await mkdtemp(join(tmpdir(), 'troupe-api-'));
  let gateway: Gateway | undefined;
  let closeTunnels: (() => void) | undefined;
  const stopping = new AbortController();
  const close = async (): Promise<void> => {
    stopping.abort();
    closeTunnels?.();
    await gateway?.close();
    await client.close();
    await rm(directory, { recursive: true, force: true });
  };
  try {
    const addresses = await serviceAddresses(client);
    const issue = () =>
      issueApiCertificates(secret, cluster, addresses, issueTimeAfter(revokedIn(view), Date.now()));
    const certificates = await issue();
    gateway = await startGateway({
      client,
      address: '127.0.0.1',
      port: 0,
      tls: tlsOf(certificates, view),
      clock,
      random,
      trace,
      tracer: world.tracer,
      audit: auditLogOf(world),
      worker: world.worker,
      omitsItemTypes: apiOnly,
    });
    if (await publishAuthority(world, cluster, { certificate: certificates.authority, isTemporary: true })) {
      await publishAuthentication(client, certificates).catch(({ message }) =>
        trace.log('warn', 'extension-apiserver-authentication was not published', { message }),
      );
      void runSigner({
        client,
        trace,
        authority: () => certificates.signer,
        now: Date.now,
        signal: stopping.signal,
      });
      closeTunnels = acceptTunnels({ bus, clock }, cluster, { host: '127.0.0.1', port: gateway.port });
      if (view && servesPods) await listServiceAddress({ client, trace, view, serviceIP: addresses[0] });
    }
    const kubeconfigPath = join(directory, 'kubeconfig');
    await writeFile(kubeconfigPath, kubeconfigText(cluster, gateway.url, certificates), { mode: 0o600 });
    void keepRenewed(trace, view, stopping.signal, async () => {
      const renewed = await issue();
      if (stopping.signal.aborted) return;
      gateway!.renew(tlsOf(renewed, view));
      // A cleaner of temporary files may have removed the directory.
      if (existsSync(directory))
        writeDurablySync(kubeconfigPath, kubeconfigText(cluster, gateway!.url, renewed));
    });
    return { kubeconfigPath, close };
  } catch (error) {
    await close();
    throw error;
  }
}

function revokedIn(view: View | undefined): readonly CertificateRevocation[] {
  return view?.get(keyOf(revokedCertificatesKey))?.record.object.spec?.certificates ?? [];
}

function tlsOf({ server, proxyClient, authority }: ApiCertificates, view: View | undefined): Tls {
  const checkClient = clientCheck(authority, revokedIn(view), systemClock());
  return { ...server, proxyClient, clientAuthority: authority, checkClient };
}

/** Renews the certificates before they expire, and after each revocation. */
async function keepRenewed(
  trace: Trace,
  view: View | undefined,
  signal: AbortSignal,
  renew: () => Promise<void>,
): Promise<void> {
  const clock = systemClock({ background: true });
  const onRetry = (error: unknown) =>
    trace.log('warn', 'the certificates cannot be renewed yet', { message: String(error) });
  const inTurn = serialQueue();
  const renewNow = () =>
    inTurn(() => retryUntilAborted({ clock, delayMs: exponential(250, 30_000), onRetry }, signal, renew));
  const unwatch = view?.onChange(
    ({ key }) => key === keyOf(revokedCertificatesKey) && void renewNow(),
    ['revocations'],
  );
  // One may have come while the gateway started.
  if (revokedIn(view).length > 0) await renewNow();
  while (!signal.aborted) {
    await sleepOnEitherClock(clock, RENEW_MS, signal);
    if (!signal.aborted) await renewNow();
  }
  unwatch?.();
}
