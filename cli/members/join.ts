// `troupe up --join`: makes a new computer or a node a member.

import { adoptSettings, CLUSTER_FLAGS, listenerFlags } from '../../daemon/join/inherited-settings.ts';
import type { JoinToken } from '../../daemon/join/token-text.ts';
import { parseListenFlag } from '../../daemon/listen.ts';
import { finishJoin, joinAsMember, type MemberJoinOptions, undoJoin } from '../../daemon/members/join.ts';
import { type MemberList, ownRemoval, readMembership } from '../../daemon/members/list.ts';
import { awaitPendingPromotion, checkCanPromote } from '../../daemon/members/promotion.ts';
import { hostPort } from '../../daemon/nats-server/index.ts';
import { computerName } from '../../daemon/node/computer-name.ts';
import { directoryFlag } from '../../daemon/printed-command.ts';
import { logWarnings } from '../../daemon/reporting.ts';
import { lockDirectory } from '../../daemon/state/directory-lock.ts';
import { committedPlan } from '../../daemon/state/plan-trial.ts';
import { type ClusterPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { parseDuration } from '../print/time.ts';
import type { Session } from '../session.ts';
import type { Progress } from '../up/progress.ts';
import { flagName } from '../up/remembered-flags.ts';

export interface MemberJoinFlags {
  readonly node?: string;
  readonly listen?: string;
  readonly systemd?: boolean;
  readonly wait?: string;
  readonly encryptionKeyFile?: string;
  readonly forget?: readonly string[];
}

export interface JoinAndStart<Flags, Started> {
  readonly token: JoinToken;
  readonly directory: string;
  readonly flags: Flags;
  readonly progress: Progress;
  /** Starts the computer with these flags, and those that the plan remembers. */
  readonly start: (flags: Flags, plan: ClusterPlan | undefined) => Promise<Started>;
}

/** A computer that has already joined only starts, so the command can be repeated. */
export async function joinAndStart<Flags extends MemberJoinFlags, Started>(
  { clock, io }: Session,
  { token, directory, flags, progress, start }: JoinAndStart<Flags, Started>,
): Promise<Started> {
  const paths = statePaths(directory);
  const ports = { directory, clock, progress, signal: io.signal };
  const listen = flags.listen === undefined ? undefined : parseListenFlag(flags.listen);
  using _lock = await lockDirectory(directory);
  const before = committedPlan(paths);
  if (before?.joined?.role === 'node') {
    checkCanPromote(paths, before, token, flags.node);
    const withinMs = flags.wait === undefined ? undefined : parseDuration(flags.wait);
    await awaitPendingPromotion({ ...ports, systemd: flags.systemd, withinMs }, before);
  }
  const plan = committedPlan(paths);
  const node = plan?.joined?.role === 'node' ? plan : undefined;
  const membership = readMembership(paths.nats);
  if (!node && membership?.replicated && plan?.cluster === token.cluster) {
    progress.log('this machine is already a member: the token is not used');
    // The first attempt has chosen the port.
    const isSame = listen?.address === plan.listen?.address && listen?.port === undefined;
    return start(isSame ? { ...flags, listen: plan.flags?.listen } : flags, plan);
  }
  const options: MemberJoinOptions = {
    ...ports,
    token,
    name: node?.node ?? flags.node ?? computerName(),
    isNode: node !== undefined,
    listen,
    check: (list) => checkFlags(flags, list, node !== undefined),
  };
  const { self, list } = await joinAsMember(options);
  try {
    const own = { node: self.name, listen: hostPort(self.address, self.port) };
    const listeners = await listenerFlags(list, self.address, flags, (name, where) =>
      logWarnings(progress, [`${flagName(name)} is not inherited, because ${where} is in use: pass another`]),
    );
    const inherited = { ...(await adoptSettings(paths, list)), ...listeners };
    const names = Object.keys(inherited).filter((name) => !(name in flags));
    if (names.length > 0) progress.log(`using the cluster's flags: ${names.map(flagName).join(', ')}`);
    const started = await start({ ...inherited, ...flags, ...own }, plan);
    finishJoin(directory);
    return started;
  } catch (error) {
    const membership = readMembership(paths.nats);
    const reason = membership && ownRemoval(membership)?.reason;
    // After an interruption, the supervisor of a node may be about to begin.
    const isUndone = !(node && io.signal.aborted) && (await undoJoin(options));
    if (node && committedPlan(paths)?.joined)
      progress.log(
        isUndone
          ? `"${self.name}" is still a node, and the command can be repeated`
          : 'the join goes on in the background, and the node keeps running: repeat the command to wait for it',
      );
    else if (!isUndone)
      progress.log(
        `this member keeps running, because the others may need it: ` +
          `see "troupe member list${directoryFlag(directory, io.env)}"`,
      );
    throw reason ? new TroupeError('SETUP', reason, { cause: error }) : error;
  }
}

function checkFlags(flags: MemberJoinFlags, list: MemberList, isNode: boolean): void {
  if (list.encrypted && flags.encryptionKeyFile === undefined)
    throw new TroupeError('SETUP', 'the cluster encrypts its store: pass --encryption-key-file');
  if (flags.forget?.length && !isNode)
    throw new TroupeError('SETUP', '--forget does not apply to a machine that has not joined yet');
  const given: Readonly<Record<string, unknown>> = { ...flags };
  for (const name of CLUSTER_FLAGS) {
    if (given[name] === undefined || JSON.stringify(given[name]) === JSON.stringify(list.flags[name]))
      continue;
    const value = name in list.flags ? JSON.stringify(list.flags[name]) : 'the default';
    throw new TroupeError(
      'SETUP',
      `${flagName(name)} differs from the cluster's, which is ${value}: omit it`,
    );
  }
}
