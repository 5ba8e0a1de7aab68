// Runs a node's private containerd, and restarts it when it exits, hangs or misses an exit. Its containers keep
// running meanwhile.

import { existsSync, realpathSync } from 'node:fs';
import { watchSilence } from '../../actors/node/agent/runtime/runtime-health.ts';
import type { World } from '../../messaging/ports.ts';
import { exponential, keepRunning } from '../../messaging/retry.ts';
import { findProgram } from '../../messaging/system/processes.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { cniConfDir, releaseAllAddresses } from '../network/cni.ts';
import { readConfigAdditions } from '../runtime/containerd/config-additions.ts';
import { tryConfigAdditions } from '../runtime/containerd/config-trial.ts';
import { type Containerd, startContainerd } from '../runtime/containerd/containerd.ts';
import { containerdPaths } from '../runtime/containerd/containerd-config.ts';
import { shimsOf } from '../runtime/containerd/containerd-processes.ts';
import { describeDamage } from '../runtime/containerd/damaged-database.ts';
import { watchMissedExits } from '../runtime/containerd/missed-exits.ts';
import { generatedSandboxImage } from '../runtime/containerd/pause-image.ts';
import { readRegistriesFile } from '../runtime/containerd/registries-file.ts';
import { connectCri } from '../runtime/cri/cri.ts';
import type { NodeConfig } from './node-config.ts';
import type { NodeDefaults } from './node-defaults.ts';
import { realNodePaths } from './real-paths.ts';

const FIRST_RESTART_MS = 100;
const MAX_RESTART_MS = 10_000;
/** A restart ends every pull and exec session, so it comes later than the node's NotReady. */
const HUNG_MS = 60_000;

export interface SupervisedContainerd {
  readonly socket: string;
  release(): void;
}

/** Starts containerd, and restarts it with back-off whenever it exits or hangs before `signal` is aborted. */
export async function superviseContainerd(
  options: NodeConfig & {
    readonly defaults: NodeDefaults;
    readonly world: World;
    readonly directory: string;
  },
  signal: AbortSignal,
): Promise<SupervisedContainerd> {
  const { world, directory, registryMirrors, registriesFile, containerdConfig } = options;
  const registries = registriesFile === undefined ? undefined : readRegistriesFile(registriesFile);
  const additions = containerdConfig === undefined ? undefined : readConfigAdditions(containerdConfig);
  if (additions) await tryConfigAdditions(additions, { program: findProgram, run: runProgram });
  const { clock, trace } = world;
  const paths = realNodePaths(directory);
  const own = containerdPaths(paths.containerd);
  const sandboxImage =
    options.sandboxImage ??
    (options.defaults.generatesPauseImage ? await generatedSandboxImage() : undefined);
  const log = (line: string) => trace.log('info', line);
  const start = () =>
    startContainerd({
      directory: paths.containerd,
      cniConfDir: cniConfDir(paths.cni),
      volumesDirectory: realpathSync(paths.volumes),
      registryMirrors,
      registries,
      sandboxImage,
      additions: additions?.entries,
      defaults: options.defaults,
      clock,
      log,
    });
  // Only the sandbox that has a pod IP releases it, and a containerd without a database knows none.
  if (!existsSync(own.root) && shimsOf(own.socket).length === 0) await releaseAllAddresses(paths.cni);
  let current: Containerd = await start();
  let hasExited = false;
  const delayMs = exponential(FIRST_RESTART_MS, MAX_RESTART_MS);
  const onError = (error: unknown) =>
    trace.log('error', 'containerd cannot be started', { error: (error as Error).message });
  void keepRunning({ clock, delayMs, onError }, signal, async (progressed) => {
    if (hasExited) current = await start();
    const since = clock.monotonic();
    await killIfHung(current, world, signal);
    hasExited = true;
    if (clock.monotonic() - since > MAX_RESTART_MS) progressed();
    if (signal.aborted) return;
    const error = await describeDamage(own, options.defaults.snapshotter);
    trace.log('error', 'containerd exited unexpectedly', { process: current.pid, ...(error && { error }) });
  });
  return { socket: current.socket, release: () => current.release() };
}

/** Resolves when containerd has exited. */
async function killIfHung(containerd: Containerd, { clock, trace }: World, stop: AbortSignal): Promise<void> {
  const runtime = connectCri({ socket: containerd.socket, clock });
  const exited = new AbortController();
  const signal = AbortSignal.any([stop, exited.signal]);
  const restart = (problem: string) => {
    trace.log('error', `containerd ${problem}: restarting it`, { process: containerd.pid });
    try {
      containerd.kill();
    } catch (error) {
      trace.log('error', 'containerd cannot be killed', { error: (error as Error).message });
    }
  };
  void watchSilence({ runtime, clock, signal }, (silentMs) => {
    if (silentMs >= HUNG_MS) restart(`has not answered for ${silentMs / 1_000}s`);
  }).finally(() => runtime.close());
  void watchMissedExits(
    { socket: containerd.socket, clock, signal, isJustLaunched: !containerd.adopted },
    restart,
  );
  await containerd.exited;
  exited.abort();
}
