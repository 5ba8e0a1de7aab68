// Reads PEM certificates and certificate requests.
import { type KeyObject, X509Certificate } from 'node:crypto';
import { computed } from './settled.ts';

export interface ParsedRequest {
  readonly commonNames: readonly string[];
  readonly organizations: readonly string[];
  readonly publicKey: KeyObject;
}

/** Verifies that the request is signed with its own key. Throws an Error with the reason. */
export async function parseCertificateRequest(pem: string): Promise<ParsedRequest> {
  const [block] = blocksOf(pem);
  if (block?.type !== 'CERTIFICATE REQUEST') throw new Error('PEM block type must be CERTIFICATE REQUEST');
  return computed(import('./pkcs10.ts').then(({ parsePkcs10 }) => parsePkcs10(block.der)));
}

/** The reason why the text is not a chain of certificates, if any. */
export function certificateChainError(pem: string): string | undefined {
  const blocks = blocksOf(pem);
  if (blocks.length === 0) return 'must contain at least one CERTIFICATE PEM block';
  for (const { type, der } of blocks) {
    if (type !== 'CERTIFICATE') return `only CERTIFICATE PEM blocks are allowed, found "${type}"`;
    try {
      new X509Certificate(der);
    } catch {
      return 'a CERTIFICATE PEM block does not parse as X.509';
    }
  }
  return undefined;
}

function blocksOf(pem: string) {
  return [...pem.matchAll(/-----BEGIN ([A-Z0-9 ]{1,64})-----([^-]*)-----END \1-----/g)].map(
    ([, type, text]) => ({
      type,
      der: Buffer.from(text!, 'base64'),
    }),
  );
}
