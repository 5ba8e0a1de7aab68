// Ends a command of containerd's task service: kills its processes, and deletes it in the shim.
import { constants } from 'node:os';
import { runtimeErrorKind } from '../../../actors/node/ports/runtime.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { retry } from '../../../messaging/retry.ts';
import { type CommandTarget, killProcesses, markOf } from '../cri/command-kill.ts';
import { type Call, DEADLINE_MS, ignoreRuntimeNotFound } from '../cri/cri-call.ts';
import type { Wire } from '../cri/cri-shapes.ts';
import { discardOutput, type Output, pipePath, removePipes } from './command-pipes.ts';

export interface TaskServices {
  readonly tasks: Call;
  readonly cri: Call;
  readonly clock: Clock;
  /** Aborted when the connection to the runtime is closed. */
  readonly signal: AbortSignal;
}

export type CommandId = { readonly containerId: string; readonly execId: string };

const RETRY_MS = 500;
const SCRIPT_TIMEOUT_SECONDS = 10;
/**
 * Kills each stopped command of a container, with its descendants and their sessions. A command has the parent 0,
 * because its parent is outside the container. All are stopped first, so that none starts another. The script itself
 * starts no process.
 */
const KILL_STOPPED_COMMANDS = `found=' '
for round in 1 2 3 4 5 6 7 8 9 10; do
  before=$found
  for process in /proc/[0-9]*; do
    pid=\${process#/proc/}
    case " 1$found" in *" $pid "*) continue;; esac
    read -r stat <"$process/stat" || continue
    set -- \${stat##*') '}
    case $found in *" $2 "*|*" $4 "*) ;; *) [ "$1 $2" = 'T 0' ] || continue;; esac
    kill -STOP "$pid"
    found="$found$pid "
  done
  [ "$found" = "$before" ] && break
done
kill -KILL $found`;

/**
 * `root` is undefined if the machine's /proc lacks the command, as with gVisor. The shim then signals only the
 * command itself, so a shell in the container finds the descendants. Never rejects.
 */
export async function killCommand(
  services: TaskServices,
  id: CommandId,
  { initPid, root }: Omit<CommandTarget, 'mark'>,
): Promise<void> {
  const send = (signal: number) => whenAvailable(services, 'Kill', { ...id, signal });
  const killInside = async () => {
    await send(constants.signals.SIGSTOP);
    const cmd = ['sh', '-c', KILL_STOPPED_COMMANDS];
    const request = { containerId: id.containerId, cmd, timeout: SCRIPT_TIMEOUT_SECONDS };
    await services.cri('ExecSync', request, { deadlineMs: DEADLINE_MS.read });
  };
  // These fail if the command has exited meanwhile, or if the image has no shell.
  if (!root) await killInside().catch(() => {});
  await killProcesses({ initPid, root, mark: markOf(id.execId) }, services.clock).catch(() => {});
  await send(constants.signals.SIGKILL).catch(() => {});
}

/** Kills the processes that a command has left, after its own has exited. Never rejects. */
export function killBackground({ clock }: TaskServices, id: CommandId, initPid: number): Promise<void> {
  return killProcesses({ initPid, root: undefined, mark: markOf(id.execId) }, clock).catch(() => {});
}

export interface CommandRemains {
  readonly directory: string;
  /** The outputs that have not been read to their end. */
  readonly unread: readonly Output[];
  /** The result of {@link killCommand}, if the command was killed. */
  readonly killed: Promise<void> | undefined;
}

/**
 * Discards the outputs until they end, and only then deletes the command. An earlier deletion would close the outputs
 * of a process in the background, and the shim would stay blocked on a full pipe. If this rejects, the pipes remain for
 * the next agent.
 */
export async function deleteCommand(
  services: TaskServices,
  id: CommandId,
  { directory, unread, killed }: CommandRemains,
): Promise<void> {
  const { clock, signal } = services;
  await Promise.all([
    killed?.then(() => whenAvailable(services, 'Wait', id)).catch(() => {}),
    ...unread.map((name) => discardOutput(pipePath(directory, id.execId, name), clock, signal)),
  ]);
  await ignoreRuntimeNotFound(whenAvailable(services, 'DeleteProcess', id));
  await removePipes(directory, id.execId);
}

/** The shim and its commands outlast a restart of containerd. */
function whenAvailable({ tasks, clock, signal }: TaskServices, name: string, request: Wire): Promise<Wire> {
  const retryIf = (error: unknown) => runtimeErrorKind(error) === 'unavailable';
  const policy = { clock, delayMs: RETRY_MS, withinMs: DEADLINE_MS.work, retryIf };
  return retry(policy, signal, () => tasks(name, request, { signal }));
}
