// The exposed members of a lab: their commands, and power cuts at a chosen point of a command's work on the disk.
import { randomBytes } from 'node:crypto';
import { readdirSync, readlinkSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { killMachines, startMachine } from '../../../lab/machines/lab.ts';
import { stateDirectoryOf } from '../../../lab/machines/machine-state.ts';
import { runTroupe, upArguments } from '../../../lab/machines/members.ts';
import { type LabPlan, labPaths, type MachinePlan } from '../../../lab/machines/plan.ts';
import { initPidOf } from '../../../lab/machines/power.ts';
import { systemClock } from '../../../messaging/system/index.ts';
import { statOf } from '../../../messaging/system/process-state.ts';
import { allProcesses, signalProcess } from '../../../messaging/system/processes.ts';
import { orElse } from '../../../schemas/errors.ts';
import { waitLimit } from '../load.ts';

const clock = systemClock();
const POLL_MS = 10;
const COMMAND_MS = 300_000;

export class Members {
  readonly plan: LabPlan;
  readonly #work: string;

  /** `work` is a directory that no fault reaches. */
  constructor(plan: LabPlan, work: string) {
    this.plan = plan;
    this.#work = work;
  }

  path(name: string, file = ''): string {
    return join(stateDirectoryOf(labPaths(this.plan.directory).machine(name)), file);
  }

  run(name: string, args: readonly string[], token?: string): Promise<string> {
    const signal = AbortSignal.timeout(waitLimit(COMMAND_MS).withinMs);
    return runTroupe(this.plan, this.#machine(name), args, signal, token);
  }

  /** The arguments that start a new member, with an encrypted store. */
  up(name: string): string[] {
    return [...upArguments(this.plan, this.#machine(name)), ...this.newStoreKey()];
  }

  newStoreKey(): string[] {
    const file = join(this.#work, `${randomBytes(4).toString('hex')}.key`);
    writeFileSync(file, randomBytes(32).toString('base64'), { mode: 0o600 });
    return ['--encryption-key-file', file];
  }

  /**
   * Returns a function that halts Troupe and containerd on these machines within milliseconds. The lab's own cut can take
   * seconds on a busy computer, in which the work would pass its point.
   */
  halterOf(names: readonly string[]): () => void {
    const inits = names.map((name) => initPidOf(labPaths(this.plan.directory).machine(name))!);
    const spaces = inits.map(pidNamespaceOf);
    return () => {
      const pids = allProcesses().filter((pid) => spaces.includes(pidNamespaceOf(pid)));
      const isCommand = (pid: number) => !inits.includes(pid) && !pids.includes(statOf(pid)?.parent ?? pid);
      const commands = pids.filter(isCommand);
      for (const pid of pids) if (!commands.includes(pid)) signalProcess(pid, 'SIGSTOP');
      // nsenter would stop with its command, and never report its end.
      for (const pid of commands) signalProcess(pid, 'SIGKILL');
    };
  }

  /** For machines that are not nodes yet, which `lab.inject` cannot name. */
  async cutAndBoot(names: readonly string[]): Promise<void> {
    const machines = names.map((name) => this.#machine(name));
    expect(await killMachines(this.plan, machines, { clock })).toEqual([]);
    for (const machine of machines) await startMachine(this.plan, machine, { clock });
  }

  #machine(name: string): MachinePlan {
    return this.plan.machines.find((machine) => machine.name === name)!;
  }
}

function pidNamespaceOf(pid: number): string {
  return orElse(`of the ended process ${pid}`, () => readlinkSync(`/proc/${pid}/ns/pid`));
}

export type Work = (isReached: () => boolean) => Promise<unknown>;

export interface Interruptible {
  /** Resolves to whether the work was acknowledged. */
  readonly outcome: Promise<boolean>;
  /** Resolves at the point for the cut, and says which it is. Rejects if the work fails before. */
  readonly reached: Promise<string>;
}

/** Starts the work. Its point is reached when it has created or replaced `count` entries of the folders, or has ended. */
export function startUntilChanges(folders: readonly string[], count: number, work: Work): Interruptible {
  const known = new Set(folders.flatMap(entriesOf));
  const limit = known.size + count;
  let hasEnded = false;
  const running = work(() => known.size >= limit).finally(() => (hasEnded = true));
  const outcome = running.then(
    () => true,
    () => false,
  );
  async function watch(): Promise<string> {
    while (!hasEnded) {
      for (const entry of folders.flatMap(entriesOf)) known.add(entry);
      if (known.size >= limit) return `after ${count} changes`;
      await clock.sleep(POLL_MS);
    }
    await running;
    return `at its end, after ${known.size - limit + count} of ${count} changes`;
  }
  return { outcome, reached: watch() };
}

function entriesOf(folder: string): string[] {
  return orElse([], () => readdirSync(folder)).flatMap((name) =>
    orElse([], () => [`${join(folder, name)} ${statSync(join(folder, name)).ino}`]),
  );
}
