// The certificates of the Kubernetes API and its clients. Their authority is derived from the cluster's keys, so every
// host with those keys gets the same one: one kubeconfig works for all hosts, and no further secret is distributed. It
// is separate from the NATS servers' authority, so their certificates and the computers' credentials are not accepted
// here.
import { existsSync, readFileSync } from 'node:fs';
import { ADMINISTRATORS } from '../../schemas/access/user.ts';
import {
  type CertificateWithKey,
  derivedAuthority,
  newClientCertificate,
  newServerCertificate,
} from '../nats-server/certificate.ts';
import { newCredentials, readSeeds, writePrivate } from '../nats-server/index.ts';
import type { ApiAuthority, Keyring, Rotated } from '../nats-server/keyring.ts';
import type { ClusterPlan, StateDirectory } from '../state/state-directory.ts';

export const PROXY_NAME = 'front-proxy-client';
const DAY_MS = 86_400_000;
const AUTHORITY_MS = 3_650 * DAY_MS;
/** A running host reissues the certificates daily. A copy of the kubeconfig stays valid for this long. */
const CERTIFICATE_MS = 365 * DAY_MS;
/** How often a gateway issues its certificates again. */
export const RENEW_MS = DAY_MS;
/** The labels of the DNS names by which pods reach the API. */
const SERVICE_NAME_LABELS = ['kubernetes', 'default', 'svc', 'cluster', 'local'];

/** The secret of a cluster's first authority, or its authorities after a rotation. */
export type ApiSecret = string | Rotated<ApiAuthority>;

export function apiAuthorityOf({ apiCa, operator }: Keyring): Rotated<ApiAuthority> {
  return apiCa ?? { current: { secret: operator } };
}

/** Each authority has its own name, so that clients can tell them apart. */
export function apiAuthorityName(cluster: string, purpose: string, { id }: ApiAuthority): string {
  return `troupe ${id ? `${id} ` : ''}${cluster} ${purpose}`;
}

export function deriveApiAuthority(
  cluster: string,
  purpose: 'api' | 'front proxy',
  authority: ApiAuthority,
  now: number,
): Promise<CertificateWithKey> {
  return derivedAuthority(authority.secret, apiAuthorityName(cluster, purpose, authority), now, AUTHORITY_MS);
}

/**
 * Returns the secret from which the authority is derived, or undefined if this computer has no cluster keys. Errors:
 * `SETUP`.
 */
export function apiAuthoritySecret(
  { nats, apiKey }: StateDirectory,
  plan: ClusterPlan | undefined,
): ApiSecret | undefined {
  const seeds = readSeeds(nats);
  if (seeds) return seeds.apiCa ?? seeds.operator;
  // With password-based NATS servers there are no cluster keys, so the first computer generates a secret instead.
  if (!plan || plan.joined) return undefined;
  if (!existsSync(apiKey)) writePrivate(apiKey, newCredentials().pass);
  return readFileSync(apiKey, 'utf8');
}

export interface ApiCertificates {
  /** The trusted authorities: two during a rotation. */
  readonly authority: string;
  /** The current authority with its key, which signs approved CertificateSigningRequests. */
  readonly signer: CertificateWithKey;
  readonly server: CertificateWithKey;
  /** A separate authority, so that no user's certificate can pass for the proxy's. */
  readonly proxyAuthority: string;
  readonly proxyClient: CertificateWithKey;
  readonly administrator: CertificateWithKey;
}

/** `addresses` are the IP addresses and DNS names that the server certificate must cover. */
export async function issueApiCertificates(
  secret: ApiSecret,
  cluster: string,
  addresses: readonly string[],
  now: number,
): Promise<ApiCertificates> {
  const { current, standby }: Rotated<ApiAuthority> =
    typeof secret === 'string' ? { current: { secret } } : secret;
  const trusted = standby ? [current, standby] : [current];
  const derive = (purpose: 'api' | 'front proxy') =>
    Promise.all(trusted.map((one) => deriveApiAuthority(cluster, purpose, one, now)));
  const bundle = (all: readonly CertificateWithKey[]) => all.map(({ certificate }) => certificate).join('');
  const [authorities, proxies] = [await derive('api'), await derive('front proxy')];
  const authority = authorities[0]!;
  // Extension servers need time to read the new authority, so the proxy uses the older one until it is retired.
  const proxy = standby && (standby.id ?? 0) < (current.id ?? 0) ? proxies[1]! : proxies[0]!;
  const serviceNames = SERVICE_NAME_LABELS.map((_name, index) =>
    SERVICE_NAME_LABELS.slice(0, index + 1).join('.'),
  );
  const names = [...new Set([...addresses, '127.0.0.1', 'localhost', ...serviceNames])];
  const admin = { name: 'admin', groups: [ADMINISTRATORS] };
  const server = await newServerCertificate(authority, names, now, CERTIFICATE_MS);
  return {
    authority: bundle(authorities),
    signer: authority,
    proxyAuthority: bundle(proxies),
    proxyClient: await newClientCertificate(proxy, { name: PROXY_NAME, groups: [] }, now, CERTIFICATE_MS),
    server: { ...server, certificate: [server.certificate, ...(current.chain ?? [])].join('') },
    administrator: await newClientCertificate(authority, admin, now, CERTIFICATE_MS),
  };
}
