// Reads a PKCS #10 certificate request. The library is slow to load, so import this module on first use.
// The library needs the Reflect metadata polyfill when it loads. Users' compilers could not resolve that import, so
// this module exports no type.
import 'reflect-metadata';
import { createPublicKey } from 'node:crypto';
import { Pkcs10CertificateRequest } from '@peculiar/x509';
import type { ParsedRequest } from './pem.ts';

export async function parsePkcs10(der: Buffer<ArrayBuffer>): Promise<ParsedRequest> {
  const request = new Pkcs10CertificateRequest(der);
  if (!(await request.verify())) throw new Error('the signature does not match the public key');
  return {
    commonNames: request.subjectName.getField('CN'),
    organizations: request.subjectName.getField('O'),
    publicKey: createPublicKey({ key: Buffer.from(request.publicKey.rawData), format: 'der', type: 'spki' }),
  };
}
