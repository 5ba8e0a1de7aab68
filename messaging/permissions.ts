// What each kind of NATS user of a cluster may publish and listen to. Pure: a table that the credentials are made
// from and that a spec reads. Hosts and administrators may do everything in the cluster's account; a node only what
// is its own; a token only asks to join; a limited user only sends API requests under its own ID.
import { toToken } from './identity.ts';
import { SERVICE_GROUP } from './service.ts';
import { subjectsOf } from './subjects.ts';
import { userInbox } from './user-subjects.ts';

/** Kinds of users. */
export type Role = 'admin' | 'host' | 'node' | 'token' | 'user';

export interface Member {
  readonly role: Role;
  /** Of the host or node; of a token or a user's credential, its ID. */
  readonly name: string;
}

export interface Permissions {
  readonly publish: readonly string[];
  readonly subscribe: readonly string[];
}

/** Kinds whose facts a node follows, for its pods' sake. Facts hold no values. */
const FOLLOWED = ['pods', 'configmaps', 'secrets', 'persistentvolumeclaims', 'nodes'];

/**
 * Of a user of the servers' own account: asks them what they are, tells them who is revoked, has them elect a leader.
 * No more, since all that is stored passes through that account from one server to another.
 */
export const SYSTEM_PERMISSIONS: Permissions = {
  publish: ['$SYS.REQ.SERVER.PING.*', '$SYS.REQ.CLAIMS.UPDATE', '$NRG.V.>'],
  subscribe: ['_INBOX.>'],
};

/** Of a host there: hears how the servers are, and has them elect a leader. Who is revoked they hear from who signs. */
export const HOST_SYSTEM_PERMISSIONS: Permissions = {
  publish: ['$SYS.REQ.SERVER.PING.RAFTZ', '$SYS.REQ.SERVER.PING.JSZ', '$NRG.V.>'],
  subscribe: ['_INBOX.>'],
};

/** Undefined: everything in the account. */
export function permissionsOf({ role, name }: Member, cluster: string): Permissions | undefined {
  const subjects = subjectsOf(cluster);
  const inbox = `${inboxOf({ role, name })}.>`;
  switch (role) {
    case 'admin':
    case 'host':
      return undefined;
    case 'node':
      return {
        // Whoever asks it something listens to an inbox that nobody can guess. NATS' `allow_responses` would let it
        // say anything anywhere: it could send itself a message that asks for an answer there. Who leaves a stream
        // of answers says so below the inbox they come to.
        publish: [subjects.fromNode(name).all, subjects.beat(name), `${ASKERS}.>`, inbox],
        subscribe: [
          `${subjects.nodeAll(name).slice(0, -1)}>`,
          ...FOLLOWED.map((plural) => subjects.facts(plural)),
          ...serving(subjects.services),
          subjects.fromNodes.drain,
          subjects.fromNodes.drained(name),
          inbox,
        ],
      };
    case 'user':
      return { publish: [subjects.user(name), inbox], subscribe: [inbox] };
    case 'token':
      return { publish: [subjects.join(name)], subscribe: [inbox] };
  }
}

/** As a member of Services that are subjects: its share of the requests, never a copy of all, and what it is. */
function serving(services: string): string[] {
  return [`${services} ${SERVICE_GROUP}`, '$SRV.>'];
}

/** Below it those listen for answers who may ask nodes. */
const ASKERS = '_INBOX';

/** The prefix of a user's inboxes: its own, so that nobody who may not listen to everything hears another's answers. */
export function inboxOf({ role, name }: Member): string {
  if (role === 'user') return userInbox(name);
  return role === 'admin' || role === 'host' ? ASKERS : `_INBOX_${role}_${toToken(name)}`;
}
