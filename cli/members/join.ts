// `troupe up --join`: joins a cluster as a member before the first start.

import type { JoinToken } from '../../daemon/join/token-text.ts';
import { parseListenFlag } from '../../daemon/listen.ts';
import { CLUSTER_FLAGS } from '../../daemon/members/invitation.ts';
import { finishJoin, joinAsMember, type MemberJoinOptions, undoJoin } from '../../daemon/members/join.ts';
import { type MemberList, ownRemoval, readMembership } from '../../daemon/members/list.ts';
import { hostPort } from '../../daemon/nats-server/index.ts';
import { computerName } from '../../daemon/node/computer-name.ts';
import { directoryFlag } from '../../daemon/printed-command.ts';
import { lockDirectory } from '../../daemon/state/directory-lock.ts';
import { readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Session } from '../session.ts';
import type { Progress } from '../up/progress.ts';
import { flagName } from '../up/remembered-flags.ts';

export interface MemberJoinFlags {
  readonly node?: string;
  readonly listen?: string;
  readonly encryptionKeyFile?: string;
  readonly forget?: readonly string[];
}

export interface JoinAndStart<Flags, Started> {
  readonly token: JoinToken;
  readonly directory: string;
  readonly flags: Flags;
  readonly progress: Progress;
  /** Starts the computer with its own flags and those of the cluster. */
  readonly start: (flags: Flags) => Promise<Started>;
}

/** A computer that has already joined only starts, so the command can be repeated. */
export async function joinAndStart<Flags extends MemberJoinFlags, Started>(
  { clock, io }: Session,
  { token, directory, flags, progress, start }: JoinAndStart<Flags, Started>,
): Promise<Started> {
  const options: MemberJoinOptions = {
    token,
    directory,
    name: flags.node ?? computerName(),
    listen: flags.listen === undefined ? undefined : parseListenFlag(flags.listen),
    check: (list) => checkFlags(flags, list),
    clock,
    progress,
    signal: io.signal,
  };
  const paths = statePaths(directory);
  using _lock = await lockDirectory(directory);
  if (readMembership(paths.nats)?.replicated && readPlan(paths)?.cluster === token.cluster) {
    progress.log('this machine is already a member: the token is not used');
    return start(flags);
  }
  const { self, list } = await joinAsMember(options);
  try {
    const started = await start({
      ...list.flags,
      ...flags,
      node: self.name,
      listen: hostPort(self.address, self.port),
    });
    finishJoin(directory);
    return started;
  } catch (error) {
    const membership = readMembership(paths.nats);
    const reason = membership && ownRemoval(membership)?.reason;
    if (!(await undoJoin(options)))
      progress.log(
        `this member keeps running, because the others may need it: ` +
          `see "troupe member list${directoryFlag(directory, io.env)}"`,
      );
    throw reason ? new TroupeError('SETUP', reason, { cause: error }) : error;
  }
}

function checkFlags(flags: MemberJoinFlags, list: MemberList): void {
  if (list.encrypted && flags.encryptionKeyFile === undefined)
    throw new TroupeError('SETUP', 'the cluster encrypts its store: pass --encryption-key-file');
  if (flags.forget?.length)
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
