// `troupe member invite`: prepares the cluster for more members, and prints the command with which they join.

import { existsSync } from 'node:fs';
import { changeFlags } from '../../daemon/change-flags.ts';
import { createToken } from '../../daemon/join/tokens.ts';
import { parseListenFlag } from '../../daemon/listen.ts';
import { checkQuorum } from '../../daemon/members/health.ts';
import { updateFlags } from '../../daemon/members/invitation.ts';
import { ownEntry, readMembership } from '../../daemon/members/list.ts';
import { unlessRefused } from '../../daemon/members/list-store.ts';
import { sendRequest } from '../../daemon/members/requests.ts';
import { CLIENT_PORT, ROUTE_PORT } from '../../daemon/members/server-options.ts';
import { hostPort, isLoopback, serverPaths } from '../../daemon/nats-server/index.ts';
import { directoryFlag } from '../../daemon/printed-command.ts';
import { logWarnings } from '../../daemon/reporting.ts';
import { supervisorPid } from '../../daemon/start.ts';
import type { ClusterPlan } from '../../daemon/state/state-directory.ts';
import { canInstallUnit, UNIT_PATH } from '../../daemon/supervision/systemd-unit.ts';
import { defaultAddress, ipv4Routes } from '../../drivers/computer/real-computer.ts';
import { readSavedSettings } from '../../messaging/nats-server/configuration.ts';
import { retry } from '../../messaging/retry.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import { UsageError } from '../errors.ts';
import { asAdministrator } from '../join/administrator.ts';
import { parseDuration } from '../print/time.ts';
import type { Session } from '../session.ts';
import { confirmNatsRestart } from '../up/nats-restart.ts';
import { oldAddressWarnings } from '../up/old-address.ts';
import { Progress } from '../up/progress.ts';
import type { LocalMember } from './context.ts';

export interface InviteFlags {
  readonly listen?: string;
  readonly ttl?: string;
  readonly uses?: string;
  readonly yes?: boolean;
}

/** The host may be restarting with the new address. */
const HOST_MS = 60_000;

export async function invite(session: Session, local: LocalMember, flags: InviteFlags): Promise<void> {
  const { clock } = session;
  const { paths, plan, store, membership } = local;
  const location = directoryFlag(paths.directory, session.io.env);
  const ttlMs = parseDuration(flags.ttl ?? '1h');
  if (!ttlMs || ttlMs <= 0)
    throw new UsageError(`invalid --ttl "${flags.ttl}": use a duration such as 30m`, 'member');
  const uses = Number(flags.uses ?? '2');
  if (!Number.isInteger(uses) || uses < 1)
    throw new UsageError(`invalid --uses "${flags.uses}": use a number`, 'member');
  if (supervisorPid(paths.directory) === undefined)
    throw new TroupeError(
      'SETUP',
      `the cluster is not running on this machine: run "troupe up --detach${location}" first`,
    );
  if (!membership?.replicated) await prepare(session, local, flags);
  else if (flags.listen !== undefined)
    throw new UsageError(
      '--listen cannot change the address of a member: replace the member instead',
      'member',
    );
  else
    await retry(unlessRefused(store.clock, HOST_MS), store.signal, () =>
      checkQuorum(store, membership).then(() => updateFlags(store, plan, membership)),
    );
  const { address, port, routePort } = ownEntry(readMembership(paths.nats)!)!;
  await retry(unlessRefused(store.clock, HOST_MS), store.signal, () =>
    asAdministrator(session, paths.directory, 'troupe member', async ({ world, context }) => {
      const spec = { role: 'member', expiresAt: clock.now() + ttlMs, uses, credentialMs: ttlMs } as const;
      const { text } = await createToken({ ...world, context }, spec);
      const machines = uses === 1 ? 'the other machine' : `up to ${uses} other machines`;
      session.warn(
        `Run this on ${machines} within ${flags.ttl ?? '1h'}. It gives full control of the cluster.`,
      );
      const theirs = `${CLIENT_PORT} and ${ROUTE_PORT} on each new member`;
      session.warn(`Open TCP ports ${port} and ${routePort} on ${address}, and ${theirs}.`);
      // The other computers most likely resemble this one. If they do not, --systemd fails before it uses the token.
      const hasSystemd = canInstallUnit();
      if (hasSystemd && !existsSync(UNIT_PATH))
        session.warn(`To start this machine at boot too, run "troupe up --systemd${location}" here.`);
      session.print(`TROUPE_TOKEN=${text} troupe up ${hasSystemd ? '--systemd' : '--detach'} --join`);
    }),
  );
}

/** Creates the member list, and moves nats-server to an address that other computers reach. */
async function prepare(session: Session, { paths, plan }: LocalMember, flags: InviteFlags): Promise<void> {
  const { clock, io } = session;
  if (plan.replicas !== undefined) {
    const location = directoryFlag(paths.directory, io.env);
    const fix = `run "troupe up --detach --forget replicas${location}"`;
    throw new TroupeError('SETUP', `--replicas would keep this cluster from replicating: ${fix}`);
  }
  const given = flags.listen === undefined ? plan.listen : parseListenFlag(flags.listen, 'listen', 'member');
  const listen = given ?? { address: defaultAddress(await ipv4Routes()) };
  if (!given && isLoopback(listen.address))
    throw new UsageError('this machine has no address that others can reach: pass --listen', 'member');
  const isSupervised = () => supervisorPid(paths.directory) !== undefined;
  const createList = (at: NonNullable<ClusterPlan['listen']>) =>
    sendRequest(
      { nats: paths.nats, clock, signal: io.signal, isSupervised },
      { action: 'invite', listen: at },
    );
  const current = {
    address: '127.0.0.1',
    ...plan.listen,
    port: readSavedSettings(serverPaths(paths.nats))!.port,
  };
  const moved = { address: listen.address, port: listen.port ?? current.port };
  const moves = !sameJson(moved, current);
  // The command that joins runs on another machine, and cannot ask.
  const cause = moves ? 'this' : 'the join of a second member';
  await confirmNatsRestart(session, { command: 'member', yes: flags.yes, paths, plan, moves, cause });
  // The supervisor refuses an old nats-server here, before the move costs the clients a reconnection.
  await createList(current);
  if (!moves) return;
  const remembered = { ...plan.flags, listen: hostPort(moved.address, moved.port) };
  const progress = new Progress(io.stderr, clock);
  const options = {
    paths,
    clock,
    signal: io.signal,
    withinMs: HOST_MS,
    log: (line: string) => progress.log(line),
  };
  progress.log(`moving NATS to ${remembered.listen}`);
  const after = { ...plan, listen: moved, flags: remembered };
  await changeFlags(options, plan, after);
  await createList(moved);
  const oldNats = hostPort(current.address, current.port);
  logWarnings(progress, await oldAddressWarnings(session, { paths, plan: after }, plan, oldNats));
}
