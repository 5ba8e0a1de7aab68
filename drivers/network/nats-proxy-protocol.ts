// The messages between an agent and its node's NATS proxy, which is daemon/nats-proxy/main.ts. The proxy also sends
// `!` and a pod's UID when that pod's subscriptions have changed, and `!ADDRESS REASON` when it has refused a client.
import type { PodCredential } from '../../schemas/protocols/nats-identity.ts';
import type { PodDrain, PodTraffic } from '../../schemas/protocols/nats-traffic.ts';

/** On the node's bridge address. Running containers have it in their variables, so it must not change. */
export const PROXY_PORT = 10_422;

/** After SIGTERM, the proxy drains its pods for at most this long, and exits. */
export const EXIT_DRAIN_MS = 2_000;

export interface ProxyCalls {
  /** Resolves to the pod's substitute. New connections of all pods go to the servers of this credential. */
  admit(uid: string, credential: PodCredential): Promise<Omit<PodCredential, 'servers'>>;
  /** The servers have moved. The proxy tries these too, until a credential names them. */
  expect(servers: Pick<PodCredential, 'servers' | 'ca'>): void;
  release(uid: string): void;
  /** Releases all other pods. */
  retain(uids: readonly string[]): void;
  /** Idempotent. A client whose pod is not admitted yet would be refused, and some clients take that as final. */
  listen(): Promise<void>;
  /** Drains and closes the connections that the pod had at this time, in epoch milliseconds. It takes seconds. */
  closeConnections(uid: string, openAt: number): Promise<void>;
  /** Resolves when the pod owes no reply. It takes up to `withinMs`. */
  drain(uid: string, options: PodDrain): Promise<void>;
  traffic(): [uid: string, traffic: PodTraffic][];
}

export interface ProxyRequest {
  readonly name: keyof ProxyCalls;
  readonly args: readonly unknown[];
}

export interface ProxyReply<Result = unknown> {
  readonly result?: Result;
  readonly error?: string;
}
