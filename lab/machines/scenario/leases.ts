// The faults that are leased on a lab's machines. Leases may overlap, so each change reconciles the machines with all
// of them, and with the faults of commands.

import type { Clock } from '../../../messaging/ports.ts';
import { linear, poll, retry } from '../../../messaging/retry.ts';
import { isRunning } from '../../../messaging/system/process-state.ts';
import { processPolling, signalProcess } from '../../../messaging/system/processes.ts';
import { sameJson } from '../../../schemas/json.ts';
import { throttle } from '../../scenarios/throttle.ts';
import { changeFaults, cutCounterName, readFaults, refreshPodFaults, thawedPods } from '../faults.ts';
import { killMachines, pauseMachine, startMachine } from '../lab.ts';
import { type LeasedFault, machinesOf, type StoredFault } from '../leased-faults.ts';
import { manualFaults } from '../manual-faults.ts';
import { setDiskFaults } from '../node-disk.ts';
import { type LabPlan, labPaths, type MachinePlan, SWITCH } from '../plan.ts';
import { powerOf, processesOf } from '../power.ts';
import { type ProcessName, pausedProcesses, pauseProcesses, pidsOf, runningProcesses } from '../processes.ts';
import { allFinished } from '../tools.ts';
import { hasSandbox, sandboxesVersion } from '../traffic/pod-addresses.ts';
import { hitCounterName, MAX_TAG, taggedPods } from '../traffic/rules.ts';
import { readSenderTags } from '../traffic/sender-tags.ts';
import { packetCounts } from '../traffic/tables.ts';
import { hasEnded, isHitting } from './fault-effects.ts';
import type { LaterPod } from './later-pods.ts';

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
  /** For each fault of the lease, how many things it has hit since the last report. */
  readonly hits: readonly number[];
  /** How the faults have tested less than was asked for. */
  readonly gaps: readonly string[];
  /** Short lapses, which no setting avoids. */
  readonly warnings: readonly string[];
  /** Whether the lease has had a hit so far. A TCP segment without data is none, unless it asks for a connection. */
  readonly hasHit: boolean;
}

/** The counts are by the index of the fault in its lease. */
interface Outcome {
  readonly hits: number[];
  reported: readonly number[];
  readonly gaps: Set<string>;
  readonly warnings: Set<string>;
  /** Only for a traffic fault: whether its hit counter has been seen above zero. */
  hasHitData?: boolean;
}

const isStored = (fault: MachineFault): fault is StoredFault =>
  ['cut', 'slow', 'skew', 'traffic', 'pod-pause'].includes(fault.type);
const involvesPods = ({ type }: MachineFault) => type === 'traffic' || type === 'pod-pause';
/** Unique among the runners of one lab, and a valid name in nftables. */
const leaseName = (id: number) => `lease_${process.pid}_${id}`;

/**
 * A lease holds the faults that start and end together: one for each target of a step, or a single traffic fault.
 * Calls must not overlap, except with `addPod`, `hasHit` and `followPods`.
 */
export class FaultLeases {
  readonly active = new Map<number, readonly MachineFault[]>();
  /** By lease, the functions that end its throttling. */
  readonly #throttles = new Map<number, (() => void)[]>();
  /** By lease, until its release. */
  readonly #outcomes = new Map<number, Outcome>();
  #addedPods = 0;
  readonly #plan: LabPlan;
  readonly #clock: Clock;

  constructor(plan: LabPlan, clock: Clock) {
    this.#plan = plan;
    this.#clock = clock;
  }

  /** If one fault fails, the others are healed. */
  async acquire(id: number, faults: readonly MachineFault[]): Promise<LeaseEffect> {
    this.#noteGaps();
    this.active.set(id, faults);
    const hits = faults.map((fault) =>
      Number(fault.type === 'off' && powerOf(this.#directoryOf(fault.machine)) !== 'off'),
    );
    const hasHitData = faults[0]?.type === 'traffic' ? false : undefined;
    this.#outcomes.set(id, { hits, reported: [], gaps: new Set(), warnings: new Set(), hasHitData });
    this.#throttles.set(
      id,
      faults.flatMap((fault) =>
        fault.type === 'throttle' ? this.#throttle(fault.machine, fault.percent) : [],
      ),
    );
    try {
      if (faults.some(isStored)) await this.#store(id, faults.filter(isStored));
      for (const warning of await this.#cutPower(faults)) this.#addGap(id, warning);
      await this.#reconcile(faults);
      return this.#report(id);
    } catch (error) {
      await this.release(id).catch(() => {});
      throw error;
    }
  }

  async release(id: number): Promise<LeaseEffect> {
    await this.end(id);
    const effect = this.#report(id);
    this.#outcomes.delete(id);
    return effect;
  }

  /** Heals the faults, and keeps their outcome for a later release. */
  async end(id: number): Promise<void> {
    const faults = this.active.get(id);
    if (!faults) return;
    this.#noteGaps();
    await this.#countCuts(id, faults);
    await this.#countPackets(
      [id],
      this.#plan.machines.filter(({ roles }) => roles.includes('node')),
    );
    if (faults.some(isStored)) await this.#store(id, []);
    this.active.delete(id);
    for (const stop of this.#throttles.get(id) ?? []) stop();
    this.#throttles.delete(id);
    await Promise.all(faults.map((fault) => this.#finishCrash(fault)));
    await this.#reconcile(faults);
  }

  /** Reads the counters of an active lease. */
  async hasHit(id: number): Promise<boolean> {
    const faults = this.active.get(id) ?? [];
    await this.#countCuts(id, faults);
    const nodes = this.#plan.machines.filter(({ roles }) => roles.includes('node'));
    if (faults[0]?.type === 'traffic') await this.#readCounters([id], nodes);
    return this.#hasHit(id);
  }

  /** Adds a pod to a side of a traffic fault. `followPods` applies that before it lets a new sandbox send. */
  addPod(id: number, { side, name }: LaterPod): void {
    const [fault] = this.active.get(id) ?? [];
    if (fault?.type !== 'traffic') return;
    this.active.set(id, [{ ...fault, [side]: [...fault[side]!, { kind: 'Pod', name, machine: '' }] }]);
    this.#addedPods += 1;
    if (hasSandbox(this.#plan, name))
      this.#warn(id, `may have missed the first packets of the new pod ${name}`);
  }

  /** Keeps the faults of pods in force while their sandboxes, agents and machines restart. Never rejects. */
  async followPods(signal: AbortSignal): Promise<void> {
    const plan = this.#plan;
    const clock = this.#clock;
    let applied: string | undefined;
    let storedPods = 0;
    const refresh = async (): Promise<void> => {
      while (storedPods < this.#addedPods) {
        const added = this.#addedPods;
        await changeFaults(
          plan,
          (stored) => ({ ...stored, leased: this.#withAddedPods(stored.leased) }),
          clock,
        );
        storedPods = added;
      }
      const version = sandboxesVersion(plan);
      if (version === applied && thawedPods(plan, readFaults(plan)).length === 0) return;
      for (const { lease, pod } of await refreshPodFaults(plan, clock))
        this.#warn(this.#idOf(lease), `was interrupted: ${pod} ran until it was frozen again`);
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
        for (const id of ids) this.#addGap(id, `could not be applied to a restarted pod: ${error.message}`);
      });
      return false;
    });
  }

  #directoryOf(machine: string): string {
    return labPaths(this.#plan.directory).machine(machine);
  }

  #faultsOn(machine: string): MachineFault[] {
    const manual = manualFaults(this.#directoryOf(machine)).map(
      (type): MachineFault =>
        type === 'off' || type === 'pause' || type === 'disk-full'
          ? { machine, type }
          : { machine, type: 'freeze', process: type },
    );
    return [...this.active.values(), manual].flat().filter((fault) => machinesOf(fault).includes(machine));
  }

  #machinesWith(faults: readonly MachineFault[], ...types: LocalFault['type'][]): MachinePlan[] {
    const names = faults.filter((fault) => types.some((type) => type === fault.type)).flatMap(machinesOf);
    return this.#plan.machines.filter(({ name }) => names.includes(name));
  }

  /** 0 for a lease that has been released, or that belongs to another runner. */
  #idOf(lease: string): number {
    return [...this.#outcomes.keys()].find((id) => leaseName(id) === lease) ?? 0;
  }

  #warn(id: number, message: string): void {
    this.#outcomes.get(id)?.warnings.add(message);
  }

  #addGap(id: number, message: string): void {
    this.#outcomes.get(id)?.gaps.add(message);
  }

  #hasHit(id: number): boolean {
    const outcome = this.#outcomes.get(id);
    return outcome?.hasHitData ?? outcome?.hits.some(Boolean) ?? false;
  }

  #report(id: number): LeaseEffect {
    const outcome = this.#outcomes.get(id);
    if (!outcome) return { hits: [], gaps: [], warnings: [], hasHit: false };
    const hits = outcome.hits.map((count, index) => count - (outcome.reported[index] ?? 0));
    const gaps = [...outcome.gaps];
    const warnings = [...outcome.warnings];
    outcome.reported = [...outcome.hits];
    outcome.gaps.clear();
    outcome.warnings.clear();
    return { hits, gaps, warnings, hasHit: this.#hasHit(id) };
  }

  /** Call it before each change, which can apply an ended fault again. */
  #noteGaps(): void {
    const tags = readSenderTags(this.#plan);
    for (const [id, faults] of this.active) {
      if (faults.some((fault) => hasEnded(this.#plan, fault, leaseName(id))))
        this.#addGap(id, 'was ended early from outside the run, such as by troupe lab heal');
      if (
        faults.some(
          (fault) => fault.type === 'traffic' && taggedPods(fault).some((pod) => (tags[pod] ?? 0) > MAX_TAG),
        )
      )
        this.#addGap(id, `covers NodePorts, load balancers and host ports for only ${MAX_TAG} pods`);
    }
  }

  #withAddedPods(leased: readonly LeasedFault[] = []): LeasedFault[] {
    return leased.map((stored) => {
      const [fault] = this.active.get(this.#idOf(stored.lease)) ?? [];
      return stored.type === 'traffic' && fault?.type === 'traffic' ? { ...stored, ...fault } : stored;
    });
  }

  #store(id: number, faults: readonly StoredFault[]): Promise<void> {
    const lease = leaseName(id);
    const own = faults.map((fault) => ({ ...fault, lease }));
    return changeFaults(
      this.#plan,
      ({ leased = [], ...stored }) => ({
        ...stored,
        leased: this.#withAddedPods([...leased.filter((one) => one.lease !== lease), ...own]),
      }),
      this.#clock,
    );
  }

  /** Call it just before the counters are lost. */
  async #countPackets(ids: readonly number[], machines: readonly MachinePlan[]): Promise<void> {
    if (!ids.some((id) => this.active.get(id)?.[0]?.type === 'traffic')) return;
    for (const counts of await this.#readCounters(ids, machines))
      for (const id of ids) this.#outcomes.get(id)!.hits[0]! += counts.get(leaseName(id)) ?? 0;
  }

  /** Notes the first hits of these leases. */
  async #readCounters(
    ids: readonly number[],
    machines: readonly MachinePlan[],
  ): Promise<Map<string, number>[]> {
    const counters = await Promise.all(machines.map(({ name }) => packetCounts(this.#plan, name)));
    for (const id of ids) {
      const outcome = this.#outcomes.get(id);
      if (outcome && counters.some((counts) => counts.get(hitCounterName(leaseName(id)))))
        outcome.hasHitData = true;
    }
    return counters;
  }

  /** A machine that is cut off is one hit, if the switch has dropped a packet of it. */
  async #countCuts(id: number, faults: readonly MachineFault[]): Promise<void> {
    if (!faults.some(({ type }) => type === 'cut')) return;
    const counts = await packetCounts(this.#plan, SWITCH);
    const { hits = [] } = this.#outcomes.get(id) ?? {};
    for (const [index, fault] of faults.entries())
      if (fault.type === 'cut' && counts.get(cutCounterName(leaseName(id), fault.machine))) hits[index] = 1;
  }

  async #finishCrash(fault: MachineFault): Promise<void> {
    if (fault.type !== 'crash') return;
    const others = this.#faultsOn(fault.machine);
    const directory = this.#directoryOf(fault.machine);
    if (others.some((other) => sameJson(other, fault)) || !pausedProcesses(directory).includes(fault.process))
      return;
    const pids = pidsOf(directory, fault.process);
    for (const pid of pids) signalProcess(pid, 'SIGKILL');
    // A pause that remains must stop the next process, and not the one that is exiting.
    if (others.some((other) => 'process' in other && other.process === fault.process))
      await poll(processPolling(this.#clock, PROCESS_START_MS), undefined, () => !pids.some(isRunning));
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
        (fault) =>
          fault.type === 'off' || fault.type === 'pause' || ('process' in fault && fault.process === 'host'),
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
    // A fault of a machine that was off starts to hit when the machine boots.
    for (const [id, faults] of this.active) {
      const { hits } = this.#outcomes.get(id)!;
      for (const [index, fault] of faults.entries()) hits[index] ||= Number(isHitting(this.#plan, fault));
    }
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
