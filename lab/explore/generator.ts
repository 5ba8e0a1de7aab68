// Chooses the steps of each run from the state of its actors. It prefers transitions that no run has taken, aims at the
// moments around timers and results, and continues from runs that reached something new.
import type { DurableKind } from '../../actors/resources/index.ts';
import type { Random } from '../../messaging/ports.ts';
import { activeNodes, initialNodes } from './chart.ts';
import { type AppEvents, DEFAULT_IDS } from './events.ts';
import { callersOf } from './followers.ts';
import type { ExploreFault } from './options.ts';
import type { Run, RunOptions } from './run.ts';
import { type Choice, faultOf, type Step } from './steps.ts';
import { pick, weighted } from './values.ts';
import { WORK_MS } from './work.ts';

const MAX_PREFIXES = 200;
const MAX_PREFIX_STEPS = 200;
/** Of the actors that other actors have created, only the latest get events. */
const MAX_OTHER_IDS = 4;
/** How many results in a row a run stops at, before it lets the actors settle. */
const MAX_RESULTS = 4;
const SETTLE: Step = { type: 'settle' };

/** Each run has its own mix, since a bug often needs much of one thing and none of another. */
interface Mix {
  readonly faults: ReadonlySet<ExploreFault | Choice>;
  readonly faultRate: number;
  /** How often the next event does not wait for the actors to settle. */
  readonly haste: number;
  readonly timerRate: number;
  readonly edgeRate: number;
  /** The weight of each ID other than a kind's first. */
  readonly spread: number;
  /** By `Kind.type`. */
  readonly weights: Map<string, number>;
}

export class Generator {
  readonly #random: Random;
  readonly #faults: readonly ExploreFault[];
  readonly #depth: number;
  readonly #events: AppEvents;
  /** How often each event was sent in each state. */
  readonly #tries = new Map<string, number>();
  /** The steps after which a run had reached something new. */
  readonly #prefixes: (readonly Step[])[] = [];
  #hasEarlier = false;

  constructor(events: AppEvents, random: Random, faults: readonly ExploreFault[], depth: number) {
    this.#events = events;
    this.#random = random;
    this.#faults = faults;
    this.#depth = depth;
  }

  next(): Pick<RunOptions, 'steps' | 'extend'> {
    const random = this.#random;
    const mix: Mix = {
      faults: new Set([...this.#faults, 'sometimes' as const].filter(() => this.#chance(0.5))),
      faultRate: pick(random, [0.1, 0.25, 0.5]),
      haste: pick(random, [0.1, 0.4, 0.8]),
      timerRate: pick(random, [0.02, 0.15, 0.4]),
      edgeRate: pick(random, [0, 0, 0.15, 0.5]),
      spread: pick(random, [0.05, 1, 1]),
      weights: new Map(),
    };
    const fresh: Step[] = this.#hasEarlier && this.#chance(0.5) ? [{ type: 'earlier' }] : [];
    const prefix = this.#chance(0.3)
      ? pick(random, this.#prefixes.slice(this.#chance(0.5) ? -3 : 0))
      : undefined;
    return { steps: prefix ?? fresh, extend: (run) => this.#extend(run, mix) };
  }

  /** Lets later runs continue from these steps. */
  remember(steps: readonly Step[]): void {
    if (this.#prefixes.length < MAX_PREFIXES && steps.length <= MAX_PREFIX_STEPS)
      this.#prefixes.push([...steps]);
  }

  async #extend(run: Run, mix: Mix): Promise<void> {
    const { reached } = run.knowledge;
    this.#hasEarlier = run.app.from !== undefined;
    const count = 1 + Math.max(this.#random.below(this.#depth), this.#random.below(this.#depth));
    run.chooser = (choices) => {
      const allowed = choices.filter(
        (one) => mix.faults.has(faultOf(one)) && (one !== 'crash' || run.replicas.mayCrash),
      );
      const isRare = choices.length === 1 && choices[0] === 'crash';
      return this.#chance(isRare ? mix.faultRate / 5 : mix.faultRate)
        ? pick(this.#random, allowed)
        : undefined;
    };
    for (let sent = 0; sent < count && !run.isOver; sent += 1) {
      const known = reached.size;
      const event = this.#event(run, mix);
      if (event) await run.take(event);
      await this.#pause(run, mix, event === undefined);
      const change = this.#replicaStep(run, mix, count);
      if (change) await run.take(change);
      if (change) await run.take(this.#chance(mix.haste) ? { type: 'wait', ms: 500 } : SETTLE);
      if (reached.size > known && !run.isOver) this.remember(run.steps);
    }
    await run.take(SETTLE);
  }

  /** Lets time pass: none, part of a commit or of outside work, until the actors settle, or up to a timer. */
  async #pause(run: Run, { haste, timerRate }: Mix, isIdle: boolean): Promise<void> {
    if (this.#chance(haste / 2)) return this.#chance(0.7) ? undefined : run.take({ type: 'wait', ms: 2 });
    await run.take({ type: 'wait', ms: 10 });
    for (let left = MAX_RESULTS; left > 0 && run.work.jobs.size > 0; left -= 1) {
      // A delayed result is aimed at a timer, which a further event would often cancel.
      const nowMs = run.world.clock.now();
      if ([...run.work.jobs].some(({ dueMs = 0 }) => dueMs > nowMs + WORK_MS) && this.#chance(0.5)) break;
      if (this.#chance(this.#canInterrupt(run) ? Math.max(haste, 0.4) : haste / 2)) return;
      await run.take({ type: 'wait', ms: WORK_MS });
    }
    await run.take(SETTLE);
    if (run.actors.deadlines()[0]?.isBackOff && this.#chance(0.5)) await run.waitOutRetries();
    for (let rate = isIdle ? 1 : timerRate; !run.isOver; rate = timerRate) {
      const [next] = run.actors.deadlines();
      const own = run.timerStep();
      if (own?.type === 'wait' && this.#chance(rate)) return run.take(own);
      if (!next || !this.#chance(next.isExpiry ? timerRate / 4 : rate)) return;
      const halfMs = Math.floor((next.atMs - run.world.clock.now()) / 2);
      const earlyMs = pick(this.#random, [halfMs, WORK_MS / 2, WORK_MS / 2, 1, 0, 0, 0, 0]);
      await run.take({ type: 'timer', earlyMs });
      if (earlyMs > 0 || this.#chance(haste)) return;
      await run.take(SETTLE);
    }
  }

  /** True if a machine that waits for outside work has a transition for a client's event. */
  #canInterrupt(run: Run): boolean {
    return [...run.actors.live.values()].some(({ definition, record: { actor } }) => {
      if (actor.settled || definition.handlers) return false;
      const { types } = this.#events.of(run, definition);
      return activeNodes(definition.machine.root, actor.value).some(({ transitions }) =>
        [...transitions.keys()].some((type) => types.has(type)),
      );
    });
  }

  #replicaStep({ replicas, world, work, steps }: Run, { faults }: Mix, count: number): Step | undefined {
    if (world.isChanging) return undefined;
    const mayCrash = faults.has('crash') && replicas.mayCrash;
    if (replicas.isEarlier && this.#chance(2 / (count + 1))) return { type: mayCrash ? 'replace' : 'deploy' };
    const mayRollBack = steps[0]?.type === 'earlier' && !replicas.isEarlier && !replicas.hasRolledBack;
    if (mayRollBack && faults.has('rollback') && this.#chance(0.25)) return { type: 'rollback' };
    return mayCrash && this.#chance(work.jobs.size > 0 ? 0.1 : 0.03) ? { type: 'crash' } : undefined;
  }

  #event(run: Run, mix: Mix): Step | undefined {
    const choices = run.replicas.kinds.flatMap((definition) => {
      const { kind } = definition.kind;
      const given = run.app.ids?.[kind] ?? DEFAULT_IDS;
      const others = [...run.actors.live.values()].filter((one) => one.kind === kind).map(({ id }) => id);
      return [...new Set([...given, ...others.slice(-MAX_OTHER_IDS)])].flatMap((id) => {
        const factor = given.indexOf(id) > 0 && !others.includes(id) ? mix.spread : 1;
        return this.#choices(run, mix, definition, id).map(
          ([make, weight]) => [make, weight * factor] as const,
        );
      });
    });
    return weighted(this.#random, choices)?.();
  }

  #choices(run: Run, mix: Mix, definition: DurableKind, id: string): [() => Step | undefined, number][] {
    const { actors, knowledge } = run;
    const { kind } = definition.kind;
    const dice = { random: this.#random, edgeRate: mix.edgeRate };
    const { creation, candidates } = this.#events.offers(run, definition, id, dice);
    const actor = actors.find(`${kind} ${id}`);
    const value = actor?.record.actor.value;
    const nodes = actor ? activeNodes(definition.machine.root, value) : initialNodes(definition.machine.root);
    // The states of a machine pass, most quickly those that wait for work. Handlers can be called at any time.
    const urgency = !actor || definition.handlers ? 1 : actor.record.actor.settled ? 2 : 8;
    const { edges } = actors.charts.get(definition)!;
    const state = JSON.stringify(value);
    const sends = candidates.map(({ type, draw }): [() => Step | undefined, number] => {
      const [name, pair] = [`${kind}.${type}`, `${kind}.${type} ${state}`];
      const transitions = nodes.flatMap((node) => node.transitions.get(type) ?? []);
      const isNew = transitions.some((one) => !knowledge.reached.has(edges.get(one)?.name ?? name));
      // An event that the state ignores is still sent, since a missing transition can be the bug.
      const base = transitions.length > 0 ? urgency : definition.machine.events.includes(type) ? 0.1 : 0.3;
      const novelty = 1 + (isNew ? 20 : 4) / Math.sqrt(1 + (this.#tries.get(pair) ?? 0));
      if (!mix.weights.has(name)) mix.weights.set(name, pick(this.#random, [0.1, 1, 1, 3]));
      const make = (): Step | undefined => {
        this.#tries.set(pair, (this.#tries.get(pair) ?? 0) + 1);
        const drawn = draw(dice);
        const callers = callersOf(run.app);
        const named = callers.length > 0 && { caller: pick(this.#random, callers) };
        return drawn && { type: 'send', kind, id, ...drawn, ...named };
      };
      const samples = candidates.filter((one) => one.type === type).length;
      return [make, (base * novelty * mix.weights.get(name)!) / Math.sqrt(samples)];
    });
    return creation ? [[() => creation, 4], ...sends] : sends;
  }

  #chance(probability: number): boolean {
    return this.#random.next() < probability;
  }
}
