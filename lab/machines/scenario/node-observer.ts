// Measures on one lab node which Services respond to requests and which containers containerd is running.

import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import type { Runtime } from '../../../actors/node/ports/runtime.ts';
import type { Container } from '../../../actors/node/ports/runtime-types.ts';
import { statePaths } from '../../../daemon/state/state-directory.ts';
import { containerdPaths } from '../../../drivers/runtime/containerd/containerd-config.ts';
import { connectCri } from '../../../drivers/runtime/cri/cri.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { packageFile } from '../../../messaging/system/package-files.ts';
import { stateDirectoryOf } from '../machine-state.ts';
import { manualFaults } from '../manual-faults.ts';
import { enterMachineCommand } from '../power.ts';
import type { ServiceProbe } from './service-probes.ts';

const INTERVAL_MS = 250;

/** Connects to the containerd of the machine with this directory. */
export function connectRuntime(directory: string, clock: Clock): Runtime {
  const { socket } = containerdPaths(join(statePaths(stateDirectoryOf(directory)).node, 'containerd'));
  return connectCri({ socket, clock });
}

interface ObserverOptions {
  /** The machine's directory. */
  readonly directory: string;
  readonly clock: Clock;
  readonly services: () => readonly ServiceProbe[];
  /** The address from which requests are sent. */
  readonly source: () => string | undefined;
  readonly onChange: () => void;
}

export class NodeObserver {
  respondingServices: readonly string[] = [];
  containers: readonly Container[] = [];
  isPausedByCommand = false;
  readonly #options: ObserverOptions;
  readonly #stopping = new AbortController();
  #runtime: Runtime | undefined;
  #probe: ChildProcessByStdio<Writable, Readable, null> | undefined;

  constructor(options: ObserverOptions) {
    this.#options = options;
    void this.#repeat(() => this.#listContainers());
    void this.#repeat(() => this.#sendRequests());
  }

  get runtime(): Runtime {
    const { directory, clock } = this.#options;
    this.#runtime ??= connectRuntime(directory, clock);
    return this.#runtime;
  }

  stop(): void {
    this.#stopping.abort();
    this.#runtime?.close();
    this.#probe?.stdin.end();
  }

  async #repeat(measure: () => Promise<void>): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      await measure();
      this.#options.onChange();
      await this.#options.clock.sleep(INTERVAL_MS, signal);
    }
  }

  async #listContainers(): Promise<void> {
    try {
      this.containers = await this.runtime.listContainers({ state: 'running' });
    } catch {
      if (!enterMachineCommand(this.#options.directory)) this.containers = [];
      // A new connection does not wait out the back-off of the old one.
      this.#runtime?.close();
      this.#runtime = undefined;
    }
  }

  /** Runs until the machine loses power or the observer stops. */
  async #sendRequests(): Promise<void> {
    const { directory, clock, services, source, onChange } = this.#options;
    const [program, ...args] = enterMachineCommand(directory) ?? [];
    if (!program) return;
    const script = packageFile('lab/machines/scenario/request-probe.mjs');
    const probe = spawn(program, [...args, process.execPath, script], { stdio: ['pipe', 'pipe', 'ignore'] });
    this.#probe = probe;
    // The end of the probe's output signals that it has exited.
    for (const emitter of [probe, probe.stdin]) emitter.on('error', () => {});
    probe.stdin.write('{}\n');
    for await (const line of createInterface({ input: probe.stdout })) {
      this.respondingServices = JSON.parse(line) as string[];
      this.isPausedByCommand = manualFaults(directory).includes('pause');
      onChange();
      await clock.sleep(INTERVAL_MS, this.#stopping.signal);
      probe.stdin.write(`${JSON.stringify({ services: services(), source: source() })}\n`);
    }
    this.respondingServices = [];
  }
}
