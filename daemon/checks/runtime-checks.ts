// Checks the container runtime: that a private containerd can start containers, or that a running one answers.
import { existsSync } from 'node:fs';
import type { NodeConfig } from '../../drivers/computer/node-config.ts';
import { realNodePaths } from '../../drivers/computer/real-paths.ts';
import { runningContainerd } from '../../drivers/runtime/containerd/containerd.ts';
import { containerdPaths } from '../../drivers/runtime/containerd/containerd-config.ts';
import { selectOciRuntimes } from '../../drivers/runtime/containerd/oci-runtimes.ts';
import { cgroupDriverOf, connectCri } from '../../drivers/runtime/cri/cri.ts';
import type { Clock } from '../../messaging/ports.ts';
import { hasCode } from '../../schemas/errors.ts';
import { statePaths } from '../state/state-directory.ts';
import { type Check, type ComputerProbe, failureOf, missing, ok } from './check.ts';
import { addedChoice, defaultsOf } from './node-choices.ts';

const ANSWER_MS = 10_000;

export async function namespaceProblem(probe: ComputerProbe): Promise<string | undefined> {
  const failure = failureOf(await probe.run('unshare', ['-m', '--propagation', 'unchanged', 'true']));
  return failure && `cannot create a mount namespace: ${failure}`;
}

export async function privateRuntimeCheck(
  probe: ComputerProbe,
  directory: string,
  config: NodeConfig,
): Promise<Check> {
  try {
    const added = addedChoice(config, 'default_runtime_name');
    const preferred =
      added === 'crun' || added === 'runc' ? added : (await defaultsOf(probe, directory)).ociRuntime;
    const { summary, ociRuntimes } = await selectOciRuntimes(probe, preferred);
    const isOverridden = added && added !== ociRuntimes[0]!.name;
    return ok('runtime', isOverridden ? `${summary}; the default runtime is ${added}` : summary);
  } catch (error) {
    if (!hasCode(error, 'SETUP')) throw error;
    const { found = error.message, remedy = '' } = error.details;
    return missing('runtime', String(found), String(remedy));
  }
}

export async function existingRuntimeCheck(
  probe: ComputerProbe,
  socket: string,
  clock: Clock,
): Promise<Check> {
  try {
    const driver = await cgroupDriverOf({ socket, clock });
    const found = `${socket} uses the ${driver} cgroup driver`;
    if (driver === 'cgroupfs') return ok('runtime', found);
    const { exitCode } = await probe.run('busctl', ['status', 'org.freedesktop.systemd1']);
    if (exitCode === 0) return ok('runtime', found);
    const fix = 'start dbus, or set SystemdCgroup = false in the configuration of the runtime';
    return missing('runtime', `${found}, but systemd does not answer on D-Bus`, fix);
  } catch (error) {
    if (!hasCode(error, 'SETUP')) throw error;
    return missing(
      'runtime',
      error.message,
      'start the runtime with its CRI plugin enabled, or correct --cri-socket',
    );
  }
}

/** Reports a private containerd that runs but does not answer. An error is an answer: a starting one sends it. */
export async function hungRuntimeChecks(directory: string, clock: Clock): Promise<Check[]> {
  const paths = containerdPaths(realNodePaths(statePaths(directory).node).containerd);
  const pid = existsSync(paths.socket) ? await runningContainerd(paths) : undefined;
  if (pid === undefined) return [];
  const runtime = connectCri({ socket: paths.socket, clock });
  const answered = new AbortController();
  void Promise.allSettled([runtime.status()]).then(() => answered.abort());
  await clock.sleep(ANSWER_MS, answered.signal);
  const isHung = !answered.signal.aborted;
  runtime.close();
  if (!isHung) return [];
  const found = `containerd (process ${pid}) did not answer within ${ANSWER_MS / 1_000} s: no pod can start or stop`;
  return [missing('runtime', found, `kill -KILL ${pid}; the node restarts it, and containers keep running`)];
}
