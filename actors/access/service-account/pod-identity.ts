// What the pods of a ServiceAccount may do over NATS, and the records of the credentials that they were issued.
//
// No record holds a grant. Hosts read it from the pod and its account at each request, so a deleted pod or a narrowed
// annotation takes effect before the NATS servers learn of the revocation.
import {
  applicationInbox,
  applicationPermissions,
  grantSizeProblem,
} from '../../../messaging/application-account.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { type Permissions, servicePermissions } from '../../../messaging/permissions.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { actorGrantProblem, declaredActorGrant } from '../../../schemas/access/actor-grant.ts';
import {
  ACTOR_ANNOTATIONS,
  annotationProblems,
  coversSubject,
  declaredGrant,
  grantFrom,
} from '../../../schemas/access/nats-grant.ts';
import { storagePlural } from '../../../schemas/custom/custom-kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../../schemas/pod/phase.ts';
import type { PodCredentialRequest } from '../../../schemas/protocols/nats-identity.ts';
import { summarize, ViewIndex } from '../../resources/index.ts';
import type { View, ViewEntry } from '../../runtime/index.ts';
import { type ServiceGrant, serviceGrantOf } from '../service-grant.ts';
import { serviceAccountNameOf } from './automount.ts';

export const POD_CREDENTIALS = 'podcredentials';

/** A JWT with larger permissions does not fit in the line with which a client connects to Troupe's servers. */
const MAX_PERMISSION_BYTES = 11_000;

export type IssuedToPod = {
  readonly pod: PodCredentialRequest;
  readonly publicKey: string;
  /** The hash of the grant. */
  readonly grant: string;
  /** Identifies the key that signed the newest credential. */
  readonly signer: string;
  /** When the last credential for this key expires, in epoch milliseconds. */
  readonly expiresAt: number;
  /** Set if the credential does not expire. See lasting-keys.ts. */
  readonly lasting?: {
    readonly name: string;
    readonly issuedAt: number;
    /** Hosts revoke it unless the pod's node has asked for it again by then, in epoch milliseconds. */
    readonly renewBy: number;
  };
  /** Set if the pod's account was exempt from isolation. */
  readonly isExempt?: boolean;
  /** Set if the key is also a user of the cluster's account: the ID in its subjects, which the pod keeps for life. */
  readonly credential?: string;
  /** Set if the pod's node closes its connections after a renewal. */
  readonly reconnects?: {
    readonly serviceAccount: string;
    readonly access: PodAccess;
    /** The pod's last turn, in epoch milliseconds. */
    readonly at?: number;
  };
};

/** What the NATS servers let one key of a pod do. */
export type PodAccess = Permissions & {
  /** The kinds that it may host. Set if the key is also a user of the cluster's account. */
  readonly kinds?: readonly string[];
};

declare module '../../../schemas/kind-types.ts' {
  interface PlainKinds {
    podcredentials: KubeObject<IssuedToPod>;
  }
}

type Account = Pick<KubeObject, 'metadata'>;

export const issuedIn = summarize(({ record }: ViewEntry<KubeObject<IssuedToPod>>) => record.object.spec!);
const byCredential = new ViewIndex(POD_CREDENTIALS, (entry) => [issuedIn(entry).credential ?? []].flat());
const byPod = new ViewIndex(POD_CREDENTIALS, (entry) => [issuedIn(entry).pod.uid]);
const byAccount = new ViewIndex(POD_CREDENTIALS, (entry) => {
  const { pod, reconnects } = issuedIn(entry);
  return reconnects ? [`${pod.namespace}/${reconnects.serviceAccount}`] : [];
});
const identityIn = summarize(({ record }: ViewEntry<Pod>) => {
  const { metadata, spec, status } = record.object;
  return { uid: metadata.uid, name: serviceAccountNameOf(spec), hasEnded: isTerminalPhase(status?.phase) };
});

export function issuedWithId(view: View, credential: string): IssuedToPod[] {
  return [...byCredential.get(view, credential).values()].map(issuedIn);
}

export function issuedTo(view: View, uid: string): IssuedToPod[] {
  return [...byPod.get(view, uid).values()].map(issuedIn);
}

/** The credentials of the account's running pods whose nodes close connections. */
export function reconnectingIn(view: View, { metadata: { namespace, name } }: Account): IssuedToPod[] {
  const issued = [...byAccount.get(view, `${namespace}/${name}`).values()].map(issuedIn);
  return issued.filter(({ pod }) => accountOfPod(view, pod));
}

/** Undefined once the pod has terminated or is deleted. */
export function accountOfPod(
  view: View,
  { namespace, name, uid }: PodCredentialRequest,
): ViewEntry | undefined {
  const pod = view.get(keyOf({ plural: 'pods', namespace, name }));
  const identity = pod && identityIn(pod);
  if (identity?.uid !== uid || identity.hasEnded) return undefined;
  return view.get(keyOf({ plural: 'serviceaccounts', namespace, name: identity.name }));
}

/**
 * A durable push consumer keeps a subject in the inbox of the pod that created it. So the pods of an account end their
 * inbox prefixes with the same token, and may subscribe to each other's inboxes. `uid` can be a wildcard.
 */
export function podInbox({ metadata: { namespace, name } }: Account, cluster: string, uid: string): string {
  return `${applicationInbox(uid)}.${sha256(`${cluster}/${namespace}/${name}`).slice(0, 24)}`;
}

/** The permissions of the pod's credential for subjects and streams. */
export function podPermissions(account: Account, cluster: string, uid: string): Permissions {
  const grant = declaredGrant(account) ?? grantFrom(() => [], '');
  const own = applicationPermissions(grant, cluster, uid);
  const shared = grant.streams.length > 0 ? [`${podInbox(account, cluster, '*')}.>`] : [];
  const permissions = { ...own, subscribe: [...own.subscribe, ...shared] };
  if (!serviceGrantOf(account)?.kinds.length) return permissions;
  // The option `streams` finds a stream by its subjects.
  return { ...permissions, publish: [...new Set([...permissions.publish, '$JS.API.STREAM.NAMES'])] };
}

export function podAccess(account: Account, cluster: string, uid: string): PodAccess {
  return { ...podPermissions(account, cluster, uid), kinds: serviceGrantOf(account)?.kinds };
}

/** True if `outer` allows everything that `inner` does. */
export function coversAccess(outer: PodAccess, inner: PodAccess): boolean {
  const covers = (verb: 'publish' | 'subscribe') =>
    inner[verb].every((subject) => outer[verb].some((wider) => coversSubject(wider, subject)));
  const coversKinds =
    !inner.kinds || (!!outer.kinds && inner.kinds.every((kind) => outer.kinds!.includes(kind)));
  return coversKinds && covers('publish') && covers('subscribe');
}

/** The permissions of the pod's credential for actors. */
export function actorPermissions({ kinds }: ServiceGrant, cluster: string, credential: string): Permissions {
  return servicePermissions(cluster, credential, kinds.map(storagePlural));
}

/** Says why the account's NATS annotations are invalid, if they are. */
export function identityProblem(account: Account, cluster: string): string | undefined {
  const [grant, actors] = [declaredGrant(account), declaredActorGrant(account.metadata.annotations)];
  return (
    annotationProblems(account.metadata)[0] ??
    (grant && grantSizeProblem(grant, cluster)) ??
    (actors && (actorGrantProblem(actors) ?? sizeProblem(account, cluster)))
  );
}

function sizeProblem(account: Account, cluster: string): string | undefined {
  const permissions = actorPermissions(serviceGrantOf(account)!, cluster, '0'.repeat(12));
  const bytes = Buffer.byteLength(JSON.stringify(permissions));
  if (bytes <= MAX_PERMISSION_BYTES) return undefined;
  const limit = `the limit is ${MAX_PERMISSION_BYTES}: divide the kinds among several ServiceAccounts`;
  return `${ACTOR_ANNOTATIONS.kinds} needs ${bytes} bytes of NATS permissions, and ${limit}`;
}
