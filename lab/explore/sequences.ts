// Runs all short sequences, the shortest first. A sequence consists of clients' events and at most one fault. Its run
// shows what can follow it: each event at each moment after its last one, and each fault of the work since then.
// A moment at which the actors and their work are as at an earlier one is not continued.
import { isDeepStrictEqual } from 'node:util';
import type { DurableKind } from '../../actors/resources/index.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import type { Random } from '../../messaging/ports.ts';
import { sha256 } from '../../messaging/system/digest.ts';
import type { TrackedActor } from './actors.ts';
import { activeNodes, initialNodes } from './chart.ts';
import { type AppEvents, DEFAULT_IDS } from './events.ts';
import type { ExploreFault } from './options.ts';
import type { Run, RunOptions } from './run.ts';
import { type ChoiceStep, faultOf, type Step } from './steps.ts';
import { WORK_MS } from './work.ts';

/** Up to this length, sequences are run even if the budget has no room for all of them. */
const MIN_DEPTH = 2;
const MAX_SEQUENCES = 50_000;
/** The results in a row before each of which an event can arrive. */
const MAX_RESULTS = 3;

interface Sequence {
  readonly steps: readonly Step[];
  /** How many of its choices are a second value, a further actor or a fault. The lowest runs first. */
  readonly rank: number;
}

/** Takes the first or the last choice, so that no seed decides. Later draws vary, in case a schema refuses those. */
function extreme(isLast: boolean): Random {
  const random = seededRandom(1);
  let draws = 0;
  const below = (count: number) => (draws++ > 30 ? random.below(count) : isLast ? count - 1 : 0);
  return Object.assign(Object.create(random), { below, next: () => random.next() });
}

export class ShortSequences {
  /** All sequences up to this length have run. */
  depth = 0;
  runs = 0;
  readonly #events: AppEvents;
  readonly #faults: readonly string[];
  readonly #maxDepth: number;
  readonly #budget: number;
  readonly #seen = new Set<string>();
  #longer: Sequence[] = [];

  constructor(events: AppEvents, faults: readonly ExploreFault[], maxDepth: number, budget: number) {
    this.#events = events;
    this.#faults = [...faults, 'sometimes'];
    this.#maxDepth = maxDepth;
    this.#budget = Math.min(budget, MAX_SEQUENCES - 1);
  }

  /** Each run must end before the next is requested. `empty` is a run without steps. */
  *plans(empty: Run): Generator<Pick<RunOptions, 'steps' | 'extend' | 'onChoice'>, undefined> {
    const isValid = ({ steps }: Sequence) =>
      empty.knowledge.validSteps(empty.app, steps).length === steps.length;
    this.#branch(empty, 0);
    while (this.depth < this.#maxDepth && this.#longer.length > 0) {
      const isCut = this.#longer.length >= MAX_SEQUENCES;
      const level = this.#longer.filter(isValid).sort((left, right) => left.rank - right.rank);
      this.#longer = [];
      if (this.depth >= MIN_DEPTH && this.runs + level.length > this.#budget) return;
      for (const sequence of level) {
        if (!isValid(sequence)) continue;
        if (this.runs >= this.#budget) return;
        this.runs += 1;
        yield this.#plan(sequence);
      }
      if (isCut) return;
      this.depth += 1;
    }
  }

  #plan({ steps, rank }: Sequence): Pick<RunOptions, 'steps' | 'extend' | 'onChoice'> {
    const [before, last] = [steps.slice(0, -1), steps.at(-1)!];
    const subjects = new Set<string>();
    let mayFail = false;
    return {
      steps: before,
      onChoice: (subject, choices) => {
        if (!mayFail || subjects.has(subject)) return;
        subjects.add(subject);
        for (const choice of choices.filter((one) => this.#faults.includes(faultOf(one)))) {
          const fault: ChoiceStep = { type: 'choice', subject, choice, skip: 0 };
          this.#add([{ steps: [...before, fault, last], rank: rank + 1 }]);
        }
      },
      extend: async (run) => {
        mayFail = !steps.some(({ type }) => type === 'choice');
        const { messages } = run.actors;
        await run.take(last);
        const together = this.#successors(run, rank + 1, true);
        await this.#follow(run, rank);
        // Without messages between actors, the next event has nothing to overtake.
        if (run.actors.messages > messages) this.#add(together);
        const timer = run.timerStep();
        if (!timer) return;
        await run.take(timer);
        await this.#follow(run, rank);
        await run.waitOutRetries();
        this.#branch(run, rank);
      },
    };
  }

  /** Branches before each result, and when the actors have settled. */
  async #follow(run: Run, rank: number): Promise<void> {
    await run.take({ type: 'wait', ms: 10 });
    for (let left = MAX_RESULTS; left > 0 && run.work.jobs.size > 0; left -= 1) {
      this.#branch(run, rank);
      await run.take({ type: 'wait', ms: WORK_MS });
    }
    await run.take({ type: 'settle' });
    this.#branch(run, rank);
  }

  #branch(run: Run, rank: number): void {
    if (run.isOver && run.steps.length > 0) return;
    const digest = digestOf(run);
    if (this.#seen.has(digest)) return;
    this.#seen.add(digest);
    this.#add(this.#successors(run, rank, false));
  }

  #add(sequences: readonly Sequence[]): void {
    if (this.#longer.length < MAX_SEQUENCES) this.#longer.push(...sequences);
  }

  /** `isMoving` means that the states in which the next event arrives are not known yet. */
  #successors(run: Run, rank: number, isMoving: boolean): Sequence[] {
    const { app, actors, work } = run;
    const mayMeet = isMoving || app.kinds.length > 1 || actors.messages > 0 || work.done.length > 0;
    return app.kinds.flatMap((definition) => {
      const { kind } = definition.kind;
      const used = new Set(
        [...run.steps, ...actors.live.values()].flatMap((one) =>
          'kind' in one && one.kind === kind ? one.id : [],
        ),
      );
      // One unused ID stands for all of them.
      const unused = (app.ids?.[kind] ?? DEFAULT_IDS).filter((id) => !used.has(id));
      return [...used, ...unused.slice(0, mayMeet || used.size === 0 ? 1 : 0)].flatMap((id, at) => {
        const found = new Map<string, Sequence>();
        for (const variant of [0, 1])
          for (const step of this.#steps(run, definition, id, () => extreme(variant === 1), isMoving)) {
            const text = JSON.stringify(step);
            if (!found.has(text)) found.set(text, { steps: [...run.steps, step], rank: rank + at + variant });
          }
        return [...found.values()];
      });
    });
  }

  #steps(run: Run, definition: DurableKind, id: string, random: () => Random, isMoving: boolean): Step[] {
    const { machine, kind } = definition;
    const { creation, candidates } = this.#events.offers(run, definition, id, {
      random: random(),
      edgeRate: 0,
    });
    const actor = run.actors.find(`${kind.kind} ${id}`);
    const nodes = actor ? activeNodes(machine.root, actor.record.actor.value) : initialNodes(machine.root);
    const isUnknown =
      isMoving ||
      definition.handlers ||
      nodes.some(({ always, entry }) => always || (!actor && entry.length > 0));
    const handled = nodes.flatMap(({ transitions }) => [...transitions.keys()]);
    const isHandled = (type: string) =>
      isUnknown || definition.replies?.[type] || handled.some((one) => one === type || one.endsWith('*'));
    const sends = candidates.flatMap(({ type, draw }): Step[] => {
      const drawn = isHandled(type) && draw({ random: random(), edgeRate: 0 });
      return drawn ? [{ type: 'send', kind: kind.kind, id, ...drawn }] : [];
    });
    return creation ? [creation, ...sends] : sends;
  }
}

/** The work that was done stands for the state of the fakes. */
function digestOf({ actors, work, clients, steps }: Run): string {
  const stateOf = (actor: TrackedActor): string[] => {
    const { label, definition, record, appended } = actor;
    const { value, context, machine, deadlines, outgoing } = record.actor;
    const pending = Object.keys(deadlines).length + (outgoing?.messages?.length ?? 0);
    const { handlers } = definition;
    const isUnchanged = handlers && isDeepStrictEqual(actors.view(actor).context, handlers.initial);
    if (isUnchanged && pending + appended.length === 0) return [];
    const children = Object.values(machine?.actors ?? {});
    const state = handlers ? Reflect.get(context as object, 'state') : [context, children, machine?.history];
    const log = outgoing?.log?.positions ? [appended, outgoing.log.positions] : appended;
    return [JSON.stringify([label, value, state, record.object.spec, log, pending])];
  };
  const isBusy = work.jobs.size + clients.pending > 0;
  return sha256(
    JSON.stringify([
      [...actors.live.values()].flatMap(stateOf).sort(),
      actors.deleted.map(({ label }) => label),
      work.done,
      // Events can be deferred, and a fault can still be ahead.
      isBusy && steps.filter(({ type }) => type !== 'wait'),
    ]),
  );
}
