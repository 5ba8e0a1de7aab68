// A container of the simulated runtime, which is created, running or exited. It schedules its own exit on the clock and
// notifies its owner. Like a real container under its shim, it keeps running while the runtime is down.

import type {
  ContainerConfig,
  ContainerResources,
  ContainerState,
  ContainerStatus,
} from '../../actors/node/ports/runtime.ts';
import type { Clock, Timer } from '../../messaging/ports.ts';
import type { SimulatedRun } from './runtime-images.ts';

export const SIGKILL_EXIT_CODE = 137;
const SIGTERM_EXIT_CODE = 143;
const START_ERROR_EXIT_CODE = 128;
const LOST_EXIT_CODE = 255;

export interface ContainerDefinition {
  readonly id: string;
  /** The unique name that the runtime reserves for the container. */
  readonly reserved: string;
  readonly sandboxId: string;
  readonly config: ContainerConfig;
  /** The image's full name and its digest reference. */
  readonly image: string;
  readonly imageRef: string;
  /** An absolute path, or empty if the container has no log. */
  readonly logPath: string;
  readonly run: SimulatedRun;
}

export class SimulatedContainer {
  readonly definition: ContainerDefinition;
  readonly createdAt: number;
  state: ContainerState = 'created';
  startedAt = 0;
  resources: ContainerResources;
  #finishedAt = 0;
  #exitCode = 0;
  #reason = '';
  #message = '';
  #pid: number | undefined;
  #timer: Timer | undefined;
  readonly #clock: Clock;
  readonly #onExit: (container: SimulatedContainer, reason: string) => void;
  #exitWaiters: (() => void)[] = [];

  constructor(
    definition: ContainerDefinition,
    clock: Clock,
    onExit: (container: SimulatedContainer, reason: string) => void,
  ) {
    this.definition = definition;
    this.resources = definition.config.resources ?? {};
    this.#clock = clock;
    this.#onExit = onExit;
    this.createdAt = clock.now();
  }

  get exitCode(): number {
    return this.#exitCode;
  }

  start(pid: number): void {
    const { exitAfterMs, exitCode, isOutOfMemory } = this.definition.run;
    this.state = 'running';
    this.startedAt = this.#clock.now();
    this.#pid = pid;
    if (exitAfterMs === undefined) return;
    this.#timer = this.#clock.after(exitAfterMs, () => {
      if (isOutOfMemory) this.terminate(SIGKILL_EXIT_CODE, 'OOMKilled');
      else this.terminate(exitCode ?? 0);
    });
  }

  failToStart(text: string): void {
    this.#message = text;
    this.state = 'exited';
    this.#finishedAt = this.#clock.now();
    this.#exitCode = START_ERROR_EXIT_CODE;
    this.#reason = 'StartError';
  }

  /** Exits immediately. Does nothing unless the container is running. */
  terminate(exitCode: number, reason = exitCode === 0 ? 'Completed' : 'Error'): void {
    if (this.state !== 'running') return;
    this.#timer?.cancel();
    this.state = 'exited';
    this.#pid = undefined;
    this.#finishedAt = this.#clock.now();
    this.#exitCode = exitCode;
    this.#reason = reason;
    const waiters = this.#exitWaiters;
    this.#exitWaiters = [];
    for (const wake of waiters) wake();
    this.#onExit(this, reason);
  }

  /** Resolves to the exit code when the container exits, or immediately if it is not running. */
  async exited(): Promise<number> {
    if (this.state === 'running') await new Promise<void>((resolve) => this.#exitWaiters.push(resolve));
    return this.#exitCode;
  }

  /** Simulates a power loss, after which the exit status is unknown. */
  losePower(): void {
    this.terminate(LOST_EXIT_CODE, 'Unknown');
  }

  /** Sends the stop signal, and SIGKILL after the grace period. Resolves when the container has exited. */
  async stop(graceSeconds: number): Promise<void> {
    if (this.state !== 'running') return;
    const { ignoresTerm, termMs = 0, termExitCode = SIGTERM_EXIT_CODE } = this.definition.run;
    const graceMs = graceSeconds * 1_000;
    if (graceMs <= 0) return this.terminate(SIGKILL_EXIT_CODE);
    this.definition.run.onTerm?.();
    const exitsInTime = ignoresTerm !== true && termMs <= graceMs;
    const waitMs = exitsInTime ? termMs : graceMs;
    if (waitMs <= 0) return this.terminate(termExitCode);
    const exited = new Promise<void>((resolve) => this.#exitWaiters.push(resolve));
    const timer = this.#clock.after(waitMs, () =>
      this.terminate(exitsInTime ? termExitCode : SIGKILL_EXIT_CODE),
    );
    await exited;
    timer.cancel();
  }

  status(): ContainerStatus {
    const { id, config, image, imageRef, logPath } = this.definition;
    return {
      id,
      name: config.name,
      attempt: config.attempt,
      image,
      imageRef,
      state: this.state,
      createdAt: this.createdAt,
      labels: config.labels ?? {},
      annotations: config.annotations ?? {},
      startedAt: this.startedAt,
      finishedAt: this.#finishedAt,
      exitCode: this.#exitCode,
      reason: this.#reason,
      message: this.#message,
      logPath,
      pid: this.#pid,
    };
  }
}
