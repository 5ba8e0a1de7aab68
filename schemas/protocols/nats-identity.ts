// The request with which a node gets the NATS credential of one of its pods from a signing host.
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

export interface PodCredential {
  /** The content of a `.creds` file. */
  readonly creds: string;
  readonly servers: readonly string[];
  /** The servers' CA certificates, as PEM. */
  readonly ca?: string;
  readonly tlsFirst?: boolean;
  readonly inboxPrefix: string;
  readonly lifetimeMs: number;
}

export interface PodCredentialReply {
  /** Absent if the pod's ServiceAccount declares nothing, or the pod has terminated. */
  readonly credential?: PodCredential;
}
