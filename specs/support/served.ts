// Which certificate a running nats-server shows. It greets in plain text before it speaks TLS.
import { createConnection } from 'node:net';
import { connect } from 'node:tls';
import { clock } from '../conformance/worlds.ts';

/** True as soon as the server shows the certificate with this fingerprint. */
export async function served(url: string, fingerprint: string): Promise<boolean> {
  const { hostname: host, port } = new URL(url);
  const shown = () =>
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
  const until = clock.monotonic() + 30_000;
  while (clock.monotonic() < until) {
    if ((await shown()) === fingerprint) return true;
    await clock.sleep(20);
  }
  return false;
}
