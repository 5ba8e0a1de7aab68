// The certificate of a node's metrics port. Like kubelet's default, it is self-signed: one from the cluster's authority
// for the node's address would also pass for an API at that address. Since nobody verifies it, it has no extensions,
// and is encoded here: loading the library that issues the other certificates would block the agent.
import { generateKeyPairSync, randomBytes, sign, X509Certificate } from 'node:crypto';

const TAG = {
  integer: 2,
  bits: 3,
  oid: 6,
  utf8: 12,
  utcTime: 23,
  time: 24,
  sequence: 48,
  set: 49,
  version: 160,
} as const;
const COMMON_NAME = Buffer.from('550403', 'hex');
const ECDSA_WITH_SHA256 = Buffer.from('2a8648ce3d040302', 'hex');

/** A new P-256 key and its certificate, as PEM. It has RFC 5280's date for "does not expire". */
export function selfSignedCertificate(): { cert: string; key: string } {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const algorithm = der(TAG.sequence, der(TAG.oid, ECDSA_WITH_SHA256));
  const commonName = der(TAG.sequence, der(TAG.oid, COMMON_NAME), der(TAG.utf8, 'troupe-node'));
  const name = der(TAG.sequence, der(TAG.set, commonName));
  const content = der(
    TAG.sequence,
    // Version 3, the only one that rustls parses. A client that trusts any certificate can still need its key.
    der(TAG.version, der(TAG.integer, Buffer.of(2))),
    // The first byte keeps the serial number positive.
    der(TAG.integer, Buffer.of(1), randomBytes(15)),
    algorithm,
    name,
    der(TAG.sequence, der(TAG.utcTime, '700101000000Z'), der(TAG.time, '99991231235959Z')),
    name,
    publicKey.export({ type: 'spki', format: 'der' }),
  );
  const signature = der(TAG.bits, Buffer.of(0), sign('sha256', content, privateKey));
  return {
    cert: new X509Certificate(der(TAG.sequence, content, algorithm, signature)).toString(),
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }) as string,
  };
}

/** One value of less than 64 KiB. */
function der(tag: number, ...parts: readonly (Buffer | string)[]): Buffer {
  const body = Buffer.concat(parts.map((part) => (typeof part === 'string' ? Buffer.from(part) : part)));
  const { length } = body;
  const size = length < 128 ? [length] : length < 256 ? [0x81, length] : [0x82, length >> 8, length & 255];
  return Buffer.concat([Buffer.of(tag, ...size), body]);
}
