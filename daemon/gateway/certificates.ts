// Who vouches for the HTTPS API and for those who ask it: an authority that follows from the cluster's keys. Every
// host that has those makes the same one, so that one kubeconfig is good for all of them, and nothing more is handed
// round. It is another than the one of the nats-servers: what those or the machines prove themselves with is nothing
// here.
import { existsSync, readFileSync } from 'node:fs';
import { ADMINISTRATORS } from '../../schemas/access/user.ts';
import {
  type Certified,
  derivedAuthority,
  newClientCertificate,
  newServerCertificate,
} from '../nats-server/certificate.ts';
import { newCredentials, readSeeds, writePrivate } from '../nats-server/index.ts';
import type { Place, Plan } from '../place.ts';

export const PROXY_NAME = 'front-proxy-client';
const DAY_MS = 86_400_000;
const AUTHORITY_MS = 3_650 * DAY_MS;
/** Made anew each day by a host that runs; a kubeconfig that was copied elsewhere is good for so long. */
const CERTIFICATE_MS = 365 * DAY_MS;
/** Names by which pods know the API. */
const NAMES = ['kubernetes', 'default', 'svc', 'cluster', 'local'];

/** What the authority follows from; undefined where the keys of the cluster are not. Errors: `SETUP`. */
export function secretOf({ nats, apiKey }: Place, plan: Plan | undefined): string | undefined {
  const seeds = readSeeds(nats);
  if (seeds) return seeds.operator;
  // On NATS servers that know passwords there are no keys: whoever begins the cluster makes one for this.
  if (!plan || plan.joined) return undefined;
  if (!existsSync(apiKey)) writePrivate(apiKey, newCredentials().pass);
  return readFileSync(apiKey, 'utf8');
}

export interface ApiCertificates {
  readonly authority: string;
  readonly server: Certified;
  /** A separate authority, so that no user's certificate can pass for the proxy's. */
  readonly proxyAuthority: string;
  readonly proxyClient: Certified;
  readonly administrator: Certified;
}

/** `addresses`: where the server is reached. */
export async function certificatesFor(
  secret: string,
  cluster: string,
  addresses: readonly string[],
  now: number,
): Promise<ApiCertificates> {
  const authority = await derivedAuthority(secret, `troupe ${cluster} api`, now, AUTHORITY_MS);
  const proxy = await derivedAuthority(secret, `troupe ${cluster} front proxy`, now, AUTHORITY_MS);
  const inPods = NAMES.map((_name, index) => NAMES.slice(0, index + 1).join('.'));
  const names = [...new Set([...addresses, '127.0.0.1', 'localhost', ...inPods])];
  const admin = { name: 'admin', groups: [ADMINISTRATORS] };
  return {
    authority: authority.certificate,
    proxyAuthority: proxy.certificate,
    proxyClient: await newClientCertificate(proxy, { name: PROXY_NAME, groups: [] }, now, CERTIFICATE_MS),
    server: await newServerCertificate(authority, names, now, CERTIFICATE_MS),
    administrator: await newClientCertificate(authority, admin, now, CERTIFICATE_MS),
  };
}
