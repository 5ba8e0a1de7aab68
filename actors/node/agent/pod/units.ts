// The containers of one pod in memory. Creates a unit for each container that is started or adopted, forwards events to
// it, and preserves restart counts when the sandbox is replaced.

import type { Container } from '../../../../schemas/pod/container.ts';
import { isSidecar } from '../../../../schemas/pod/resource-amounts.ts';
import type { State } from '../../../machines/index.ts';
import { inspectContainer } from '../container/effects.ts';
import { type ContainerContext, type Observation, type ProbeResults, secondsLeft } from '../container/run.ts';
import { ContainerUnit, containerSettingsOf, type UnitScope } from '../container/unit.ts';
import type { NodeScope } from '../scope.ts';
import type { PodCheckpoint } from './checkpoint.ts';
import { containerOf, ephemeralOf, isInit, notStartedYet } from './containers.ts';
import { finishedRuns } from './exits.ts';
import { isStoredRun, type LostRuns, type RuntimeContainerState } from './runtime-state.ts';

/** The parts of the pod worker that its containers use. */
export interface ContainerOwner {
  readonly node: NodeScope;
  readonly checkpoint: PodCheckpoint;
  /** No more containers may be created. */
  readonly isFinished: boolean;
  scopeOf(name: string): UnitScope;
  /** Called when a container has terminated permanently. */
  onContainerTerminated(name: string, ok: boolean): void;
  /** Called with a container's probe results when it starts and whenever they change. */
  onProbeResults(container: Container, health: ProbeResults): void;
  containerId(id: string): void;
  changed(): void;
}

interface RunHistory {
  readonly restarts: number;
  readonly last: Observation | undefined;
}

/** Container states that usually last only milliseconds. */
const TRANSIENT_STATES = new Set<unknown>([
  'idle',
  'pulling',
  'creating',
  'starting',
  'inspecting',
  'stopping',
]);

export class PodUnits {
  private readonly owner: ContainerOwner;
  private readonly units = new Map<string, ContainerUnit>();
  /** Restart counts and last runs from earlier sandboxes. */
  private readonly history = new Map<string, RunHistory>();
  private adoptable: ReadonlyMap<string, RuntimeContainerState> = new Map();

  constructor(owner: ContainerOwner) {
    this.owner = owner;
  }

  get(name: string): ContainerUnit | undefined {
    return this.units.get(name);
  }

  all(): Iterable<ContainerUnit> {
    return this.units.values();
  }

  get isInTransition(): boolean {
    return [...this.units.values()].some(({ state }) => TRANSIENT_STATES.has(state.value));
  }

  /** The state of each container for the pod's status. Restart counts are kept while the sandbox is replaced. */
  states(): Map<string, State<ContainerContext>> {
    const states = new Map<string, State<ContainerContext>>();
    for (const [name, before] of this.history) {
      const ended = {
        value: 'terminated',
        context: { restarts: 0, current: before.last, imageRef: '' } as ContainerContext,
      };
      states.set(
        name,
        before.last && ephemeralOf(this.owner.checkpoint.pod, name) ? ended : notStartedYet(before),
      );
    }
    for (const { name, state } of this.units.values()) states.set(name, state);
    return states;
  }

  /** Records the containers found in the runtime. `start` adopts them later. */
  setAdoptable(
    found: ReadonlyMap<string, RuntimeContainerState>,
    earlier: ReadonlyMap<string, Observation>,
  ): void {
    this.adoptable = found;
    for (const [name, last] of earlier) this.recordLastRun(name, last);
  }

  /** Discards the containers found in the runtime, keeping only their restart counts. */
  discardAdoptable(): void {
    for (const [name, { runs }] of this.adoptable) this.recordLastRun(name, runs.at(-1)!);
    this.adoptable = new Map();
  }

  /** Starts the restart counts from the stored exits. Call it before any later run is recorded. */
  countExits(): void {
    for (const [name, { runs }] of Object.entries(this.owner.checkpoint.exits ?? {}))
      this.recordLastRun(name, runs.at(-1)!);
  }

  /** Raises the restart counts by the runs that the runtime has lost. */
  countRuns(lost: LostRuns | undefined): void {
    for (const [name, run] of lost ?? [])
      this.history.set(name, { restarts: run.attempt + 1, last: isStoredRun(run) ? run : undefined });
  }

  /** Starts a container, or adopts it if it was found in the runtime or has finished before a stop. */
  start(name: string): void {
    if (this.units.has(name)) return;
    const { checkpoint, isFinished: isOver } = this.owner;
    const runs = finishedRuns(checkpoint, name);
    const found: RuntimeContainerState | undefined =
      this.adoptable.get(name) ?? (runs && { runs, crashCount: 0 });
    const isTerminating = isOver || checkpoint.graceSeconds !== undefined;
    if (!found && (isTerminating || this.isCompletedInit(name))) {
      this.owner.onContainerTerminated(name, !isTerminating);
      return;
    }
    const spec = containerOf(checkpoint.pod, name);
    // The agent may have stopped between storing a new image or size and applying it to the container.
    const resources = checkpoint.applied?.[name] ?? spec.resources;
    const unit = this.createUnit(found ? { ...spec, image: found.image || spec.image, resources } : spec);
    unit.update(spec);
    this.units.set(name, unit);
    if (found) this.adopt(unit, found);
    else unit.send({ type: 'container.start' });
  }

  /** An ephemeral container runs once, even if the sandbox is replaced. */
  startEphemeral(): void {
    for (const { name } of this.owner.checkpoint.pod.spec!.ephemeralContainers ?? []) {
      if (!this.history.get(name)?.last) this.start(name);
    }
  }

  /** `deadline` is in epoch milliseconds. */
  stop(names: readonly string[], deadline: number): void {
    const at = this.owner.node.clock.now();
    for (const name of names) {
      const unit = this.units.get(name);
      if (unit) unit.send({ type: 'container.stop', deadline, at });
      else this.owner.onContainerTerminated(name, false);
    }
  }

  /** Starts the preStop hooks of containers that are stopped later, as kubelet does. */
  prepareStop(names: readonly string[], deadline: number): void {
    const graceSeconds = secondsLeft(deadline, this.owner.node.clock.now());
    for (const name of names) this.units.get(name)?.prepareStop(graceSeconds);
  }

  exited(id: string): void {
    for (const unit of this.units.values()) if (unit.id === id) unit.send({ type: 'container.exited' });
  }

  /** Drops all units before the sandbox is replaced. Restart counts carry over. */
  async resetForNewSandbox(): Promise<void> {
    for (const unit of this.units.values()) {
      unit.stop();
      const { restarts, current, last } = unit.state.context;
      const isEnded = current === undefined || current.state === 'exited';
      const end = isEnded ? current : (await inspectContainer(this.owner.node, current.id)).observation;
      this.history.set(unit.name, end ? { restarts: restarts + 1, last: end } : { restarts, last });
    }
    this.units.clear();
    this.adoptable = new Map();
  }

  /** Stops managing the containers and leaves them running. */
  detach(): void {
    for (const unit of this.units.values()) unit.stop();
  }

  private adopt(unit: ContainerUnit, { runs, crashCount }: RuntimeContainerState): void {
    const { checkpoint, node } = this.owner;
    for (const { id } of runs) {
      unit.recordRun(id);
      this.owner.containerId(id);
    }
    // The first run in a sandbox follows the last one in the sandbox before.
    const earlier = this.history.get(unit.name)?.last;
    const isPrevious = earlier?.state === 'exited' && earlier.attempt === runs[0]!.attempt - 1;
    const [observation, last] = [...(isPrevious ? [earlier] : []), ...runs].reverse();
    const health = checkpoint.health?.[unit.name];
    const at = node.clock.now();
    unit.send({ type: 'container.adopted', observation: observation!, last, crashCount, health, at });
  }

  private createUnit(spec: Container): ContainerUnit {
    const { node, checkpoint } = this.owner;
    const settings = containerSettingsOf(node, checkpoint.pod, spec);
    return new ContainerUnit({
      node,
      spec,
      settings: checkpoint.ended ? { ...settings, restartPolicy: 'Never', restartRules: [] } : settings,
      ...(this.history.get(spec.name) ?? { restarts: 0, last: undefined }),
      scope: () => this.owner.scopeOf(spec.name),
      onId: (id) => this.owner.containerId(id),
      onHealth: (health) => this.owner.onProbeResults(spec, health),
      onChange: () => this.owner.changed(),
    });
  }

  private recordLastRun(name: string, last: Observation): void {
    this.history.set(name, { restarts: last.attempt + 1, last });
  }

  /** An init container that is missing from the runtime has succeeded if a regular container exists. */
  private isCompletedInit(name: string): boolean {
    const { pod } = this.owner.checkpoint;
    if (!isInit(pod, name) || isSidecar(containerOf(pod, name))) return false;
    return pod.spec!.containers.some((container) => this.adoptable.has(container.name));
  }
}
