// Keeps a gateway's certificates, its checks of client certificates and the administrator's kubeconfig up to date with
// the cluster's keys, revocations and names.

import { X509Certificate } from 'node:crypto';
import {
  type CertificateRevocation,
  issueTimeAfter,
  revokedCertificatesKey,
} from '../../actors/cluster/joining/revocation.ts';
import { RecentCache, readPlainRecord } from '../../actors/runtime/index.ts';
import type { Gateway, Tls } from '../../gateway/index.ts';
import type { Clock, World } from '../../messaging/ports.ts';
import { serialQueue } from '../../messaging/serial-queue.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { ADMINISTRATORS } from '../../schemas/access/user.ts';
import { timestamp } from '../../schemas/time.ts';
import { writePrivate } from '../nats-server/index.ts';
import { CLOCK_SKEW_MS, parseCertificates, REQUESTED_BACKDATE_MS, validityOf } from '../nats-server/pem.ts';
import { expiresSoon } from '../rotation/expiry.ts';
import type { ClusterPlan, StateDirectory } from '../state/state-directory.ts';
import { type HostNames, shareNames } from './alternative-names.ts';
import { type ApiCertificates, apiAuthoritySecret, issueApiCertificates } from './certificates.ts';
import { publishAuthority } from './in-cluster.ts';
import { kubeconfigText } from './kubeconfig.ts';

/** A gateway renews as soon as it has started, and then keeps the certificates that it started with. */
const REUSE_MS = 10_000;
const EXAMINED_BYTES = 2 * 2 ** 20;

export interface RenewerOptions {
  readonly paths: StateDirectory;
  readonly plan: ClusterPlan | undefined;
  readonly cluster: string;
  readonly world: World;
  /** Leaves the kubeconfig to the host that owns the directory. */
  readonly isGuest?: boolean;
  readonly names?: HostNames;
}

export class CertificateRenewer {
  /** Set by the first call of `issue`. */
  certificates!: ApiCertificates;
  /** The next renewal uses these two. */
  names: HostNames | undefined;
  addresses: readonly string[] = [];
  readonly #options: RenewerOptions;
  #revoked: readonly CertificateRevocation[] = [];
  #attached: { readonly gateway: Gateway; readonly onRenewed: () => void } | undefined;
  #issued: { readonly inputs: string; readonly atMs: number } | undefined;
  readonly #inTurn = serialQueue();

  constructor(options: RenewerOptions) {
    this.#options = options;
    this.names = options.names;
  }

  /** Issues the certificates for a server at these addresses, and publishes the authorities for pods. */
  async issue(addresses: readonly string[]): Promise<Tls> {
    const { paths, plan, cluster, world } = this.#options;
    this.addresses = addresses;
    const bucket = await world.store.bucket(bucketsOf(cluster).objects);
    const stored = await readPlainRecord(bucket, revokedCertificatesKey);
    this.#revoked = stored?.record.object.spec?.certificates ?? [];
    const names = [...addresses, ...(await shareNames(bucket, this.names))];
    const secret = apiAuthoritySecret(paths, plan)!;
    const [inputs, atMs] = [JSON.stringify([secret, names, this.#revoked]), this.issueTime()];
    if (inputs !== this.#issued?.inputs || Math.abs(atMs - this.#issued.atMs) > REUSE_MS) {
      this.certificates = await issueApiCertificates(secret, cluster, names, atMs);
      this.#issued = { inputs, atMs };
    }
    const { server, authority, proxyClient } = this.certificates;
    await publishAuthority(world, cluster, { certificate: authority, isTemporary: false });
    const checkClient = clientCheck(authority, this.#revoked, world.clock);
    return { ...server, proxyClient, clientAuthority: authority, checkClient };
  }

  attach(gateway: Gateway, onRenewed: () => void): void {
    this.#attached = { gateway, onRenewed };
  }

  /** The time to write into a new certificate, so that earlier revocations do not cover it. */
  issueTime(): number {
    return issueTimeAfter(this.#revoked, this.#options.world.clock.now());
  }

  /** Calls run one after another. Does nothing until a gateway is attached. */
  renew(): Promise<void> {
    return this.#inTurn(() => this.#renew());
  }

  async #renew(): Promise<void> {
    if (!this.#attached) return;
    const { paths, cluster, isGuest } = this.#options;
    const { gateway, onRenewed } = this.#attached;
    const tls = await this.issue(this.addresses);
    if (!isGuest) writePrivate(paths.kubeconfig, kubeconfigText(cluster, gateway.url, this.certificates));
    gateway.renew(tls);
    onRenewed();
  }
}

/** Refuses a certificate that is revoked, has expired or is from a retired authority, and warns before it expires. */
export function clientCheck(
  trusted: string,
  revoked: readonly CertificateRevocation[],
  clock: Pick<Clock, 'now'>,
): NonNullable<Tls['checkClient']> {
  const authorities = parseCertificates(trusted);
  const examine = (der: Buffer) => {
    const certificate = new X509Certificate(der);
    const { CN: user, O: groups } = certificate.toLegacyObject().subject;
    // The signer refuses this group, and only the administrator's certificate is issued without a request.
    const isRequested = ![groups].flat().includes(ADMINISTRATORS);
    const validity = validityOf(certificate, isRequested ? REQUESTED_BACKDATE_MS : CLOCK_SKEW_MS);
    const isTrusted = authorities.some((authority) => certificate.checkIssued(authority));
    return { user, validity, isTrusted };
  };
  // Parsing a certificate costs a large part of a new connection.
  const examined = new RecentCache<ReturnType<typeof examine>>(EXAMINED_BYTES);
  return (der) => {
    const key = der.toString('latin1');
    if (!examined.has(key)) examined.set(key, examine(der), 2 * key.length);
    const { user, validity, isTrusted } = examined.get(key)!;
    const isRefused =
      !isTrusted ||
      validity.expiresAt <= clock.now() ||
      revoked.some(({ username, upTo }) => username === user && validity.issuedAt <= upTo);
    if (isRefused || !expiresSoon(validity, clock.now())) return { isRefused };
    return {
      warning: `your client certificate expires at ${timestamp(validity.expiresAt)}: get a new kubeconfig`,
    };
  };
}
