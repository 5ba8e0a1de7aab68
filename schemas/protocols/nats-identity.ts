// The request with which a node gets the NATS credential of one of its pods from a signing host, and the files
// in which the pod finds it.
import * as t from 'io-ts';

/**
 * An annotation on the agent's copy of a pod. `true`: its ServiceAccount declares a NATS identity. `unknown`: the host
 * has not seen that account, so the pod gets an identity if there is one, and otherwise starts without.
 */
export const HAS_NATS_IDENTITY = 'nats.troupe.dev/identity';

export const PodCredentialRequest = t.type(
  { namespace: t.string, name: t.string, uid: t.string },
  'PodCredentialRequest',
);
export type PodCredentialRequest = t.TypeOf<typeof PodCredentialRequest>;

/** What a node adds to its request. */
export interface NodeSupport {
  /** COMPAT(0.12.0): its proxy knows neither `substituteSeed` nor the inboxes that an account's pods share. */
  readonly keepsSubstitute?: boolean;
  /** The pod has started without the proxy, and so gets the credential itself. */
  readonly isDirect?: boolean;
  /** The node closes the pod's connections after it has replaced the credential, so they need no revocation. */
  readonly canReconnect?: boolean;
  /** Set if the pod has a credential. `validMs` is how long its connections stay valid, or zero if that is unknown. */
  readonly replaces?: { readonly version?: string; readonly validMs: number };
}

export interface PodCredential {
  /** The content of a `.creds` file. */
  readonly creds: string;
  readonly servers: readonly string[];
  /** @internal The addresses that the servers announce, to which a client can move. */
  readonly advertised?: readonly string[];
  /** The servers' CA certificates, as PEM. */
  readonly ca?: string;
  readonly tlsFirst?: boolean;
  readonly inboxPrefix: string;
  readonly lifetimeMs: number;
  /** @internal It does not expire. Hosts revoke it if the node does not ask again within the lifetime. */
  readonly isLasting?: boolean;
  /** @internal The secret from which the proxy derives the pod's substitutes. Default: the seed in `creds`. */
  readonly substituteSeed?: string;
  /** @internal Changes with the grant and with the signing key. */
  readonly version?: string;
  /** @internal When the node closes the connections that use the previous credential. */
  readonly reconnectAfterMs?: number;
  /** @internal No other pod serves while this one reconnects. */
  readonly isOnlyReplica?: boolean;
  /** If true, the node of a new pod keeps this credential, and connects for the pod. */
  readonly isIsolated?: boolean;
  /** A second credential, in the cluster's account. Set if the ServiceAccount names kinds. */
  readonly actors?: Pick<PodCredential, 'creds' | 'inboxPrefix'> & Pick<ActorsContext, 'cluster' | 'subject'>;
}

export interface PodCredentialReply {
  /** Absent if the pod's ServiceAccount declares nothing, or the pod has terminated. */
  readonly credential?: PodCredential;
}

/** A context of the `nats` command. `creds` and `ca` are paths. */
export interface PodContext {
  readonly url: string;
  readonly creds: string;
  readonly ca?: string;
  readonly inbox_prefix: string;
  readonly tls_first?: boolean;
}

/** The variable with the path of the pod's {@link ActorsContext}. */
export const ACTORS_CONTEXT = 'TROUPE_ACTORS_CONTEXT';

export interface ActorsContext extends PodContext {
  readonly cluster: string;
  readonly namespace: string;
  /** Takes the place of `troupe.<cluster>.actor` in the pod's requests. */
  readonly subject: string;
}
