// Lets a command restart this member's nats-server only while the others keep the quorum. Members take turns through a
// mark in the member list, because a server that is about to stop still looks healthy.
import { dirname } from 'node:path';
import { retry } from '../../messaging/retry.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { directoryFlag } from '../printed-command.ts';
import { isOnTrial } from '../state/plan-trial.ts';
import { statePaths } from '../state/state-directory.ts';
import type { PrivateStore } from '../store/maintenance.ts';
import { type ClusterHealth, isHealthy, verifiedHealth } from './health.ts';
import { type MemberList, type Membership, nameOf, quorumOf, serverUrls } from './list.ts';
import { connectAdmin, readList, unlessRefused, writeList } from './list-store.ts';

const ELECTION_MS = 20_000;
/** For the steps of a change that come before the wait for its processes. */
const STOP_MS = 60_000;

/**
 * Call before a restart that takes at most `withinMs`, and dispose of the result after it. Resolves to undefined if the
 * cluster does not depend on this server. Errors: `SETUP`.
 */
export async function takeRestartTurn(
  store: PrivateStore & { readonly signal: AbortSignal },
  known: Membership,
  withinMs: number,
): Promise<AsyncDisposable | undefined> {
  const { cluster, clock, signal } = store;
  const policy = unlessRefused(clock, ELECTION_MS);
  const paths = statePaths(dirname(store.directory));
  const read = async () => {
    await using admin = await connectAdmin(store, serverUrls(known));
    return (await readList(admin, cluster))!;
  };
  const write = async (list: MemberList, revision: number) => {
    await using admin = await connectAdmin(store, serverUrls(known));
    await writeList(admin, cluster, { list, revision });
  };
  const isTaken = await retry(policy, signal, async () => {
    // The list is read first, so the write fails if another member has taken a turn since the health was read.
    const stored = await read().catch((error: Error) => error);
    const membership = stored instanceof Error ? known : { ...known, ...stored };
    if (!needsTurn(membership, await verifiedHealth(store, membership), clock.now())) return false;
    if (stored instanceof Error) throw stored;
    const restarting = { server: known.self, until: clock.now() + STOP_MS + withinMs };
    await write({ ...stored.list, restarting }, stored.revision);
    return true;
  }).catch((cause: Error) => {
    const stop = `"troupe stop --keep-containers${directoryFlag(paths.directory)}"`;
    throw new TroupeError(
      'SETUP',
      `nothing was changed, because a restart of this member's nats-server could stop the cluster: ` +
        `${cause.message}. To accept an outage, run ${stop}, and then this command again`,
      { cause },
    );
  });
  const end = async () => {
    // The supervisor continues a change that was interrupted, or that another command began. A mark that stays expires.
    if (signal.aborted || isOnTrial(paths)) return;
    await retry(policy, signal, async () => {
      const { list, revision } = await read();
      if (list.restarting?.server === known.self) await write({ ...list, restarting: undefined }, revision);
    }).catch(() => {});
  };
  return isTaken ? { [Symbol.asyncDispose]: end } : undefined;
}

/**
 * False if a restart costs nothing, and may be the repair: this server does not respond, or the quorum is lost. Every
 * other member must be healthy, because any three may hold a stream. Pure, and exported for its spec.
 * Errors: `SETUP`; `UNAVAILABLE` if the obstacle may soon be gone.
 */
export function needsTurn(
  membership: Membership,
  { members, hasQuorum }: ClusterHealth,
  now: number,
): boolean {
  const { self, list } = membership;
  const running = members.filter(({ store }) => store !== 'unreachable');
  if (!running.some(({ member }) => member.server === self) || running.length < quorumOf(members.length))
    return false;
  if (list.restarting && list.restarting.server !== self && now < list.restarting.until) {
    const seconds = Math.ceil((list.restarting.until - now) / 1_000);
    const name = nameOf(membership, list.restarting.server);
    throw new TroupeError('SETUP', `member "${name}" is restarting. Wait for that, at most ${seconds} s`);
  }
  const others = members.filter(({ member }) => member.server !== self);
  const down = others.find(({ store }) => store === 'unreachable');
  if (down)
    throw new TroupeError('SETUP', `member "${down.member.name}" is unreachable. Start or replace it first`);
  if (others.length < quorumOf(members.length))
    throw new TroupeError('SETUP', 'two members need each other for a quorum. Add a third first');
  if (!hasQuorum) throw new TroupeError('UNAVAILABLE', 'the NATS servers have no leader');
  const unready = others.find((one) => one.member.joining || !isHealthy(one));
  if (!unready) return true;
  const { name, joining } = unready.member;
  const state = joining ? 'still joining' : unready.store;
  throw new TroupeError('UNAVAILABLE', `member "${name}" is ${state}. Wait until it is healthy`);
}
