// The generated certificates are valid X.509: Node's own parser reads the intended fields from them.
import { X509Certificate } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  type CertificateWithKey,
  derivedAuthority,
  isCertificateUsable,
  newAuthority,
  newClientCertificate,
  newServerCertificate,
} from '../../../daemon/nats-server/certificate.ts';
import { issueTrust, serverPaths } from '../../../daemon/nats-server/index.ts';

const DAY_MS = 86_400_000;
const NOW = Date.UTC(2026, 0, 2, 3, 4, 5);
const names = ['10.1.2.3', 'fd00::7', 'n1.example'];
let authority: CertificateWithKey;
let server: CertificateWithKey;
beforeAll(async () => {
  authority = await newAuthority('troupe dev', NOW, 3_650 * DAY_MS);
  server = await newServerCertificate(authority, names, NOW, 90 * DAY_MS);
});

test('a CA certificate is self-signed and may sign other certificates', () => {
  const read = new X509Certificate(authority.certificate);
  expect([read.ca, read.subject, read.issuer]).toEqual([true, 'CN=troupe dev', 'CN=troupe dev']);
  expect(read.verify(read.publicKey)).toBe(true);
  expect(Date.parse(read.validTo) - NOW).toBe(3_650 * DAY_MS);
});

test('a server certificate lists its addresses, is signed by the CA, and is not a CA', async () => {
  const read = new X509Certificate(server.certificate);
  const issuer = new X509Certificate(authority.certificate);
  expect(read.subjectAltName).toBe('IP Address:10.1.2.3, IP Address:FD00:0:0:0:0:0:0:7, DNS:n1.example');
  expect([read.ca, read.checkIssued(issuer), read.verify(issuer.publicKey)]).toEqual([false, true, true]);
  expect(Date.parse(read.validFrom)).toBe(NOW - 3_600_000);
  expect(read.serialNumber).not.toBe(
    new X509Certificate((await newServerCertificate(authority, names, NOW, 1)).certificate).serialNumber,
  );
});

test('dates after 2049 are encoded correctly', async () => {
  const late = await newAuthority('late', Date.UTC(2060, 5, 1), DAY_MS);
  expect(Date.parse(new X509Certificate(late.certificate).validTo)).toBe(Date.UTC(2060, 5, 2));
});

test('a certificate is accepted only for its names and its CA, and not when it is close to expiry', async () => {
  const good = (change: Partial<{ names: string[]; now: number; by: typeof authority }>) =>
    isCertificateUsable(
      server.certificate,
      change.by ?? authority,
      change.names ?? names,
      change.now ?? NOW,
      30 * DAY_MS,
    );
  expect(good({})).toBe(true);
  expect(good({ names: ['10.1.2.3'] })).toBe(true);
  expect(good({ names: ['10.1.2.4'] })).toBe(false);
  expect(good({ names: ['n2.example'] })).toBe(false);
  expect(good({ now: NOW + 61 * DAY_MS })).toBe(false);
  expect(good({ now: NOW - 2 * DAY_MS })).toBe(false);
  expect(good({ by: await newAuthority('troupe dev', NOW, DAY_MS) })).toBe(false);
  expect(isCertificateUsable('rubbish', authority, names, NOW, 0)).toBe(false);
});

test('a certificate for a remote server lasts as long as the CA, because it cannot be renewed there', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-issued-'));
  try {
    const [keys, server] = [join(directory, 'keys'), join(directory, 'server')];
    mkdirSync(keys);
    await issueTrust(keys, [{ directory: server, host: '10.0.0.1' }], 'spec', NOW);
    const ends = (path: string) => Date.parse(new X509Certificate(readFileSync(path)).validTo);
    const { certificate, authority } = serverPaths(server);
    expect(ends(certificate)).toBe(ends(authority));
    expect(ends(certificate) - NOW).toBeGreaterThan(9 * 365 * 86_400_000);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("a client certificate contains the user's name and groups, and allows only client authentication", async () => {
  const admin = { name: 'admin', groups: ['system:masters', 'dev'] };
  const read = new X509Certificate((await newClientCertificate(authority, admin, NOW, DAY_MS)).certificate);
  expect(read.subject).toBe('O=system:masters\nO=dev\nCN=admin');
  // The only extended key usage is clientAuth, so it cannot be used as a server certificate.
  expect([read.ca, read.subjectAltName, read.keyUsage]).toEqual([false, undefined, ['1.3.6.1.5.5.7.3.2']]);
  expect(read.checkIssued(new X509Certificate(authority.certificate))).toBe(true);
});

test('the same secret and name derive the same CA, and others derive a different one', async () => {
  const first = await derivedAuthority('secret', 'api', NOW, DAY_MS);
  const later = new X509Certificate(
    (await derivedAuthority('secret', 'api', NOW + DAY_MS, DAY_MS)).certificate,
  );
  const admin = new X509Certificate(
    (await newClientCertificate(first, { name: 'a', groups: [] }, NOW, DAY_MS)).certificate,
  );
  expect([admin.checkIssued(later), admin.verify(later.publicKey)]).toEqual([true, true]);
  for (const other of [
    await derivedAuthority('other', 'api', NOW, 1),
    await derivedAuthority('secret', 'else', NOW, 1),
  ]) {
    expect(admin.verify(new X509Certificate(other.certificate).publicKey)).toBe(false);
  }
});
