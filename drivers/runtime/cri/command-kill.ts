// Kills all processes of one command, and no other process of its container.
//
// A command shares its container's cgroup, so the kernel keeps no list of its processes. A process belongs to it if:
// - it has the command's mark. That is a unique soft RLIMIT_LOCKS, which Linux inherits but does not enforce, so it
//   outlasts `setsid` and the exit of a parent.
// - its parent belongs to it, or it shares a session with a process that does. crun and runc start each command in a
//   new session. This finds the processes of a command without a mark, and those that have reset their limits.
//
// Freezing the cgroup would close every race with a fork, but would also fail the container's other commands.
import type { Clock } from '../../../messaging/ports.ts';
import { poll } from '../../../messaging/retry.ts';
import { type ProcessStat, statOf } from '../../../messaging/system/process-state.ts';
import { processPolling, signalProcess, withDescendants } from '../../../messaging/system/processes.ts';
import { containerPids, type ProcessIdentity, readOrEmpty } from './container-processes.ts';

/** Delay between SIGHUP, which a shell forwards to its children, and SIGKILL. */
const SIGHUP_GRACE_MS = 500;
/** Bounds the wait for killed processes, which may be blocked in the kernel. */
const KILL_TIMEOUT_MS = 10_000;
/** Bounds the searches that run without a pause. */
const MAX_ROUNDS = 5;
/** The search ends after this many that found nothing, even if other processes exited during each. */
const MAX_EMPTY_SEARCHES = 50;
const LOCK_LIMITS = /^Max file locks +(\S+) +(\S+)/m;

export interface CommandTarget {
  /** The container's init process. */
  readonly initPid: number;
  /** The command's own process, if it still runs. */
  readonly root: ProcessIdentity | undefined;
  readonly mark?: number;
  /** The command's session, if its own process has exited. */
  readonly session?: number;
}

/** `execId` is hexadecimal. The mark is far above any number of locks. */
export function markOf(execId: string): number {
  return 2 ** 48 + Number.parseInt(execId.slice(0, 12), 16);
}

/** False if the process has a mark, or a limit of its own, which a mark would replace. */
export function canMark(pid: number): boolean {
  const [, soft, hard] = lockLimitsOf(pid) ?? [];
  return soft === 'unlimited' && hard === 'unlimited';
}

/** Sends SIGHUP, and SIGKILL to what is left after the grace period. */
export async function killProcesses(target: CommandTarget, clock: Clock): Promise<void> {
  if (!target.root && target.mark === undefined && target.session === undefined) return;
  const command = new CommandProcesses(target);
  // The oldest come first, since a shell whose child has died would go on with its script.
  const oldestFirst = [...command.search().found].sort(
    ([pid, stat], [otherPid, other]) => Number(stat.startedAt) - Number(other.startedAt) || pid - otherPid,
  );
  for (const [pid] of oldestFirst) signalProcess(pid, 'SIGHUP');
  await poll(processPolling(clock, SIGHUP_GRACE_MS), undefined, () => command.search().found.size === 0);
  let emptySearches = 0;
  await poll(processPolling(clock, KILL_TIMEOUT_MS), undefined, () => {
    const { found, isComplete } = command.stop();
    command.signal(found, 'SIGKILL');
    emptySearches = found.size > 0 ? 0 : emptySearches + 1;
    return found.size === 0 && (isComplete || emptySearches >= MAX_EMPTY_SEARCHES);
  });
}

interface Search {
  readonly found: ReadonlyMap<number, ProcessStat>;
  /** False if a listed process exited before it was read. It may have left a child that the list lacks. */
  readonly isComplete: boolean;
}

class CommandProcesses {
  readonly #target: CommandTarget;
  /** The start time of each process that was found, by PID. */
  readonly #known = new Map<number, string>();
  readonly #sessions = new Set<number>();
  /** A command is in one of these only if the OCI runtime gave it no session of its own. */
  readonly #sharedSessions: readonly (number | undefined)[];

  constructor(target: CommandTarget) {
    this.#target = target;
    const { initPid, root, session } = target;
    const init = statOf(initPid);
    this.#sharedSessions = [0, 1, init?.session, init && statOf(init.parent)?.session];
    if (session !== undefined) this.#sessions.add(session);
    if (!root || statOf(root.pid)?.startedAt !== root.startedAt) return;
    // A descendant may have moved to another cgroup.
    for (const pid of withDescendants([root.pid])) {
      const stat = statOf(pid);
      if (stat) this.#add(pid, stat);
    }
  }

  search(): Search {
    const { initPid, mark } = this.#target;
    const listed = containerPids(initPid).reverse();
    const others = new Map<number, ProcessStat>();
    const found = new Map<number, ProcessStat>();
    let isComplete = true;
    for (const pid of new Set([...listed, ...this.#known.keys()])) {
      const stat = statOf(pid);
      const isKnown = stat !== undefined && this.#known.get(pid) === stat.startedAt;
      const limits = isKnown ? undefined : lockLimitsOf(pid);
      if (!stat || (stat.state === 'Z' && stat.threads <= 1) || !(isKnown || limits)) {
        if (!this.#known.delete(pid) || listed.includes(pid)) isComplete = false;
      } else if (isKnown || Number(limits![1]) === mark) {
        found.set(pid, this.#add(pid, stat));
      } else {
        this.#known.delete(pid);
        others.set(pid, stat);
      }
    }
    for (let size = -1; size !== found.size; ) {
      size = found.size;
      for (const [pid, stat] of others)
        if (found.has(stat.parent) || this.#sessions.has(stat.session)) found.set(pid, this.#add(pid, stat));
    }
    return { found, isComplete };
  }

  /** Stops the processes before they are killed. Otherwise a shell whose child is killed could start another. */
  stop(): Search {
    const stopped = new Map<number, ProcessStat>();
    for (let round = 1; ; round += 1) {
      const { found, isComplete } = this.search();
      const running = new Map([...found].filter(([pid]) => !stopped.has(pid)));
      this.signal(running, 'SIGSTOP');
      for (const [pid, stat] of found) stopped.set(pid, stat);
      if ((running.size === 0 && isComplete) || round === MAX_ROUNDS) return { found: stopped, isComplete };
    }
  }

  /** A signal to a process group also reaches the children that are newer than the search. */
  signal(processes: ReadonlyMap<number, ProcessStat>, signal: NodeJS.Signals): void {
    const own = [...processes.values()].filter(
      ({ session, group }) => this.#sessions.has(session) && group > 1,
    );
    for (const group of new Set(own.map((stat) => stat.group))) signalProcess(-group, signal);
    for (const pid of processes.keys()) signalProcess(pid, signal);
  }

  #add(pid: number, stat: ProcessStat): ProcessStat {
    this.#known.set(pid, stat.startedAt);
    if (!this.#sharedSessions.includes(stat.session)) this.#sessions.add(stat.session);
    return stat;
  }
}

function lockLimitsOf(pid: number): RegExpExecArray | null {
  return LOCK_LIMITS.exec(readOrEmpty(`/proc/${pid}/limits`));
}
