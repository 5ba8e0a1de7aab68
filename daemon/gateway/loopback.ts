// The Kubernetes API of an embedded cluster: a gateway on a free loopback port, with its own certificate authority and
// a kubeconfig in a private temporary directory.

import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { access, constants, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { auditLogOf } from '../../actors/access/audit/log.ts';
import type { View } from '../../actors/runtime/index.ts';
import { clientOf } from '../../client/index.ts';
import { type Gateway, startGateway, type Tls } from '../../gateway/index.ts';
import { GATEWAY_SENDER } from '../../messaging/access.ts';
import { writeDurablySync } from '../../messaging/nats-server/durable-file.ts';
import type { Trace, World } from '../../messaging/ports.ts';
import { exponential, retryUntilAborted } from '../../messaging/retry.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { sleepOnEitherClock } from '../../messaging/wall-clock.ts';
import { type ApiCertificates, type ApiSecret, issueApiCertificates, RENEW_MS } from './certificates.ts';
import { listServiceAddress } from './endpoints.ts';
import { publishAuthentication } from './extension-authentication.ts';
import { acceptTunnels, publishAuthority, serviceAddresses } from './in-cluster.ts';
import { kubeconfigText } from './kubeconfig.ts';
import { runSigner } from './signer.ts';

export interface LoopbackApi {
  readonly kubeconfigPath: string;
  close(): Promise<void>;
}

/** Rejects if `serveOnLoopback` could not write its kubeconfig, as on a read-only file system. */
export function checkKubeconfigDirectory(): Promise<void> {
  return access(tmpdir(), constants.W_OK);
}

/** The authority is derived from `secret`. With a host's `view`, the `kubernetes` Service gets its Endpoints. */
export async function serveOnLoopback(
  cluster: string,
  world: World,
  apiOnly = false,
  secret: ApiSecret = randomBytes(32).toString('hex'),
  view?: View,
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
    const issue = () => issueApiCertificates(secret, cluster, addresses, Date.now());
    const certificates = await issue();
    gateway = await startGateway({
      client,
      address: '127.0.0.1',
      port: 0,
      tls: tlsOf(certificates),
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
      if (view) await listServiceAddress({ client, trace, view, serviceIP: addresses[0] });
    }
    const kubeconfigPath = join(directory, 'kubeconfig');
    await writeFile(kubeconfigPath, kubeconfigText(cluster, gateway.url, certificates), { mode: 0o600 });
    void keepRenewed(trace, stopping.signal, async () => {
      const renewed = await issue();
      if (stopping.signal.aborted) return;
      gateway!.renew(tlsOf(renewed));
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

function tlsOf({ server, proxyClient, authority }: ApiCertificates): Tls {
  return { ...server, proxyClient, clientAuthority: authority };
}

async function keepRenewed(trace: Trace, signal: AbortSignal, renew: () => Promise<void>): Promise<void> {
  const clock = systemClock({ background: true });
  const onRetry = (error: unknown) =>
    trace.log('warn', 'the certificates cannot be renewed yet', { message: String(error) });
  while (!signal.aborted) {
    await sleepOnEitherClock(clock, RENEW_MS, signal);
    if (!signal.aborted)
      await retryUntilAborted({ clock, delayMs: exponential(250, 30_000), onRetry }, signal, renew);
  }
}
