// The faults that are leased on a lab's machines. Leases may overlap, so each change reconciles the machines with all
// of them.

import { processPolling, signalProcess } from '../../../actors/node/drivers/runtime/processes.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { linear, poll, retry } from '../../../messaging/retry.ts';
import { sameJson } from '../../../schemas/json.ts';
import { throttle } from '../../scenarios/throttle.ts';
import { changeFaults, readFaults, refreshPodFaults, thawedPods } from '../faults.ts';
import { killMachines, pauseMachine, startMachine } from '../lab.ts';
import { machinesOf, type StoredFault } from '../leased-faults.ts';
import { setDiskFaults } from '../node-disk.ts';
import { type LabPlan, labPaths, type MachinePlan } from '../plan.ts';
import { freezerOf } from '../pod-pause.ts';
import { processesOf } from '../power.ts';
import {
  killProcesses,
  type ProcessName,
  pausedProcesses,
  pauseProcesses,
  pidsOf,
  runningProcesses,
} from '../processes.ts';
import { allFinished } from '../tools.ts';
import { sandboxesVersion } from '../traffic/pod-addresses.ts';
import { packetCounts } from '../traffic/tables.ts';

const PROCESS_START_MS = 15_000;
/** A throttled host is looked up again after this many periods, since it may have restarted. */
const LOOKUP_PERIODS = 10;
const FOLLOW_MS = 50;
/** A refresh can fail because a machine is just losing power, so only repeated failures are reported. */
const REFRESH_ATTEMPTS = 5;

type LocalFault = { readonly machine: string } & (
  | { readonly type: 'off' | 'pause' | 'disk-full' | 'disk-stall' }
  /** The runner cordons the node. The end of the lease uncordons it. */
  | { readonly type: 'cordon' }
  /** A machine restarts a dead process at once, so `crash` freezes it and kills it when the lease ends. */
  | { readonly type: 'freeze' | 'crash'; readonly process: ProcessName }
  /** The host runs for `percent` of the time. */
  | { readonly type: 'throttle'; readonly percent: number }
);

export type MachineFault = LocalFault | StoredFault;

export interface LeaseEffect {
  /** For each fault of the lease, how many things it has hit. Packets are reported at the release. */
  readonly hits: readonly number[];
  readonly warnings: readonly string[];
}

const isStored = (fault: MachineFault): fault is StoredFault =>
  ['cut', 'slow', 'skew', 'traffic', 'pod-pause'].includes(fault.type);
const involvesPods = ({ type }: MachineFault) => type === 'traffic' || type === 'pod-pause';
/** Unique among the runners of one lab, and a valid name in nftables. */
const leaseName = (id: number) => `lease_${process.pid}_${id}`;

/**
 * A lease holds the faults that start and end together: one for each target of a step, or a single traffic fault.
 * Calls must not overlap, except with `followPods`.
 */
export class FaultLeases {
  readonly active = new Map<number, readonly MachineFault[]>();
  /** By lease, the functions that end its throttling. */
  readonly #throttles = new Map<number, (() => void)[]>();
  /** By lease, what its release will report. */
  readonly #outcomes = new Map<number, { packets: number; warnings: string[] }>();
  readonly #plan: LabPlan;
  readonly #clock: Clock;

  constructor(plan: LabPlan, clock: Clock) {
    this.#plan = plan;
    this.#clock = clock;
  }

  /** If one fault fails, the others are healed. */
  async acquire(id: number, faults: readonly MachineFault[]): Promise<LeaseEffect> {
    this.active.set(id, faults);
    this.#outcomes.set(id, { packets: 0, warnings: [] });
    this.#throttles.set(
      id,
      faults.flatMap((fault) =>
        fault.type === 'throttle' ? this.#throttle(fault.machine, fault.percent) : [],
      ),
    );
    try {
      if (faults.some(isStored)) await this.#store(id, faults.filter(isStored));
      const warnings = await this.#cutPower(faults);
      await this.#reconcile(faults);
      return { hits: faults.map((fault) => (this.#hasHit(fault) ? 1 : 0)), warnings };
    } catch (error) {
      await this.release(id).catch(() => {});
      throw error;
    }
  }

  async release(id: number): Promise<LeaseEffect> {
    await this.end(id);
    const { packets = 0, warnings = [] } = this.#outcomes.get(id) ?? {};
    this.#outcomes.delete(id);
    return { hits: [packets], warnings };
  }

  /** Heals the faults, and keeps their outcome for a later release. */
  async end(id: number): Promise<void> {
    const faults = this.active.get(id);
    if (!faults) return;
    await this.#countPackets(
      [id],
      this.#plan.machines.filter(({ roles }) => roles.includes('node')),
    );
    if (faults.some(isStored)) await this.#store(id, []);
    this.active.delete(id);
    for (const stop of this.#throttles.get(id) ?? []) stop();
    this.#throttles.delete(id);
    for (const fault of faults) {
      if (fault.type !== 'crash' || this.#faultsOn(fault.machine).some((other) => sameJson(other, fault)))
        continue;
      const directory = this.#directoryOf(fault.machine);
      if (pausedProcesses(directory).includes(fault.process)) killProcesses(directory, [fault.process]);
    }
    await this.#reconcile(faults);
  }

  /** Keeps the faults of pods in force while their sandboxes, agents and machines restart. Never rejects. */
  async followPods(signal: AbortSignal): Promise<void> {
    const plan = this.#plan;
    const clock = this.#clock;
    let applied: string | undefined;
    const refresh = async (): Promise<void> => {
      const version = sandboxesVersion(plan);
      if (version !== applied || thawedPods(plan, readFaults(plan)).length > 0)
        await refreshPodFaults(plan, clock);
      applied = version;
    };
    await poll({ clock, delayMs: FOLLOW_MS }, signal, async () => {
      const ids = [...this.active].flatMap(([id, faults]) => (faults.some(involvesPods) ? id : []));
      if (ids.length === 0) return false;
      await retry(
        { clock, delayMs: linear(FOLLOW_MS), maxAttempts: REFRESH_ATTEMPTS },
        undefined,
        refresh,
      ).catch((error: Error) => {
        for (const outcome of ids.flatMap((id) => this.#outcomes.get(id) ?? []))
          outcome.warnings = [`could not be applied to a restarted pod: ${error.message}`];
      });
      return false;
    });
  }

  #directoryOf(machine: string): string {
    return labPaths(this.#plan.directory).machine(machine);
  }

  #faultsOn(machine: string): MachineFault[] {
    return [...this.active.values()].flat().filter((fault) => machinesOf(fault).includes(machine));
  }

  #machinesWith(faults: readonly MachineFault[], ...types: LocalFault['type'][]): MachinePlan[] {
    const names = faults.filter((fault) => types.some((type) => type === fault.type)).flatMap(machinesOf);
    return this.#plan.machines.filter(({ name }) => names.includes(name));
  }

  #hasHit(fault: MachineFault): boolean {
    return fault.type === 'pod-pause'
      ? freezerOf(this.#plan, fault).holdsProcesses
      : fault.type !== 'traffic';
  }

  #store(id: number, faults: readonly StoredFault[]): Promise<void> {
    const lease = leaseName(id);
    const own = faults.map((fault) => ({ ...fault, lease }));
    return changeFaults(
      this.#plan,
      ({ leased = [], ...stored }) => ({
        ...stored,
        leased: [...leased.filter((one) => one.lease !== lease), ...own],
      }),
      this.#clock,
    );
  }

  /** Call it just before the counters are lost. */
  async #countPackets(ids: readonly number[], machines: readonly MachinePlan[]): Promise<void> {
    if (!ids.some((id) => this.active.get(id)?.[0]?.type === 'traffic')) return;
    for (const counts of await Promise.all(machines.map(({ name }) => packetCounts(this.#plan, name))))
      for (const id of ids) this.#outcomes.get(id)!.packets += counts.get(leaseName(id)) ?? 0;
  }

  /** Resolves to warnings. */
  async #cutPower(faults: readonly MachineFault[]): Promise<string[]> {
    const machines = this.#machinesWith(faults, 'off');
    if (machines.length === 0) return [];
    await this.#countPackets([...this.active.keys()], machines);
    const warnings = await killMachines(this.#plan, machines, { clock: this.#clock });
    return warnings.map((warning) => `is incomplete: ${warning}`);
  }

  #throttle(machine: string, percent: number): () => void {
    const directory = this.#directoryOf(machine);
    const isFrozen = () =>
      this.#faultsOn(machine).some(
        (fault) => fault.type === 'pause' || ('process' in fault && fault.process === 'host'),
      );
    let pids: number[] = [];
    let periods = 0;
    return throttle(this.#clock, percent, () => {
      if (periods++ % LOOKUP_PERIODS === 0) pids = pidsOf(directory, 'host');
      for (const pid of pids) signalProcess(pid, 'SIGSTOP');
      return () => {
        if (!isFrozen()) for (const pid of pids) signalProcess(pid, 'SIGCONT');
      };
    });
  }

  async #reconcile(changed: readonly MachineFault[]): Promise<void> {
    const disks = this.#machinesWith(changed, 'disk-full', 'disk-stall').map(({ name }) => {
      const types = this.#faultsOn(name).map(({ type }) => type);
      return setDiskFaults(this.#directoryOf(name), {
        isFull: types.includes('disk-full'),
        isStalled: types.includes('disk-stall'),
      });
    });
    const processes = this.#machinesWith(changed, 'off', 'pause', 'freeze', 'crash').map((machine) =>
      this.#reconcileProcesses(machine),
    );
    await allFinished([...disks, ...processes]);
  }

  async #reconcileProcesses(machine: MachinePlan): Promise<void> {
    const plan = this.#plan;
    const clock = this.#clock;
    const own = this.#faultsOn(machine.name);
    if (own.some((fault) => fault.type === 'off')) return;
    await startMachine(plan, machine, { clock });
    if (own.some((fault) => fault.type === 'pause')) return pauseMachine(plan, machine, { clock });
    const directory = this.#directoryOf(machine.name);
    const frozen = own.flatMap((fault) => ('process' in fault ? [fault.process] : []));
    const held = frozen.flatMap((name) => pidsOf(directory, name));
    // The init is resumed last, so that it starts no new process before all others are running.
    for (const pid of processesOf(directory).reverse())
      if (!held.includes(pid)) signalProcess(pid, 'SIGCONT');
    // After a boot or an earlier crash, a process may not have started yet.
    await poll(processPolling(clock, PROCESS_START_MS), undefined, () =>
      frozen.every((one) => runningProcesses(directory).includes(one)),
    );
    await pauseProcesses(directory, frozen, clock);
  }
}
