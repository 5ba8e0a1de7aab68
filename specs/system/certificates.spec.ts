// Verifies certificates with OpenSSL. Python 3.13 enables the same strict checks by default.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { issueApiCertificates } from '../../daemon/gateway/certificates.ts';
import { derivedAuthority, newServerCertificate } from '../../daemon/nats-server/certificate.ts';

const NOW = Date.UTC(2026, 0, 3);
/** Issued by release 3e8b1fe for the secret `secret` and the cluster `dev`. */
const released = JSON.parse(
  readFileSync(join(import.meta.dirname, '../support/released-certificates.json'), 'utf8'),
);
const directory = mkdtempSync(join(tmpdir(), 'troupe-certificates-'));
afterAll(() => rmSync(directory, { recursive: true }));

function verify(input: string, authority: string, ...flags: string[]): string {
  const file = join(directory, 'ca.crt');
  writeFileSync(file, authority);
  const args = ['verify', '-attime', String(NOW / 1_000), '-CAfile', file, ...flags];
  return execFileSync('openssl', args, { input, encoding: 'utf8', stdio: 'pipe' });
}

test('server and client certificates pass strict verification', async () => {
  const { authority, server, administrator } = await issueApiCertificates('secret', 'dev', ['fd00::7'], NOW);
  const strict = ['-x509_strict', '-purpose'];
  expect(verify(server.certificate, authority, ...strict, 'sslserver', '-verify_ip', 'fd00::7')).toMatch(
    'OK',
  );
  expect(verify(administrator.certificate, authority, ...strict, 'sslclient')).toMatch('OK');
  expect(() => verify(released.client, released.authority, '-x509_strict')).toThrow('Key Identifier');
});

test('a kubeconfig from the previous release and a current host trust each other', async () => {
  const { authority, server } = await issueApiCertificates('secret', 'dev', [], NOW);
  expect(verify(server.certificate, released.authority)).toMatch('OK');
  expect(verify(released.client, authority)).toMatch('OK');
});

test('an authority from the previous release signs new certificates', async () => {
  const { key } = await derivedAuthority('secret', 'troupe dev api', NOW, 1);
  const server = await newServerCertificate({ certificate: released.authority, key }, ['n1'], NOW, 60_000);
  expect(verify(server.certificate, released.authority)).toMatch('OK');
});
