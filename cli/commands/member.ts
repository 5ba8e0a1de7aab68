// `troupe member`: manages the computers that each run a nats-server, a host and an agent. It runs on a member.

import type { Command } from 'commander';
import { DEFAULT_CLUSTER, DIRECTORY_HELP, defaultStateDirectory } from '../../daemon/context.ts';
import { ownRemoval, readMembership, removedError } from '../../daemon/members/list.ts';
import { clusterFlags, directoryFlag } from '../../daemon/printed-command.ts';
import { readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import type { LocalMember } from '../members/context.ts';
import { type InviteFlags, invite } from '../members/invite.ts';
import { list } from '../members/list.ts';
import { remove, reset } from '../members/remove.ts';
import { parseOutputFormat } from '../print/output.ts';
import type { Session } from '../session.ts';

interface MemberFlags extends InviteFlags {
  readonly directory?: string;
  readonly output?: string;
}

const FLAGS_OF_ACTION: Readonly<Record<string, readonly string[]>> = {
  invite: ['listen', 'ttl', 'uses', 'yes'],
  list: ['output'],
  remove: ['yes'],
  reset: ['yes'],
};

export const command: CommandDefinition<MemberFlags> = {
  declare: (on: Command) =>
    on
      .argument('<action>', 'invite, list, remove, or reset to continue with this member alone')
      .argument('[name]', 'remove: the name of the member')
      .option('--directory <path>', DIRECTORY_HELP)
      .option(
        '--listen <address[:port]>',
        'invite: the address of this machine (default: that of the default route)',
      )
      .option('--ttl <duration>', 'invite: how long the command can be used (default: 1h)')
      .option('--uses <number>', 'invite: number of machines that can join (default: 2)')
      .option('-o, --output <format>', 'list: output format: json')
      .option('-y, --yes', 'invite, remove, reset: do not ask for confirmation before data is lost'),
  run: async (session, [action = '', name], flags): Promise<number> => {
    if (!Object.hasOwn(FLAGS_OF_ACTION, action))
      throw new UsageError(`unknown action "${action}": use invite, list, remove or reset`, 'member', {
        verb: action,
      });
    const other = Object.keys(flags).find(
      (flag) => flag !== 'directory' && !FLAGS_OF_ACTION[action]!.includes(flag),
    );
    if (other) throw new UsageError(`--${other} does not apply to "troupe member ${action}"`, 'member');
    if (action === 'remove' && name === undefined)
      throw new UsageError('the name of a member is needed', 'member');
    if (action !== 'remove' && name !== undefined)
      throw new UsageError(`unexpected argument: ${name}`, 'member');
    const asJson = parseOutputFormat(flags.output, ['json']) === 'json';
    const local = localMember(session, flags);
    if (action === 'invite') return invite(session, local, flags).then(() => 0);
    const { membership } = local;
    if (!membership)
      throw new TroupeError(
        'SETUP',
        `this machine is the only member: ` +
          `add others with "troupe member invite${directoryFlag(local.paths.directory, session.io.env)}"`,
      );
    if (action === 'list') return list(session, local, membership, asJson);
    if (action === 'remove') await remove(session, local, membership, name!, flags.yes === true);
    else await reset(session, local, membership, flags.yes === true);
    return 0;
  },
};

function localMember({ io, globals, clock }: Session, flags: MemberFlags): LocalMember {
  const cluster = globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
  const paths = statePaths(flags.directory ?? defaultStateDirectory(cluster, io.env));
  const plan = readPlan(paths);
  const location = directoryFlag(paths.directory, io.env);
  if (!plan || plan.embedded)
    throw new TroupeError(
      'SETUP',
      `${paths.directory} holds no cluster: ` +
        `run "troupe up --detach${clusterFlags(cluster, paths.directory, io.env)}" first`,
    );
  if (plan.joined)
    throw new TroupeError(
      'SETUP',
      `this machine joined as a ${plan.joined.role}: run the command on a member`,
    );
  if (!plan.privateServer)
    throw new TroupeError(
      'SETUP',
      `this cluster has no members, because you run its NATS servers: see "troupe doctor${location}"`,
    );
  const membership = readMembership(paths.nats);
  if (membership && ownRemoval(membership)) throw removedError(membership, paths.nats);
  return {
    paths,
    plan,
    membership,
    store: { directory: paths.nats, cluster: plan.cluster, clock, signal: io.signal },
  };
}
