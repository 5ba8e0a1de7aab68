// Applies the revocation and expiry checks of client certificates to the server's connections. A refused or expired
// certificate counts as no certificate, so that the client gets a 401 response.
import type { PeerCertificate } from 'node:tls';
import type { IncomingMessage, ServerResponse, TLSSocket, Tls } from './server.ts';

/** A certificate that was valid when its client connected. */
interface AdmittedCertificate {
  readonly der: Buffer;
  readonly expiresAt: number;
  warning?: string;
}

/** What the gateway reads of a client's certificate. A resumed session may be authorized without one. */
type Peer = Partial<Pick<PeerCertificate, 'raw' | 'subject' | 'valid_to'>>;

const peers = new WeakMap<TLSSocket, Peer>();

/** Reading a certificate is expensive, so it is done once per connection. */
export function peerOf(socket: TLSSocket): Peer {
  if (!peers.has(socket)) {
    const { raw, subject, valid_to }: Peer = socket.getPeerCertificate() ?? {};
    peers.set(socket, { raw, subject, valid_to });
  }
  return peers.get(socket)!;
}

export class ClientCertificates {
  private tls: Tls;
  private readonly admitted = new WeakMap<object, AdmittedCertificate>();

  constructor(tls: Tls) {
    this.tls = tls;
  }

  admit(socket: TLSSocket): void {
    const peer = socket.authorized ? peerOf(socket) : undefined;
    const certificate = peer?.raw && { der: peer.raw, expiresAt: Date.parse(peer.valid_to!) };
    if (certificate && !this.isRefused(certificate)) this.admitted.set(socket, certificate);
    else socket.authorized = false;
  }

  /** Call it before each request. Like the TLS handshake, it uses real time, also if the cluster's time is virtual. */
  checkExpiry(request: IncomingMessage): void {
    const socket = request.socket as TLSSocket;
    const certificate = this.admitted.get(socket);
    if (certificate) socket.authorized = Date.now() < certificate.expiresAt;
  }

  warn(request: IncomingMessage, response: ServerResponse): void {
    const warning = this.admitted.get(request.socket)?.warning;
    if (warning) response.setHeader('Warning', `299 - "${warning}"`);
  }

  /** Closes the connections whose certificates are no longer accepted, and with them their watches and streams. */
  renew(tls: Tls, sockets: Iterable<TLSSocket>): void {
    this.tls = tls;
    for (const socket of sockets) {
      const certificate = this.admitted.get(socket);
      if (certificate && this.isRefused(certificate)) socket.destroy();
    }
  }

  private isRefused(certificate: AdmittedCertificate): boolean {
    const { isRefused = false, warning } = this.tls.checkClient?.(certificate.der) ?? {};
    certificate.warning = warning;
    return isRefused;
  }
}
