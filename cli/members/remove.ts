// `troupe member remove` and `troupe member reset`: the two ways in which members leave a cluster.

import { memberKey } from '../../actors/cluster/joining/member.ts';
import { existingObjects } from '../../actors/cluster/same-store.ts';
import { readPlainRecord } from '../../actors/runtime/index.ts';
import {
  isReplicated,
  type MemberList,
  type Membership,
  otherMembers,
  readMembership,
} from '../../daemon/members/list.ts';
import { unlessRefused } from '../../daemon/members/list-store.ts';
import { removeMember } from '../../daemon/members/removal.ts';
import { sendRequest } from '../../daemon/members/requests.ts';
import { checkIsOnlySurvivor, describeReset } from '../../daemon/members/reset.ts';
import { previousDirectory, recoverStoreChange } from '../../daemon/members/store-change.ts';
import { directoryFlag } from '../../daemon/printed-command.ts';
import { supervisorPid } from '../../daemon/start.ts';
import { lockDirectory } from '../../daemon/state/directory-lock.ts';
import { isAlive, SUPERVISE } from '../../daemon/supervision/roles.ts';
import { spawnRole } from '../../daemon/supervision/supervised-process.ts';
import { retry } from '../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { requireConsent } from '../confirm.ts';
import type { Session } from '../session.ts';
import { Progress } from '../up/progress.ts';
import { type LocalMember, withClient } from './context.ts';
import { reportCredentials, revokeCredentials } from './credentials.ts';

const REQUEST_MS = 10_000;
const API_MS = 90_000;

export async function remove(
  session: Session,
  local: LocalMember,
  membership: Membership,
  name: string,
  yes: boolean,
): Promise<void> {
  const progress = new Progress(session.io.stderr, session.clock);
  const during = <T>(text: string, work: Promise<T>) => {
    const step = progress.step(text);
    return work.finally(() => step.done());
  };
  const attempt = (accepted?: readonly string[]) =>
    during(`removing member "${name}"`, removeMember(local.store, membership, name, accepted));
  // Not retry(): it repeats only if another stream has gone offline since the answer.
  for (let losses = await attempt(); losses.length > 0; losses = await attempt(losses))
    await requireConsent(session.io, {
      command: 'member',
      yes,
      details: [
        ...losses.map((stream) => `No running member has a replica of ${stream}.`),
        `To keep the messages, start "${name}" before you remove it.`,
      ],
      effect: `this destroys the streams of which only "${name}" has a replica`,
    });
  const list = await during('revoking its credentials', revokeAndDeleteNodes(session, local, [name]));
  session.print(`member "${name}" removed`);
  reportCredentials(session, local, list, [name]);
}

export async function reset(
  session: Session,
  local: LocalMember,
  membership: Membership,
  yes: boolean,
): Promise<void> {
  const { clock, io } = session;
  const { paths, plan } = local;
  using _lock = await lockDirectory(paths.directory);
  if (isReplicated(previousDirectory(paths.nats))) {
    if (supervisorPid(paths.directory) !== undefined)
      throw new TroupeError('CONFLICT', 'a reset is in progress: see up.log');
    // An interrupted reset has already written its member list.
    await recoverStoreChange(local.store);
    return reset(session, local, readMembership(paths.nats)!, yes);
  }
  if (!membership.replicated) throw new TroupeError('SETUP', 'this machine is already the only member');
  await checkIsOnlySurvivor(membership);
  const others = otherMembers(membership).map(({ name }) => name);
  const report = await describeReset(local.store, membership).catch(({ message }: Error) => [
    `The replica could not be checked: ${message}`,
  ]);
  const names = others.map((name) => `"${name}"`).join(', ');
  await requireConsent(io, {
    command: 'member',
    yes,
    details: [...report, 'Make sure that the other members are off, not just unreachable.'],
    effect: `this removes ${names} permanently, and loses any write that had not reached this member`,
    declined: 'the cluster was not reset',
  });
  const started =
    supervisorPid(paths.directory) === undefined ? spawnRole('up', [SUPERVISE], paths) : undefined;
  started?.unref();
  const isSupervised = () =>
    (started?.pid !== undefined && isAlive(started.pid)) || supervisorPid(paths.directory) !== undefined;
  const step = new Progress(io.stderr, clock).step('resetting the cluster');
  let list: MemberList;
  try {
    await sendRequest({ nats: paths.nats, clock, signal: io.signal, isSupervised }, { action: 'reset' });
    step.update('waiting for the API');
    list = await revokeAndDeleteNodes(session, local, others);
  } finally {
    step.done();
  }
  session.print(`cluster "${plan.cluster}" was reset: "${plan.node}" is its only member`);
  reportCredentials(session, local, list, others);
  session.warn(
    `Add members with "troupe member invite${directoryFlag(paths.directory, io.env)}". ` +
      `Restart any host that joined with "troupe host join".`,
  );
}

/** The pods of a deleted node are replaced without waiting for their tolerations, and lose their own credentials. */
function revokeAndDeleteNodes(
  session: Session,
  local: LocalMember,
  names: readonly string[],
): Promise<MemberList> {
  const { store } = local;
  return retry(unlessRefused(store.clock, API_MS), store.signal, () =>
    withClient(session, local, REQUEST_MS, async (client, world) => {
      const bucket = await existingObjects(world, store.cluster);
      const list = await revokeCredentials(local, world, bucket);
      for (const name of names) {
        // The command can be repeated after a machine has joined as a node of this name.
        const wasMember = local.membership!.list.members.some((member) => member.name === name);
        if (!wasMember && (await readPlainRecord(bucket, memberKey('node', name)))) continue;
        await client.delete('nodes', name).catch((error: unknown) => {
          if (!hasCode(error, 'NOT_FOUND')) throw error;
        });
      }
      return list;
    }),
  );
}
