// The member list: the computers that each run a nats-server, a host and an agent. It is stored in a bucket of its own,
// so that a backup never restores it. Each member keeps a copy, from which it starts its server without a quorum.

import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { SelfIssued } from '../../actors/cluster/joining/key-holder.ts';
import { hostPort, isLoopback } from '../../messaging/nats-server/configuration.ts';
import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { InheritedSettings } from '../join/inherited-settings.ts';
import { directoryFlag } from '../printed-command.ts';
import { readPlan, statePaths } from '../state/state-directory.ts';

export interface ClusterMember {
  /** The name of its node. */
  readonly name: string;
  /** The name of its nats-server. It is never reused, because it identifies a Raft peer. */
  readonly server: string;
  readonly address: string;
  readonly port: number;
  readonly routePort: number;
  /** Set until the streams are replicated for it. One member joins at a time. */
  readonly joining?: true;
  /** Why another member cannot finish the join yet. It applies only while `joining` is set. */
  readonly joinDelay?: string;
}

export interface RemovedMember extends Pick<ClusterMember, 'name' | 'server' | 'address'> {
  readonly reason: string;
  /** The credentials that it had issued to itself, which stay revoked. Absent until they have been looked up. */
  readonly credentials?: readonly SelfIssued[];
  /** When that lookup found that some are not on record, in epoch milliseconds. Only a rotation ends those. */
  readonly unrecordedAt?: number;
}

/** Starts the reason of a member that was removed before it had finished joining. */
export const JOIN_FAILED = 'joining failed';

/** The settings that a joining member inherits are those of the last member to invite one, or to change them. */
export interface MemberList extends InheritedSettings {
  readonly members: readonly ClusterMember[];
  /** The most recently removed members. */
  readonly removed: readonly RemovedMember[];
  /** True if every member must encrypt its store. */
  readonly encrypted: boolean;
  /** Set while `troupe restore` replaces the objects. No member runs its host or agent then. */
  readonly restoring?: true;
  /** The server that a command is restarting. `until` is in epoch milliseconds, in case the command is killed. */
  readonly restarting?: { readonly server: string; readonly until: number };
}

/** This computer's copy of the list. */
export interface Membership {
  /** The name of this computer's nats-server. */
  readonly self: string;
  /** False while this computer runs a standalone server. */
  readonly replicated: boolean;
  readonly list: MemberList;
  /** The revision of the list in its bucket. */
  readonly revision: number;
}

export const MAX_MEMBERS = 7;
const MAX_REMOVED = 20;
const MAX_DELAY_LENGTH = 500;
export const MAX_REPLICAS = 3;

export const membershipPath = (nats: string): string => join(nats, 'members.json');

/** `nats` is the server's directory. Undefined if no member was ever invited. Errors: `SETUP`. */
export function readMembership(nats: string): Membership | undefined {
  const path = membershipPath(nats);
  if (!existsSync(path)) return undefined;
  try {
    const membership = JSON.parse(readFileSync(path, 'utf8')) as Membership;
    if (ownEntry(membership) || ownRemoval(membership)) return membership;
  } catch {
    // Reported below.
  }
  throw new TroupeError(
    'SETUP',
    `${path} is damaged: remove this member, run "troupe down${directoryFlag(dirname(nats))}" and join again`,
  );
}

export function writeMembership(nats: string, membership: Membership): Promise<void> {
  return writeDurably(membershipPath(nats), `${JSON.stringify(membership, null, 2)}\n`);
}

/** True if the store in this server directory is one replica of several. */
export function isReplicated(nats: string): boolean {
  return readMembership(nats)?.replicated === true;
}

type Own = Pick<Membership, 'self' | 'list'>;

export const ownEntry = ({ self, list }: Own): ClusterMember | undefined =>
  list.members.find(({ server }) => server === self);

export const ownRemoval = ({ self, list }: Own): RemovedMember | undefined =>
  list.removed.find(({ server }) => server === self);

export const otherMembers = ({ self, list }: Own): ClusterMember[] =>
  list.members.filter(({ server }) => server !== self);

/** The name of the member that runs a server. */
export const nameOf = ({ list }: Own, server: string): string =>
  list.members.find((member) => member.server === server)?.name ?? server;

export const urlOf = ({ address, port }: ClusterMember): string =>
  `${isLoopback(address) ? 'nats' : 'tls'}://${hostPort(address, port)}`;

/** The URLs for clients: this computer's server, and those of the members that have finished joining. */
export function serverUrls(membership: Membership): string[] {
  const own = ownEntry(membership);
  return [...(own ? [own] : []), ...otherMembers(membership).filter(({ joining }) => !joining)].map(urlOf);
}

export function routeAdvice(members: readonly ClusterMember[]): string {
  const routes = members.map(({ name, address, routePort }) => `${hostPort(address, routePort)} (${name})`);
  return `check that the members can reach each other on their route ports, TCP ${routes.join(', ')}`;
}

export const replicasFor = ({ members }: MemberList): number => Math.min(members.length, MAX_REPLICAS);

export const quorumOf = (size: number): number => Math.floor(size / 2) + 1;

/** Errors: `ALREADY_EXISTS`, `SETUP`. */
export function checkCanJoin(
  { members }: MemberList,
  { name, address }: Pick<ClusterMember, 'name' | 'address'>,
): void {
  if (members.some((member) => member.name === name)) {
    const fix = `choose another --node, or run "troupe member remove ${name}" on a member`;
    throw new TroupeError('ALREADY_EXISTS', `member "${name}" already exists: ${fix}`);
  }
  if (members.length >= MAX_MEMBERS)
    throw new TroupeError('SETUP', `a cluster has at most ${MAX_MEMBERS} members: join as a node instead`);
  const other = members.find((member) => isLoopback(member.address) !== isLoopback(address));
  if (other) {
    const conflict = `member "${other.name}" listens on ${other.address}, and this machine on ${address}`;
    throw new TroupeError('SETUP', `${conflict}: either all members use loopback, or none`);
  }
}

export function withJoinFinished(list: MemberList): MemberList {
  const members = list.members.map(({ joining: _joining, joinDelay: _joinDelay, ...member }) => member);
  return { ...list, members };
}

export function withJoinDelay(list: MemberList, cause: string): MemberList {
  const joinDelay = cause.replace(/\p{Cc}+/gu, ' ').slice(0, MAX_DELAY_LENGTH);
  return { ...list, members: list.members.map((one) => (one.joining ? { ...one, joinDelay } : one)) };
}

/** `member "m3" to finish joining`, with the cause of its delay. Undefined unless the member is joining. */
export function describeJoin(member: ClusterMember | undefined): string | undefined {
  if (!member?.joining) return undefined;
  return `member "${member.name}" to finish joining${member.joinDelay ? `: ${member.joinDelay}` : ''}`;
}

export function withRemoved(list: MemberList, servers: readonly string[], reason: string): MemberList {
  const leaving = list.members
    .filter(({ server }) => servers.includes(server))
    .map(({ name, server, address }) => ({ name, server, address, reason }));
  return {
    ...list,
    members: list.members.filter(({ server }) => !servers.includes(server)),
    removed: [...list.removed, ...leaving].slice(-MAX_REMOVED),
  };
}

/** `nats` is the server's directory. */
export function removedError(membership: Membership, nats: string): TroupeError {
  const { reason } = ownRemoval(membership)!;
  if (readPlan(statePaths(dirname(nats)))?.joined)
    return new TroupeError('SETUP', `this machine stays a node (${reason}): the command can be repeated`);
  return new TroupeError(
    'SETUP',
    `this machine is not a member (${reason}): run "troupe down${directoryFlag(dirname(nats))}" before it joins again`,
  );
}
