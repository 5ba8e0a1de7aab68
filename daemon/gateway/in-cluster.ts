// In-cluster access to the Kubernetes API: publishes the gateway's certificate authority for pods, and accepts the
// connections that nodes relay.
import type { X509Certificate } from 'node:crypto';
import { connect, isIP } from 'node:net';
import { ROOT_CA_RECORD } from '../../actors/access/service-account/root-ca.ts';
import { plainRecord, readPlainRecord, updatePlainRecord } from '../../actors/runtime/index.ts';
import type { Client } from '../../client/index.ts';
import type { Message, World } from '../../messaging/ports.ts';
import { sharedAbortController } from '../../messaging/shared-abort.ts';
import { acceptStream } from '../../messaging/stream/index.ts';
import { splice, TUNNEL } from '../../messaging/stream/tunnel.ts';
import { bucketsOf, subjectsOf } from '../../messaging/subjects.ts';
import type { Service } from '../../schemas/service/kind.ts';
import { parseCertificates } from '../nats-server/pem.ts';

/**
 * Each start derives a new certificate for the same key. It replaces the published one only if that is at least a year
 * older.
 */
const REPUBLISH_MS = 365 * 86_400_000;

type Authority = {
  readonly certificate: string;
  /** True for an embedded cluster's authority. */
  readonly isTemporary: boolean;
};

/** Resolves to whether pods trust this authority. A temporary one never replaces a permanent one. */
export async function publishAuthority({ store }: World, cluster: string, spec: Authority): Promise<boolean> {
  const bucket = await store.bucket(bucketsOf(cluster).objects);
  const stored = (await readPlainRecord(bucket, ROOT_CA_RECORD))?.record.object.spec as Authority | undefined;
  if (stored && spec.isTemporary && !stored.isTemporary) return false;
  if (stored && isSameBundle(stored.certificate, spec.certificate)) return true;
  const object = {
    apiVersion: 'troupe.dev/v1',
    kind: 'Authority',
    metadata: { name: ROOT_CA_RECORD.name },
    spec,
  };
  await updatePlainRecord(bucket, ROOT_CA_RECORD, () => plainRecord(object));
  return true;
}

function isSameBundle(stored: string, fresh: string): boolean {
  const [before, after] = [parseCertificates(stored), parseCertificates(fresh)];
  return before.length === after.length && before.every((one, index) => isEquivalent(one, after[index]!));
}

function isEquivalent(stored: X509Certificate, fresh: X509Certificate): boolean {
  const ageMs = Date.parse(fresh.validFrom) - Date.parse(stored.validFrom);
  return stored.publicKey.equals(fresh.publicKey) && ageMs >= 0 && ageMs < REPUBLISH_MS;
}

/** The addresses of the `kubernetes` Service, which the server certificate must cover. */
export async function serviceAddresses(client: Client): Promise<string[]> {
  const { spec } = (await client.get('services', 'default/kubernetes')) as Service;
  const { clusterIPs = [] } = spec ?? {};
  return clusterIPs.filter((ip) => isIP(ip) !== 0);
}

/** Connects each tunnel to the gateway's listener, whose limits apply. Returns a function that closes them all. */
export function acceptTunnels(
  { bus, clock }: Pick<World, 'bus' | 'clock'>,
  cluster: string,
  listener: { readonly host: string; readonly port: number },
): () => void {
  const stopping = sharedAbortController();
  const accept = (message: Message): void => {
    const stream = acceptStream(message, {
      ...TUNNEL,
      bus,
      clock,
      peer: 'the node',
      signal: stopping.signal,
    });
    if (!stream) return;
    stream.accept();
    void splice(stream, connect({ ...listener, noDelay: true }));
  };
  const subscription = bus.subscribe(subjectsOf(cluster).fromNodes.tunnel, accept, { queue: 'q' });
  return () => {
    subscription.unsubscribe();
    stopping.abort();
  };
}
