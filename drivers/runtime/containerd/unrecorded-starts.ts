// Keeps a container from running twice after a crash of the private containerd.
//
// containerd records a start only after the command runs. If it dies in between, its successor deletes the task when
// the shim did not see the start succeed, and in containerd 2 also when the command has exited. It then reports the
// container as created, just like one that never ran. The evidence is lost with the task, so the start is recorded
// here, before containerd is launched.
import { readdir, readFile } from 'node:fs/promises';
import path from 'node:path';
import { writeDurably } from '../../../messaging/nats-server/durable-file.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { poll } from '../../../messaging/retry.ts';
import { statOf } from '../../../messaging/system/process-state.ts';
import { allProcesses, commandLine, processPolling } from '../../../messaging/system/processes.ts';
import { CONTAINERD_NAMESPACE } from '../cri/cri-events.ts';
import type { ContainerdPaths } from './containerd-config.ts';

/** PF_FORKNOEXEC. The process that crun or runc creates has this flag until it executes the container's command. */
const HAS_NOT_EXECUTED = 0x40;
const SETTLE_MS = 10_000;
/** The status is edited as text, because its nanoseconds do not fit a number. Any other format is left alone. */
const NOT_STARTED = /(?<=^\{"Version":"v1",)"Pid":0,"CreatedAt":(\d+),"StartedAt":0,"FinishedAt":0/;

/** containerd must not be running. */
export async function recordInterruptedStarts(paths: ContainerdPaths, clock: Clock): Promise<void> {
  const bundles = path.join(paths.state, 'io.containerd.runtime.v2.task', CONTAINERD_NAMESPACE);
  const read = (file: string) => readFile(file, 'utf8').catch(() => '');
  for (const id of await readdir(bundles).catch(() => [])) {
    const file = path.join(paths.root, 'io.containerd.grpc.v1.cri', 'containers', id, 'status');
    const status = await read(file);
    if (!NOT_STARTED.test(status)) continue;
    // A start is requested only after the OCI runtime has written this file.
    const pid = Number(await read(path.join(bundles, id, 'init.pid')));
    if (!Number.isInteger(pid) || pid <= 0 || (await isWaitingForStart(id, pid, clock))) continue;
    const started = `"Pid":${pid},"CreatedAt":$1,"StartedAt":${Math.floor(clock.now())}000000,"FinishedAt":0`;
    await writeDurably(file, status.replace(NOT_STARTED, started));
  }
}

/** Lets a start that is under way finish. False if the command may have run. */
async function isWaitingForStart(id: string, pid: number, clock: Clock): Promise<boolean> {
  const verdict = await poll(processPolling(clock, SETTLE_MS), undefined, () => {
    if (allProcesses().some((one) => commandLine(one).slice(-2).join(' ') === `start ${id}`)) return false;
    const stat = statOf(pid);
    if (!stat || !(stat.flags & HAS_NOT_EXECUTED)) return 'ran';
    return stat.state === 'S' && 'waiting';
  });
  return verdict === 'waiting';
}
