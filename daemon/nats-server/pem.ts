// Reads PEM certificates, without the library that issues them.
import { X509Certificate } from 'node:crypto';

/** Certificates are backdated by this much, for computers whose clocks are behind. */
export const CLOCK_SKEW_MS = 3_600_000;
/** For a CertificateSigningRequest it is less, as in Kubernetes, since clients derive the lifetime from the dates. */
export const REQUESTED_BACKDATE_MS = 5 * 60_000;

export function splitCertificates(bundle: string): string[] {
  return bundle.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
}

export function parseCertificates(bundle: string): X509Certificate[] {
  return splitCertificates(bundle).map((pem) => new X509Certificate(pem));
}

/** The addresses and DNS names of a server's certificate. */
export function serverNamesIn(certificate: string): string[] {
  const { subjectAltName = '' } = new X509Certificate(certificate);
  return [...subjectAltName.matchAll(/(?:DNS|IP Address):([^,]+)/g)].map(([, name]) => name!);
}

export interface Validity {
  /** Epoch milliseconds. */
  readonly issuedAt: number;
  readonly expiresAt: number;
}

export function validityOf({ validFrom, validTo }: X509Certificate, backdateMs = CLOCK_SKEW_MS): Validity {
  return { issuedAt: Date.parse(validFrom) + backdateMs, expiresAt: Date.parse(validTo) };
}
