// Checks which certificate a running nats-server presents. The server sends INFO in plain text before the TLS
// handshake.
import { createConnection } from 'node:net';
import { connect } from 'node:tls';
import { clock } from '../conformance/worlds.ts';

/** Resolves to true once the server presents the certificate with this fingerprint, or to false after 30 s. */
export async function servesCertificate(url: string, fingerprint: string): Promise<boolean> {
  const { hostname: host, port } = new URL(url);
  const currentFingerprint = () =>
    new Promise<string>((resolve) => {
      const plain = createConnection({ host, port: Number(port) });
      plain.once('data', () => {
        const secure = connect({ socket: plain, rejectUnauthorized: false }, () => {
          resolve(secure.getPeerCertificate().fingerprint256);
          secure.destroy();
        });
        secure.on('error', () => resolve(''));
      });
      plain.on('error', () => resolve(''));
    });
  const deadline = clock.monotonic() + 30_000;
  while (clock.monotonic() < deadline) {
    if ((await currentFingerprint()) === fingerprint) return true;
    await clock.sleep(20);
  }
  return false;
}
