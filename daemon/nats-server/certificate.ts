// Creates a cluster's certificate authorities and its server and client certificates, with P-256 keys (decision 9).
import {
  createECDH,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  hkdfSync,
  type KeyObject,
  X509Certificate,
} from 'node:crypto';
import { isIP } from 'node:net';
import { computed } from '../../messaging/system/settled.ts';
import type { CertificateRequest } from './x509.ts';

/** A certificate and its private key, as PEM. */
export interface CertificateWithKey {
  readonly certificate: string;
  readonly key: string;
}

export function newAuthority(name: string, now: number, validForMs: number): Promise<CertificateWithKey> {
  return issue({ usage: 'authority', name, now, validForMs });
}

/** An authority whose key is derived from the secret and the name, so every host with the secret gets the same key. */
export function derivedAuthority(
  secret: string,
  name: string,
  now: number,
  validForMs: number,
): Promise<CertificateWithKey> {
  return issue({ usage: 'authority', name, now, validForMs }, undefined, deriveKeys(secret, name));
}

/** A certificate for `next` from `current`. Clients that trust only `current` then accept the servers of `next`. */
export async function crossSign(
  current: CertificateWithKey,
  next: CertificateWithKey,
  name: string,
  now: number,
): Promise<string> {
  const privateKey = createPrivateKey(next.key);
  const validForMs = Date.parse(new X509Certificate(next.certificate).validTo) - now;
  const keys = { privateKey, publicKey: createPublicKey(privateKey) };
  return (await issue({ usage: 'authority', name, now, validForMs }, current, keys)).certificate;
}

/** A client's user name and groups. */
export interface Subject {
  readonly name: string;
  readonly groups: readonly string[];
}

/** Valid for client authentication only. */
export function newClientCertificate(
  authority: CertificateWithKey,
  { name, groups }: Subject,
  now: number,
  validForMs: number,
): Promise<CertificateWithKey> {
  return issue({ usage: 'client', name, groups, now, validForMs }, authority);
}

/** A client certificate for a key whose private half only the client has. */
export async function signClientKey(
  authority: CertificateWithKey,
  request: Omit<CertificateRequest, 'usage' | 'hosts'>,
  publicKey: KeyObject,
): Promise<string> {
  const issuerKey = createPrivateKey(authority.key);
  return signCertificate({ ...request, usage: 'client' }, publicKey, issuerKey, authority.certificate);
}

/** Valid for a server at these IP addresses and DNS names. */
export function newServerCertificate(
  authority: CertificateWithKey,
  hosts: readonly string[],
  now: number,
  validForMs: number,
): Promise<CertificateWithKey> {
  return issue({ usage: 'server', name: hosts[0]!, hosts, now, validForMs }, authority);
}

/** True if the authority signed the certificate, it covers the names, and it stays valid for more than `spareMs`. */
export function isCertificateUsable(
  certificate: string,
  authority: CertificateWithKey,
  names: readonly string[],
  now: number,
  spareMs: number,
): boolean {
  try {
    const one = new X509Certificate(certificate);
    if (!one.verify(new X509Certificate(authority.certificate).publicKey)) return false;
    const fits = (name: string) => (isIP(name) ? one.checkIP(name) : one.checkHost(name)) !== undefined;
    return names.every(fits) && Date.parse(one.validFrom) <= now && Date.parse(one.validTo) - now > spareMs;
  } catch {
    return false;
  }
}

async function issue(
  request: CertificateRequest,
  authority?: CertificateWithKey,
  keys = newKeys(),
): Promise<CertificateWithKey> {
  const issuerKey = authority ? createPrivateKey(authority.key) : keys.privateKey;
  const certificate = await signCertificate(request, keys.publicKey, issuerKey, authority?.certificate);
  return { certificate, key: pemOf(keys.privateKey) };
}

function signCertificate(...args: Parameters<typeof import('./x509.ts').signCertificate>): Promise<string> {
  return computed(import('./x509.ts').then((x509) => x509.signCertificate(...args)));
}

function newKeys() {
  return generateKeyPairSync('ec', { namedCurve: 'P-256' });
}

/** Derives a P-256 key from the secret. About one derived number in four billion is too large, and is derived again. */
function deriveKeys(secret: string, name: string): { publicKey: KeyObject; privateKey: KeyObject } {
  const curve = createECDH('prime256v1');
  for (let attempt = 0; ; attempt += 1) {
    const number = Buffer.from(hkdfSync('sha256', secret, name, `certificate authority ${attempt}`, 32));
    try {
      curve.setPrivateKey(number);
    } catch {
      continue;
    }
    const point = curve.getPublicKey();
    const [d, x, y] = [number, point.subarray(1, 33), point.subarray(33)].map((part) =>
      part.toString('base64url'),
    );
    const privateKey = createPrivateKey({ key: { kty: 'EC', crv: 'P-256', d, x, y }, format: 'jwk' });
    return { publicKey: createPublicKey(privateKey), privateKey };
  }
}

function pemOf(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' }) as string;
}
