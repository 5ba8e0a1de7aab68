// Waits until a starting cluster serves its API and its node is Ready, and reports progress meanwhile. Fails on
// timeout, or immediately if the supervisor exits, with the last lines of the logs.

import { type Client, clientOf } from '../client/index.ts';
import type { Clock } from '../messaging/ports.ts';
import { exponential } from '../messaging/retry.ts';
import { silentTrace } from '../messaging/system/index.ts';
import { findCondition, isConditionTrue } from '../schemas/conditions.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import type { Node } from '../schemas/node.ts';
import { type ConnectedWorld, connectWithContext } from './connect.ts';
import { loadContext } from './context.ts';
import { holdAdvice, readHold } from './members/hold.ts';
import { describeJoin, isReplicated, ownEntry, readMembership } from './members/list.ts';
import { directoryFlag } from './printed-command.ts';
import type { Progress } from './reporting.ts';
import { logTail, readLog } from './state/log-tail.ts';
import { isLocalAgentReady } from './state/ready-marker.ts';
import type { ClusterPlan, StateDirectory } from './state/state-directory.ts';

/** Startup builds and pulls no images, so a longer wait indicates a failure. */
export const READY_WITHIN_MS = 60_000;
/** A joining member copies the streams first. */
const JOINED_WITHIN_MS = 600_000;
const POLL_MS = 50;
const REFUSED_POLL_MS = 500;
/** Short at first, so that an exit is noticed soon, and then long enough for a slow host. */
const requestTimeoutMs = exponential(2_000, 16_000);
/** This many unexpected exits during startup count as a crash loop. */
const MAX_CRASHES = 5;
/** A removal revokes a member's credential. By this time its supervisor knows that, and exits with the reason. */
const REMOVAL_KNOWN_MS = 15_000;

export interface ReadyOptions {
  readonly paths: StateDirectory;
  readonly plan: ClusterPlan;
  readonly clock: Clock;
  readonly progress: Progress;
  readonly signal: AbortSignal;
  /** Returns false once the supervisor has exited. */
  readonly isSupervised: () => boolean;
  readonly withinMs?: number;
}

/** The time limit of a start. It begins again when a joining member has its replicas. Ask for `leftMs` often. */
export function startDeadline({
  paths,
  clock,
  withinMs,
}: Pick<ReadyOptions, 'paths' | 'clock' | 'withinMs'>) {
  let since = clock.monotonic();
  let isJoining = false;
  const limitMs = () => withinMs ?? (isJoining ? JOINED_WITHIN_MS : READY_WITHIN_MS);
  const leftMs = () => {
    const wasJoining = isJoining;
    isJoining = pendingJoin(paths) !== undefined;
    if (wasJoining && !isJoining) since = clock.monotonic();
    return since + limitMs() - clock.monotonic();
  };
  return { limitMs, leftMs };
}

/** Resolves when the node is Ready. Errors: `TIMEOUT`, naming the pending step; `SETUP` if the supervisor exits. */
export async function waitUntilClusterReady(options: ReadyOptions): Promise<Node | undefined> {
  const { paths, plan, clock, progress, signal } = options;
  const deadline = startDeadline(options);
  const step = progress.step('waiting for nats-server');
  // Earlier exits, such as the restarts of a key rotation, say nothing about this start.
  const tooManyCrashes = countCrashes(paths) + MAX_CRASHES;
  let waiting = 'nats-server';
  let unanswered = 0;
  let connected: ConnectedWorld | undefined;
  const mayBeRemovedUntil = clock.monotonic() + Math.min(deadline.leftMs() - 1_000, REMOVAL_KNOWN_MS);
  const unlessRemoved = (error: unknown) => {
    const mayBeRemoved = isReplicated(paths.nats) && clock.monotonic() < mayBeRemovedUntil;
    if (!(mayBeRemoved && hasCode(error, 'UNAUTHORIZED'))) throw error;
    return clock.sleep(REFUSED_POLL_MS, signal).then(() => undefined);
  };
  try {
    while (deadline.leftMs() > 0 && !signal.aborted) {
      if (!options.isSupervised()) throw supervisorExitedError(paths);
      // The host of a member exits until the others are back.
      if (countCrashes(paths) >= tooManyCrashes && !isReplicated(paths.nats)) throw crashLoopError(paths);
      connected ??= await tryConnect(paths, clock, signal).catch(unlessRemoved);
      if (connected) {
        const leftMs = Math.max(1, deadline.leftMs());
        const node = await fetchNode(connected, plan, Math.min(requestTimeoutMs(unanswered), leftMs));
        if (node === undefined) unanswered += 1;
        if (node && isReady(node) && isLocalAgentReady(paths)) return node;
        waiting = node === undefined ? 'the API' : node === null ? `node ${plan.node}` : readiness(node);
        if (plan.apiOnly && node !== undefined) return undefined;
        waiting = pendingJoin(paths) ?? waiting;
        step.update(`waiting for ${waiting}`);
      }
      await clock.sleep(POLL_MS, signal);
    }
  } finally {
    step.done();
    await connected?.nats.close();
  }
  if (signal.aborted) throw new TroupeError('TIMEOUT', 'interrupted');
  const hint = isReplicated(paths.nats)
    ? `. This member keeps running: see "troupe member list${directoryFlag(paths.directory)}"`
    : '';
  const hold = readHold(paths.nats);
  const damage = hold ? `\nOn this member, ${hold.description}. ${holdAdvice(hold)}` : '';
  throw new TroupeError(
    'TIMEOUT',
    `not ready within ${deadline.limitMs() / 1_000} s, still waiting for ${waiting}${hint}${damage}${logTails(paths)}`,
  );
}

/** A member starts its host and agent only after it has joined. */
function pendingJoin(paths: StateDirectory): string | undefined {
  const membership = readMembership(paths.nats);
  return membership && describeJoin(ownEntry(membership));
}

async function tryConnect(
  paths: StateDirectory,
  clock: Clock,
  signal: AbortSignal,
): Promise<ConnectedWorld | undefined> {
  if (!(await loadContext(paths.context))) return undefined;
  const options = { name: 'troupe up', clock, trace: silentTrace, signal, withinMs: 0 };
  return connectWithContext({ ...options, contextFile: paths.context }).catch((error: unknown) => {
    if (hasCode(error, 'UNAVAILABLE')) return undefined;
    throw error;
  });
}

/** Resolves to the Node, to null if it does not exist yet, or to undefined if no host serves the request. */
async function fetchNode(
  { world, context }: ConnectedWorld,
  { node }: ClusterPlan,
  timeoutMs: number,
): Promise<Node | null | undefined> {
  await using client: Client = clientOf({
    ...world,
    cluster: context.cluster,
    requestTimeoutMs: timeoutMs,
  });
  try {
    return await client.get('nodes', node);
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND')) return null;
    // Replicas of `serve` have no nodes, and answer until the host has adopted their store.
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS', 'UNSUPPORTED')) return undefined;
    throw error;
  }
}

export function isReady(node: Node): boolean {
  return isConditionTrue(node.status?.conditions, 'Ready');
}

function readiness(node: Node): string {
  if (isReady(node)) return `node ${node.metadata.name} to start`;
  const ready = findCondition(node.status?.conditions, 'Ready');
  const reason = ready?.message || ready?.reason;
  return `node ${node.metadata.name} to be Ready${reason ? `: ${reason}` : ''}`;
}

function countCrashes(paths: StateDirectory): number {
  return readLog(paths, 'up').split('exited unexpectedly').length - 1;
}

function crashLoopError(paths: StateDirectory): TroupeError {
  return new TroupeError('SETUP', `a cluster process keeps exiting${logTails(paths)}`);
}

function supervisorExitedError(paths: StateDirectory): TroupeError {
  return new TroupeError('SETUP', `the cluster exited during startup${logTails(paths)}`);
}

/** Returns the last lines of the logs, which contain no secrets. */
export function logTails(paths: StateDirectory): string {
  return ['up', 'host', 'node'].map((part) => logTail(paths, part)).join('');
}
