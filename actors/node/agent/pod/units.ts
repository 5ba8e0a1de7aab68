// The containers of one pod in memory. Creates a unit for each container that is started or adopted, forwards events to
// it, and preserves restart counts when the sandbox is replaced.

import { isSidecar } from '../../../../schemas/pod/amounts.ts';
import type { Container } from '../../../../schemas/pod/container.ts';
import type { State } from '../../../kernel/activation/step.ts';
import { seen } from '../container/effects.ts';
import { type ContainerContext, type Health, type Observation, secondsLeft } from '../container/run.ts';
import { ContainerUnit, settingsOf, type UnitScope } from '../container/unit.ts';
import type { NodeScope } from '../scope.ts';
import { containerOf, ephemeralOf, isInit, notStartedYet } from './containers.ts';
import type { FoundContainer } from './found.ts';
import type { KeptPod } from './kept.ts';

/** The pod, as its containers see it. */
export interface UnitsHome {
  readonly node: NodeScope;
  readonly kept: KeptPod;
  /** No more containers may be created. */
  readonly isOver: boolean;
  scopeOf(name: string): UnitScope;
  /** Called when a container has terminated permanently. */
  ended(name: string, ok: boolean): void;
  /** Called with a container's probe results when it starts and whenever they change. */
  takeHealth(container: Container, health: Health): void;
  containerId(id: string): void;
  changed(): void;
}

interface Before {
  readonly restarts: number;
  readonly last: Observation | undefined;
}

/** Container states that usually last only milliseconds. */
const PASSING = new Set<unknown>(['idle', 'pulling', 'creating', 'starting', 'inspecting', 'stopping']);

export class PodUnits {
  private readonly home: UnitsHome;
  private readonly units = new Map<string, ContainerUnit>();
  /** Restart counts and last runs from earlier sandboxes. */
  private readonly before = new Map<string, Before>();
  private found: ReadonlyMap<string, FoundContainer> = new Map();

  constructor(home: UnitsHome) {
    this.home = home;
  }

  get(name: string): ContainerUnit | undefined {
    return this.units.get(name);
  }

  all(): Iterable<ContainerUnit> {
    return this.units.values();
  }

  get isPassing(): boolean {
    return [...this.units.values()].some(({ state }) => PASSING.has(state.value));
  }

  /** The state of each container for the pod's status. Restart counts are kept while the sandbox is replaced. */
  states(): Map<string, State<ContainerContext>> {
    const states = new Map<string, State<ContainerContext>>();
    for (const [name, before] of this.before) {
      const ended = {
        value: 'terminated',
        context: { restarts: 0, current: before.last, imageRef: '' } as ContainerContext,
      };
      states.set(name, before.last && ephemeralOf(this.home.kept.pod, name) ? ended : notStartedYet(before));
    }
    for (const { name, state } of this.units.values()) states.set(name, state);
    return states;
  }

  /** Records the containers found in the runtime. `start` adopts them later. */
  remember(found: ReadonlyMap<string, FoundContainer>, earlier: ReadonlyMap<string, Observation>): void {
    this.found = found;
    for (const [name, last] of earlier) this.count(name, last);
  }

  /** Discards the containers found in the runtime, keeping only their restart counts. */
  forgetFound(): void {
    for (const [name, { runs }] of this.found) this.count(name, runs.at(-1)!);
    this.found = new Map();
  }

  /** Starts a container, or adopts it if it was found in the runtime. */
  start(name: string): void {
    if (this.units.has(name)) return;
    const { kept, isOver } = this.home;
    const found = this.found.get(name);
    const over = isOver || kept.graceSeconds !== undefined;
    if (!found && (over || this.isPassedInit(name))) {
      this.home.ended(name, !over);
      return;
    }
    const spec = containerOf(kept.pod, name);
    // The agent may have stopped between storing a new image and restarting the container.
    const unit = this.make(found?.image ? { ...spec, image: found.image } : spec);
    unit.update(spec);
    this.units.set(name, unit);
    if (found) this.adopt(unit, found);
    else unit.send({ type: 'container.start' });
  }

  /** An ephemeral container runs once, even if the sandbox is replaced. */
  startEphemeral(): void {
    for (const { name } of this.home.kept.pod.spec!.ephemeralContainers ?? []) {
      if (!this.before.get(name)?.last) this.start(name);
    }
  }

  /** `by` is the termination deadline in epoch milliseconds. */
  stop(names: readonly string[], by: number): void {
    const at = this.home.node.clock.now();
    for (const name of names) {
      const unit = this.units.get(name);
      if (unit) unit.send({ type: 'container.stop', by, at });
      else this.home.ended(name, false);
    }
  }

  /** Starts the preStop hooks of containers that are stopped later, as kubelet does. */
  prepareStop(names: readonly string[], by: number): void {
    const graceSeconds = secondsLeft(by, this.home.node.clock.now());
    for (const name of names) this.units.get(name)?.prepareStop(graceSeconds);
  }

  exited(id: string): void {
    for (const unit of this.units.values()) if (unit.id === id) unit.send({ type: 'container.exited' });
  }

  /** Drops all units before the sandbox is replaced. Restart counts carry over. */
  async forget(): Promise<void> {
    for (const unit of this.units.values()) {
      unit.stop();
      const { restarts, current, last } = unit.state.context;
      const isEnded = current === undefined || current.state === 'exited';
      const end = isEnded ? current : (await seen(this.home.node, current.id)).observation;
      this.before.set(unit.name, end ? { restarts: restarts + 1, last: end } : { restarts, last });
    }
    this.units.clear();
    this.found = new Map();
  }

  /** Stops managing the containers and leaves them running. */
  leave(): void {
    for (const unit of this.units.values()) unit.stop();
  }

  private adopt(unit: ContainerUnit, { runs, strikes }: FoundContainer): void {
    const { kept, node } = this.home;
    for (const { id } of runs) {
      unit.made(id);
      this.home.containerId(id);
    }
    const [observation, last] = [...runs].reverse();
    const health = kept.health?.[unit.name];
    const at = node.clock.now();
    unit.send({ type: 'container.adopted', observation: observation!, last, strikes, health, at });
  }

  private make(spec: Container): ContainerUnit {
    const { node, kept } = this.home;
    const settings = settingsOf(node, kept.pod, spec);
    return new ContainerUnit({
      node,
      spec,
      settings: kept.ended ? { ...settings, restartPolicy: 'Never', restartRules: [] } : settings,
      ...(this.before.get(spec.name) ?? { restarts: 0, last: undefined }),
      scope: () => this.home.scopeOf(spec.name),
      onId: (id) => this.home.containerId(id),
      onHealth: (health) => this.home.takeHealth(spec, health),
      onChange: () => this.home.changed(),
    });
  }

  private count(name: string, last: Observation): void {
    this.before.set(name, { restarts: last.attempt + 1, last });
  }

  /** An init container that is missing from the runtime has succeeded if a regular container exists. */
  private isPassedInit(name: string): boolean {
    const { pod } = this.home.kept;
    if (!isInit(pod, name) || isSidecar(containerOf(pod, name))) return false;
    return pod.spec!.containers.some((container) => this.found.has(container.name));
  }
}
