// Signs X.509 certificates with @peculiar/x509. Import this module lazily: the library is slow to load.
import * as polyfill from 'reflect-metadata';

// The polyfill must load before these. A bare import of it would stay in the shipped types, where users lack it.

import { createPublicKey, type KeyObject, webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  type Extension,
  type JsonGeneralName,
  KeyUsageFlags,
  KeyUsagesExtension,
  Name,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from '@peculiar/x509';
import ipaddr from 'ipaddr.js';
import { CLOCK_SKEW_MS, splitCertificates } from './pem.ts';

void polyfill;

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
/** RFC 5280's upper bound for a common name or an organization. */
const MAX_NAME_LENGTH = 64;

export interface CertificateRequest {
  readonly usage: 'authority' | 'server' | 'client';
  readonly name: string;
  readonly groups?: readonly string[];
  /** A server's IP addresses and DNS names. */
  readonly hosts?: readonly string[];
  readonly now: number;
  readonly validForMs: number;
  /** How long before `now` it becomes valid. Default: the tolerated clock skew. */
  readonly backdateMs?: number;
}

/** Returns PEM. `issuer` is the authority's certificate; without it the result is self-signed. */
export async function signCertificate(
  request: CertificateRequest,
  subjectKey: KeyObject,
  issuerKey: KeyObject,
  issuer?: string,
): Promise<string> {
  const { name, groups = [], now, validForMs, backdateMs = CLOCK_SKEW_MS } = request;
  // A shortened name of a client would be that of another user or group.
  const length = request.usage === 'client' ? undefined : MAX_NAME_LENGTH;
  const text = (value: string) => [{ utf8String: value.slice(0, length) }];
  const spki = (key: KeyObject) => key.export({ type: 'spki', format: 'der' });
  const subject = new Name([...groups.map((group) => ({ O: text(group) })), { CN: text(name) }]);
  const pkcs8 = issuerKey.export({ type: 'pkcs8', format: 'der' });
  const certificate = await X509CertificateGenerator.create({
    subject,
    issuer: issuer === undefined ? subject : new X509Certificate(splitCertificates(issuer)[0]!).subjectName,
    notBefore: new Date(now - backdateMs),
    notAfter: new Date(now + validForMs),
    publicKey: spki(subjectKey),
    signingKey: await webcrypto.subtle.importKey('pkcs8', pkcs8, ALGORITHM, false, ['sign']),
    signingAlgorithm: ALGORITHM,
    extensions: [
      ...usageExtensions(request),
      await SubjectKeyIdentifierExtension.create(spki(subjectKey)),
      await AuthorityKeyIdentifierExtension.create(spki(createPublicKey(issuerKey))),
    ],
  });
  return `${certificate.toString('pem')}\n`;
}

function usageExtensions({ usage, hosts = [] }: CertificateRequest): Extension[] {
  const { keyCertSign, cRLSign, digitalSignature } = KeyUsageFlags;
  const { serverAuth, clientAuth } = ExtendedKeyUsage;
  if (usage === 'authority') {
    return [
      new BasicConstraintsExtension(true, undefined, true),
      new KeyUsagesExtension(keyCertSign | cRLSign, true),
    ];
  }
  const keyUsage = new KeyUsagesExtension(digitalSignature, true);
  if (usage === 'client') return [keyUsage, new ExtendedKeyUsageExtension([clientAuth])];
  return [
    keyUsage,
    // Includes clientAuth, because a NATS server acts as the TLS client when it opens a route.
    new ExtendedKeyUsageExtension([serverAuth, clientAuth]),
    new SubjectAlternativeNameExtension(hosts.map(alternativeName)),
  ];
}

function alternativeName(host: string): JsonGeneralName {
  return isIP(host)
    ? { type: 'ip', value: ipaddr.parse(host).toNormalizedString() }
    : { type: 'dns', value: host };
}
