// The command's part in making a node a member: the checks before the token is used, and the wait for the supervisor.
import { existsSync, readFileSync } from 'node:fs';
import { readCreds } from '../../messaging/nats/trust.ts';
import { isPortFree } from '../../messaging/nats-server/process.ts';
import { poll } from '../../messaging/retry.ts';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import { changeFlags } from '../change-flags.ts';
import { credsFile } from '../join/saved-credential.ts';
import type { JoinToken } from '../join/token-text.ts';
import { hostPort } from '../nats-server/index.ts';
import { directoryFlag } from '../printed-command.ts';
import { READY_WITHIN_MS, startDeadline } from '../ready.ts';
import {
  buildClusterPlan,
  checkSameRuntime,
  type StartedCluster,
  startSupervisor,
  supervisorPid,
  type UpOptions,
  waitUntilUp,
} from '../start.ts';
import { committedPlan } from '../state/plan-trial.ts';
import { checkLocation } from '../state/relocation.ts';
import { type ClusterPlan, type StateDirectory, statePaths, wantsSync } from '../state/state-directory.ts';
import { refuseTakenNames, stateFiles } from '../state/state-files.ts';
import { applyStoreFlags } from '../store-settings.ts';
import { hasInstalledUnit, hasUsersUnit, startUsersUnit } from '../supervision/systemd-unit.ts';
import { UsageError } from '../usage-error.ts';
import { describeJoin, ownEntry, readMembership } from './list.ts';
import { pendingPlan } from './promotion-files.ts';

const POLL_MS = 200;
/** A supervisor that was just started loads its code first. */
const LISTENS_WITHIN_MS = 30_000;

type WaitOptions = Omit<UpOptions, 'cluster'>;

/** `name` is the value of `--node`. Errors: `SETUP`, a UsageError. */
export function checkCanPromote(
  paths: StateDirectory,
  node: ClusterPlan,
  token: JoinToken,
  name = node.node,
): void {
  const { directory } = paths;
  const creds = credsFile(paths, 'node');
  const accountOf = (text: string) => readCreds(text, creds).account;
  checkLocation(paths, node);
  if (
    !existsSync(creds) ||
    accountOf(readFileSync(creds, 'utf8')) !== readCreds(token.creds, 'the token').account
  )
    throw new TroupeError(
      'SETUP',
      `the token is from another cluster than that of node "${node.node}": check it, or pass another --directory`,
    );
  if (name !== node.node) throw new UsageError(`node "${node.node}" keeps its name: omit --node`, 'up');
  if (existsSync(paths.connection)) {
    const location = directoryFlag(directory);
    const steps = `"troupe stop --keep-containers${location}" and "troupe node join --forget server${location}"`;
    throw new TroupeError(
      'SETUP',
      `node "${name}" connects with --server, and a member cannot: run ${steps} first`,
    );
  }
  const needed = stateFiles(directory, {}).managed;
  refuseTakenNames(
    directory,
    stateFiles(directory, node).unmanaged.filter((path) => needed.includes(path)),
  );
}

/** Call once the node is in the member list. Errors: `SETUP`, `TIMEOUT`. */
export async function bringUpAsMember(options: UpOptions): Promise<StartedCluster> {
  const { clock, progress, withinMs = READY_WITHIN_MS } = options;
  const paths = statePaths(options.directory);
  const node = committedPlan(paths)!;
  // The join has checked that nats-server is new enough for this setting, and for leaf nodes.
  const built = buildClusterPlan(options, node);
  const member = { ...built, syncAlways: wantsSync(built) };
  checkSameRuntime(paths.directory, member, node);
  const { address, port } = member.apiListen ?? {};
  // The host starts when it is too late to go back.
  if (address !== undefined && !(await isPortFree(address, port ?? 0)))
    throw new TroupeError(
      'SETUP',
      `cannot serve the API on ${port ? hostPort(address, port) : address}: it is in use, or not on this machine`,
    );
  await applyStoreFlags(options, member);
  const isNew = await superviseNode(options, node);
  const request = { paths, clock, withinMs, log: (line: string) => progress.log(line) };
  const listensWithinMs = isNew ? LISTENS_WITHIN_MS : undefined;
  await untilTimeout(options, (signal) => changeFlags({ ...request, signal, listensWithinMs }, node, member));
  return waitUntilUp(options, member, undefined, false);
}

/** Waits for a promotion that an earlier command began. It may end as a member, or as a node. Errors: `TIMEOUT`. */
export async function awaitPendingPromotion(options: WaitOptions, node: ClusterPlan): Promise<void> {
  const paths = statePaths(options.directory);
  if (!pendingPlan(paths)) return;
  await superviseNode(options, node);
  const step = options.progress.step('waiting for the join that has already begun');
  await untilTimeout(options, async (signal) => {
    await poll({ clock: options.clock, delayMs: POLL_MS }, signal, () => !pendingPlan(paths));
    if (signal.aborted) throw new TroupeError('TIMEOUT', 'interrupted');
  }).finally(() => step.done());
}

/** Resolves to true if it has started a supervisor. That of a new unit replaces the agent, and keeps the containers. */
async function superviseNode(options: WaitOptions, node: ClusterPlan): Promise<boolean> {
  const { directory } = statePaths(options.directory);
  const needsUnit = options.systemd && !hasInstalledUnit(directory);
  if (supervisorPid(directory) !== undefined && !needsUnit) return false;
  await (hasUsersUnit(directory)
    ? startUsersUnit()
    : startSupervisor({ ...options, cluster: node.cluster }, node));
  return true;
}

async function untilTimeout(
  options: WaitOptions,
  wait: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const { directory, clock, signal } = options;
  const deadline = startDeadline({ ...options, paths: statePaths(directory) });
  const late = new AbortController();
  const watch = (): void => {
    timer = clock.after(POLL_MS, () => (orElse(0, deadline.leftMs) > 0 ? watch() : late.abort()));
  };
  let timer!: ReturnType<typeof clock.after>;
  watch();
  try {
    await wait(AbortSignal.any([signal, late.signal]));
  } catch (cause) {
    if (!late.signal.aborted) throw cause;
    const membership = readMembership(statePaths(directory).nats);
    const waiting = (membership && describeJoin(ownEntry(membership))) ?? 'the host and the agent';
    const text = `not ready within ${deadline.limitMs() / 1_000} s, still waiting for ${waiting}`;
    throw new TroupeError('TIMEOUT', text, { cause });
  } finally {
    timer.cancel();
  }
}
