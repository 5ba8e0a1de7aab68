// Makes this computer a member: obtains the key files with a token, and adds the computer to the member list. `troupe
// up` then starts it like any other member, and the running members replicate the store to it.

import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { isIP } from 'node:net';
import { isPortFree } from '../../messaging/nats-server/process.ts';
import type { Clock } from '../../messaging/ports.ts';
import { retry } from '../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { requestMemberKeys } from '../join/join.ts';
import { credsFile, keyFile } from '../join/saved-credential.ts';
import type { JoinToken } from '../join/token-text.ts';
import {
  hostPort,
  prepareTrust,
  readSeeds,
  saveKeyFiles,
  serverPaths,
  writePrivate,
} from '../nats-server/index.ts';
import { directoryFlag } from '../printed-command.ts';
import type { Progress } from '../reporting.ts';
import { supervisorPid } from '../start.ts';
import { committedPlan } from '../state/plan-trial.ts';
import {
  type ClusterPlan,
  createStateDirectory,
  readPlan,
  type StateDirectory,
  statePaths,
} from '../state/state-directory.ts';
import { checkNamesAreFree, removeStateFiles, stateFiles } from '../state/state-files.ts';
import { serverProcesses } from '../supervision/roles.ts';
import { takeDown } from '../take-down.ts';
import {
  type ClusterMember,
  checkCanJoin,
  describeJoin,
  JOIN_FAILED,
  type MemberList,
  type Membership,
  ownEntry,
  ownRemoval,
  readMembership,
  serverUrls,
  withRemoved,
  writeMembership,
} from './list.ts';
import { connectAdmin, readList, unlessRefused, writeList } from './list-store.ts';
import { pendingPlan, removeServerFiles } from './promotion-files.ts';
import { checkCanReplicate, newMember, withUnreservedPorts } from './server-options.ts';

/** Long enough for another member's join, which this one waits for. */
const QUEUE_MS = 180_000;
/** The cluster is unavailable while the second member joins. */
const CONTACT_MS = 60_000;
const CANCEL_MS = 10_000;

export interface MemberJoinOptions {
  readonly token: JoinToken;
  readonly directory: string;
  readonly name: string;
  /** True if the directory is that of a node, which keeps running. */
  readonly isNode: boolean;
  /** Default: the address from which this computer reaches the cluster. */
  readonly listen: ClusterPlan['listen'];
  /** Throws if this computer's flags do not fit the cluster. Nothing has changed in the cluster yet. */
  readonly check: (list: MemberList) => void;
  readonly clock: Clock;
  readonly progress: Progress;
  readonly signal: AbortSignal;
}

/** Errors: `SETUP`, `UNAUTHORIZED`, `ALREADY_EXISTS`, `UNAVAILABLE`. The token can then be used again here. */
export async function joinAsMember(
  options: MemberJoinOptions,
): Promise<{ self: ClusterMember; list: MemberList }> {
  const { token, directory, name, isNode, clock, progress } = options;
  if (!isNode) {
    await removeInterruptedJoin(statePaths(directory));
    checkDirectoryIsEmpty(statePaths(directory));
  } else if (!(await undoJoin(options)))
    throw new TroupeError('CONFLICT', `another command is making node "${name}" a member`);
  await checkCanReplicate();
  const { address, port } = options.listen ?? { address: await addressTowards(token.servers[0]!) };
  if (port !== undefined && !(await isPortFree(address, port)))
    throw new TroupeError(
      'SETUP',
      `cannot listen on ${hostPort(address, port)}: it is in use, or not on this machine`,
    );
  let self: ClusterMember = { ...(await newMember(name, address, port)), joining: true };
  const paths = createStateDirectory(directory);
  const store = { directory: paths.nats, cluster: token.cluster, clock };
  const step = progress.step('contacting the cluster');
  try {
    const keys = await retry(unlessRefused(options.clock, CONTACT_MS), options.signal, () =>
      requestMemberKeys({ ...options, role: isNode ? 'node' : 'host', paths }).catch((error: Error) => {
        if (isNode && hasCode(error, 'ALREADY_EXISTS')) throw unknownNodeError(error);
        step.update(`contacting the cluster: ${error.message}`);
        throw error;
      }),
    );
    await saveKeyFiles(paths.nats, keys);
    await prepareTrust(serverPaths(paths.nats), token.cluster, []);
    step.update('waiting for the member list');
    const list = await retry(unlessRefused(options.clock, QUEUE_MS), options.signal, async () => {
      await using admin = await connectAdmin(store, token.servers);
      const stored = await readList(admin, token.cluster);
      if (!stored)
        throw new TroupeError('SETUP', 'the cluster has no member list: run "troupe member invite" there');
      // The reply to an earlier attempt was lost.
      if (ownEntry({ self: self.server, list: stored.list })) return stored.list;
      const other = stored.list.members.find(({ joining }) => joining);
      if (other) {
        step.update(`waiting for ${describeJoin(other)}`);
        const cause = other.joinDelay ? `: ${other.joinDelay}` : '';
        throw new TroupeError('CONFLICT', `member "${other.name}" is still joining${cause}`);
      }
      checkCanJoin(stored.list, self);
      options.check(stored.list);
      self = await withUnreservedPorts(self, stored.list.members, port);
      const joined = { ...stored.list, members: [...stored.list.members, self] };
      await writeList(admin, token.cluster, { ...stored, list: joined });
      return joined;
    });
    await writeMembership(paths.nats, { self: self.server, replicated: true, list, revision: 0 });
    return { self, list };
  } catch (error) {
    if (isNode) await removeServerFiles(paths);
    else await removeStateFiles(paths.directory, {}, ['host.nk', 'node/persistent']);
    throw error;
  } finally {
    step.done();
  }
}

function unknownNodeError(cause: Error): TroupeError {
  const hint = 'If that is this machine, its credential was revoked, or a member runs an earlier release';
  return new TroupeError('ALREADY_EXISTS', `${cause.message}. ${hint}`, { cause });
}

/**
 * Call when the first start has failed. Undoes the join unless the server is running: the others may then already
 * need it for their quorum. Resolves to true if it was undone.
 */
export async function undoJoin(options: MemberJoinOptions): Promise<boolean> {
  const { directory, isNode, clock, progress } = options;
  const paths = statePaths(directory);
  const membership = readMembership(paths.nats);
  if (isNode) {
    if (!committedPlan(paths)?.joined || pendingPlan(paths)) return false;
    if (membership && !ownRemoval(membership)) await cancelOwnJoin(options, membership);
    await removeServerFiles(paths);
    return true;
  }
  if (!membership) return true;
  if (!ownRemoval(membership)) {
    if (supervisorPid(paths.directory) !== undefined || serverProcesses(paths.nats).length > 0) return false;
    await cancelOwnJoin(options, membership);
  }
  const key = readFileSync(keyFile(paths, 'host'), 'utf8');
  await takeDown({ directory, clock, progress, keepData: false, keepVolumes: true });
  await removeStateFiles(paths.directory, {}, ['node/persistent']);
  writePrivate(keyFile(createStateDirectory(directory), 'host'), key);
  return true;
}

/** If this fails, the other members cancel the join when they cannot reach this one. */
async function cancelOwnJoin(
  { token, directory, clock }: MemberJoinOptions,
  membership: Membership,
): Promise<void> {
  const store = { directory: statePaths(directory).nats, cluster: token.cluster, clock };
  await retry(unlessRefused(clock, CANCEL_MS), undefined, async () => {
    await using admin = await connectAdmin(store, serverUrls(membership).slice(1));
    const stored = (await readList(admin, token.cluster))!;
    const list = withRemoved(stored.list, [membership.self], `${JOIN_FAILED}: it did not start`);
    await writeList(admin, token.cluster, { ...stored, list });
  }).catch(() => {});
}

/** The key that allows a token to be used again is no longer needed. */
export function finishJoin(directory: string): void {
  rmSync(keyFile(statePaths(directory), 'host'), { force: true });
}

/**
 * A join that was killed or lost power before its first start has left key files. The other members cancel it, because
 * its server never answers.
 */
async function removeInterruptedJoin(paths: StateDirectory): Promise<void> {
  const hasRun =
    readPlan(paths) || [serverPaths(paths.nats).store, credsFile(paths, 'host')].some(existsSync);
  if (hasRun || !existsSync(keyFile(paths, 'host'))) return;
  const { managed } = stateFiles(paths.directory, {});
  await removeStateFiles(
    paths.directory,
    {},
    managed.filter((path) => !path.startsWith('nats/')),
  );
}

function checkDirectoryIsEmpty(paths: StateDirectory): void {
  if (readPlan(paths) || readSeeds(paths.nats) || existsSync(serverPaths(paths.nats).remembered)) {
    const fix = `run "troupe down${directoryFlag(paths.directory)}" first, or choose another --directory`;
    throw new TroupeError('SETUP', `${paths.directory} already belongs to a cluster: ${fix}`);
  }
  checkNamesAreFree(paths.directory, {});
}

/** Connecting a UDP socket selects a route, and sends nothing. */
async function addressTowards(url: string): Promise<string> {
  const { hostname, port } = new URL(url);
  const host = hostname.replace(/^\[|\]$/g, '');
  const socket = createSocket(isIP(host) === 6 ? 'udp6' : 'udp4');
  try {
    socket.connect(Number(port), host);
    await once(socket, 'connect');
    return socket.address().address;
  } catch (cause) {
    throw new TroupeError('SETUP', `this machine has no route to ${host}: ${(cause as Error).message}`, {
      cause,
    });
  } finally {
    socket.close();
  }
}
