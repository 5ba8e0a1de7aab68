// The subjects that each role of NATS user may publish and subscribe to. Credentials are built from this table, and a
// spec checks it. Hosts and administrators may do everything in the cluster's account. A node may use only its own
// subjects, a join token may only request to join, and a limited user may only send API requests under its own ID.
import { toToken } from './identity.ts';
import { SERVICE_GROUP } from './service.ts';
import { subjectsOf } from './subjects.ts';
import { userInbox } from './user-subjects.ts';

/** The roles of NATS users. */
export type Role = 'admin' | 'host' | 'node' | 'token' | 'user';

export interface Member {
  readonly role: Role;
  /** The name of the host or node, or the ID of the token or user credential. */
  readonly name: string;
  /** For the user credential of a service: the storage plurals of the kinds that it hosts. */
  readonly hostedKinds?: readonly string[];
}

export interface Permissions {
  readonly publish: readonly string[];
  readonly subscribe: readonly string[];
  /** NATS' `allow_responses`, which lets a caller choose any subject. So Troupe's code must check each reply. */
  readonly mayRespond?: boolean;
}

/** The kinds whose facts a node subscribes to in order to run its pods. Facts contain no object data. */
const NODE_FACT_KINDS = ['pods', 'configmaps', 'secrets', 'persistentvolumeclaims', 'nodes'];

/**
 * The permissions of a system account user: query the servers, push revocations and remove a server. It gets no more,
 * because all stored data is replicated through that account.
 */
export const SYSTEM_PERMISSIONS: Permissions = {
  publish: ['$SYS.REQ.SERVER.PING.*', '$SYS.REQ.CLAIMS.UPDATE', '$JS.API.SERVER.REMOVE'],
  subscribe: ['_INBOX.>'],
};

/**
 * The permissions of a host in the system account: query the servers. Only the holder of the signing keys pushes
 * revocations.
 */
export const HOST_SYSTEM_PERMISSIONS: Permissions = {
  publish: ['$SYS.REQ.SERVER.PING.JSZ'],
  subscribe: ['_INBOX.>'],
};

/** Undefined means full access to the account. `beat` is the subject of a node's heartbeats. */
export function permissionsOf({ role, name, hostedKinds }: Member, cluster: string): Permissions | undefined {
  const subjects = subjectsOf(cluster);
  const inbox = `${inboxPrefixOf({ role, name })}.>`;
  switch (role) {
    case 'admin':
    case 'host':
      return undefined;
    case 'node':
      return {
        // A node may publish to requesters' inboxes, whose names are unguessable. NATS' `allow_responses` would be
        // unsafe: the node could send itself a request with any reply subject, and then publish there. It also
        // publishes under its own inbox, to cancel a stream of replies. `_R_` is the inbox of another account.
        publish: [subjects.fromNode(name).all, subjects.beat(name), `${PRIVILEGED_INBOX}.>`, '_R_.>', inbox],
        subscribe: [
          `${subjects.nodeAll(name).slice(0, -1)}>`,
          ...NODE_FACT_KINDS.map((plural) => subjects.facts(plural)),
          ...serviceSubscriptions(subjects.services),
          subjects.fromNodes.drain,
          subjects.fromNodes.drained(name),
          inbox,
        ],
      };
    case 'user':
      if (hostedKinds) return servicePermissions(cluster, name, hostedKinds);
      return { publish: [subjects.user(name), inbox], subscribe: [inbox] };
    case 'token':
      return { publish: [subjects.join(name)], subscribe: [inbox] };
  }
}

/**
 * A service receives the messages of its kinds, and replies to the hosts' unguessable inboxes. Everything else it sends
 * under its own ID, for a host to check. It has no JetStream subject: the body, headers or reply subject of such a
 * request can reach any key.
 */
export function servicePermissions(
  cluster: string,
  credential: string,
  plurals: readonly string[],
): Permissions {
  const subjects = subjectsOf(cluster);
  const inbox = `${userInbox(credential)}.>`;
  const requests = [subjects.user(credential), subjects.hosting(credential, '*')];
  // A pod that only calls or watches kinds receives no request.
  if (plurals.length === 0) return { publish: [...requests, inbox], subscribe: [inbox] };
  const hosted = plurals.map((plural) => ({ plural, ...subjects.hosted(plural) }));
  return {
    publish: [
      ...requests,
      ...hosted.map(({ hostBeats }) => hostBeats),
      ...plurals.map(subjects.live),
      inbox,
      `${PRIVILEGED_INBOX}.>`,
    ],
    subscribe: [
      inbox,
      ...hosted.flatMap(({ plural, ping, ownInspections }) => [
        `${subjects.root}.mail.*.${plural}.>`,
        ping,
        `${ping}.>`,
        ownInspections,
      ]),
      `${subjects.hostMetrics(credential)}.*`,
      subjects.metricsHosts,
    ],
  };
}

/**
 * The subscriptions for serving Service subjects: only in the queue group, so that a node never sees all requests, and
 * NATS micro discovery.
 */
function serviceSubscriptions(services: string): string[] {
  return [`${services} ${SERVICE_GROUP}`, '$SRV.>'];
}

/** The inbox prefix of the users that may send requests to nodes. */
const PRIVILEGED_INBOX = '_INBOX';

/** A user's inbox prefix. Each restricted user has its own, so that it cannot receive another user's replies. */
export function inboxPrefixOf({ role, name }: Member): string {
  if (role === 'user') return userInbox(name);
  return role === 'admin' || role === 'host' ? PRIVILEGED_INBOX : `_INBOX_${role}_${toToken(name)}`;
}
