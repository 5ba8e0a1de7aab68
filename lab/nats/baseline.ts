// What the undisturbed runs show: the expected results of each step, and the faults that apply.
import { hasCode } from '../../schemas/errors.ts';
import { noteBacklog } from './backlog.ts';
import { type Difference, Expectation, type Results } from './expectation.ts';
import {
  DEPENDENCIES,
  FIRST_CONNECTION,
  isBurst,
  isCoreMessage,
  MAX_ACK_WAIT_MS,
  type NatsFault,
  planFaults,
  reorders,
  unsharedWrite,
} from './faults.ts';
import type { Injector } from './injector.ts';
import type { Settings } from './options.ts';
import { noteOrder } from './order.ts';
import type { NatsRun } from './run.ts';
import type { Scope } from './scope.ts';
import type { Reference } from './settler.ts';
import type { Ending } from './steps.ts';
import { runUndisturbed, type Undisturbed } from './undisturbed.ts';

function common<T>([first, ...others]: readonly (readonly T[])[]): T[] {
  const sets = others.map((other) => new Set(other));
  return first!.filter((item) => sets.every((set) => set.has(item)));
}

export class Baseline {
  /** By step. */
  readonly references: readonly Reference[];
  readonly faults: readonly NatsFault[];
  /** The messages that use up `max_deliver` without faults. */
  readonly exhausted: ReadonlySet<string>;
  readonly #runs: readonly Undisturbed[];
  readonly #scope: Scope;
  /** The results of undisturbed runs with the messages in another order, by that order. */
  readonly #reordered = new Map<string, Promise<Results[]>>();

  constructor(
    runs: readonly Undisturbed[],
    scope: Scope,
    { driver, dump, messages = [], only = [], skip = [] }: Settings,
  ) {
    const { checkpoints, points, steps, acknowledging, memoryStreams, readsMemoryStream } = runs[0]!;
    this.#runs = runs;
    this.#scope = scope;
    this.exhausted = new Set(runs[0]!.history.exhausted.map(({ name }) => name));
    this.references = checkpoints.map((_, step) => {
      const all = runs.map((run) => run.checkpoints[step]!);
      return {
        expectation: new Expectation(
          all.map(({ results }) => results),
          scope,
          driver !== undefined,
        ),
        // A subscription that the program opens for some message need not be there after a restart.
        interests: common([...all, checkpoints[0]!].map(({ interests }) => interests)),
        consumers: common(all.map(({ consumers }) => consumers)),
        arrivals: Math.min(...all.map(({ arrivals }) => arrivals)),
        pauseMs: Math.max(...runs.map((run) => run.checkpoints.at(-1)!.pauseMs)),
      };
    });
    const shared = new Set(common(runs.map((run) => run.points.map(({ id }) => id))));
    this.faults = planFaults(
      [FIRST_CONNECTION, ...points.filter(({ id }) => shared.has(id))],
      steps,
      acknowledging,
      dump !== undefined,
    ).filter(
      // Before the first message, a restart deletes consumers, but no results.
      ({ type, point }) =>
        type !== 'server-restart' ||
        memoryStreams.length === 0 ||
        (readsMemoryStream && point.id === 'message:1'),
    );
    if (memoryStreams.length > 0)
      scope.warnings.add(
        `the server was not restarted${readsMemoryStream ? ' after the first message' : ''}, ` +
          `because that deletes the memory streams ${memoryStreams.join(', ')}`,
      );
    // A type that the user has asked for is a gap if it cannot be tested.
    const untested = (type: NatsFault['type']): Set<string> =>
      (only.length > 0 ? only.includes(type) : !skip.includes(type)) ? scope.gaps : scope.warnings;
    const isTooLong = points.some(
      ({ verb, ackWaitMs = 0 }) => DEPENDENCIES.includes(verb) && ackWaitMs > MAX_ACK_WAIT_MS,
    );
    if (isTooLong && !skip.includes('slow-dependency'))
      untested('slow-dependency').add(
        `slow-dependency was not tested with an ack_wait above ${MAX_ACK_WAIT_MS / 1_000} s`,
      );
    const unshared = unsharedWrite(points, steps);
    if (unshared && unshared.step > 0 && !skip.includes('second-instance'))
      untested('second-instance').add(
        'second-instance was not tested: without a queue group or a durable pull consumer, ' +
          `each instance may repeat ${unshared.noun}`,
      );
    const unseen = messages.flatMap(({ publish }, index) =>
      publish && checkpoints[index + 1]!.arrivals === 0 ? [index + 1] : [],
    );
    if (unseen.length > 0)
      scope.warnings.add(`these messages did not reach the program: ${unseen.join(', ')}`);
    if (steps.some(({ isAtMostOnce }) => isAtMostOnce))
      (steps.some(isCoreMessage) ? untested('disconnect') : scope.warnings).add(
        'some input is delivered at most once, so a kill or a cut connection can lose it; that was not tested',
      );
    if (!driver) for (const run of runs.slice(1)) this.#noteOrder(run, 'between runs without faults', true);
  }

  /** Warns of what a run shows although it has the expected results. */
  noteRisks(ending: Ending, run: NatsRun): void {
    const { id, type } = run.injector.fault!;
    const { instances, driver } = run.settings;
    const isInputInOrder = type === 'burst' && instances === 1 && !run.deliveries.wasReordered;
    // All messages of a driver are one step, and a fault can reorder them.
    if (!driver) this.#noteOrder(ending, `under ${id}`, isInputInOrder);
    if (type === 'burst')
      noteBacklog(
        run,
        this.#runs.map(({ history }) => history),
      );
  }

  #noteOrder(ending: Ending, when: string, isInputInOrder: boolean): void {
    const { expectation } = this.references.at(-1)!;
    const [expected, found] = [this.#runs[0]!, ending].map(({ checkpoints }) =>
      expectation.outputsOf(checkpoints.at(-1)!.results),
    );
    noteOrder(expected!, found!, this.#scope, { when, isInputInOrder });
  }

  /** The differences of a fault run, other than those that the order of the messages explains. */
  async differences(
    { checkpoints }: Ending,
    { injector, deliveries, settings }: NatsRun,
  ): Promise<Difference[]> {
    const { type } = injector.fault!;
    const step = checkpoints.length - 1;
    const { results } = checkpoints[step]!;
    const isRace = type === 'second-instance' || type === 'burst' || type === 'late-redelivery';
    const found = this.references[step]!.expectation.differences(results, isRace);
    const strict = type === 'late-redelivery' ? this.#withRepeats(found, results, step) : found;
    if (strict.length === 0 || injector.hitStep === undefined || step < this.references.length - 1)
      return strict;
    let unexplained = strict;
    if (this.#runs[0]!.steps[injector.hitStep]!.isDriver) {
      // The driver's messages cannot be sent in another order, so only counts and buckets are certain.
      if (reorders(injector.fault) || deliveries.wasReordered)
        unexplained = strict.filter((one) => one.type !== 'different-result');
    } else if (reorders(injector.fault)) {
      const known = this.#runs.map((run) => run.checkpoints[step]!.results);
      for (const order of [undefined, ...otherOrders(injector, settings.messages?.length ?? 0)]) {
        if (order) known.push(...(await this.#resultsOf(order, settings)));
        unexplained = new Expectation(known, this.#scope, true).differences(results, isRace);
        if (unexplained.length === 0) break;
      }
    }
    if (unexplained.length === 0)
      for (const { object } of strict)
        this.#scope.warnings.add(`${object} depends on the order of the messages, which NATS can change`);
    return unexplained;
  }

  /** A late message has lost an update if the key is back at an earlier value. Otherwise it was applied twice. */
  #withRepeats(found: Difference[], results: Results, step: number): Difference[] {
    // The values between a driver's messages are unknown.
    if (found.length === 0 || step === 0 || this.#runs[0]!.steps[step]!.isDriver) return found;
    const earlier = this.references.slice(0, step).map(({ expectation }) => expectation.differences(results));
    const withNewValue = new Set(common(earlier.map((all) => all.map(({ object }) => object))));
    return found.map((one) =>
      one.type === 'lost-update' && withNewValue.has(one.object) ? { ...one, type: 'repeated-work' } : one,
    );
  }

  #resultsOf(order: readonly number[], settings: Settings): Promise<Results[]> {
    const results =
      this.#reordered.get(`${order}`) ??
      runUndisturbed(settings, this.#scope, { compensatesOverload: true }, order).then(
        ({ checkpoints, problems }) => (problems.length > 0 ? [] : [checkpoints.at(-1)!.results]),
        (error: unknown) => {
          // A program that cannot handle this order explains no difference by it.
          if (hasCode(error, 'SETUP') || hasCode(error, 'TIMEOUT') || hasCode(error, 'BAD_REQUEST'))
            return [];
          throw error;
        },
      );
    this.#reordered.set(`${order}`, results);
    return results;
  }
}

/** The orders in which the program may have seen the messages between the start and the end of a held fault. */
function otherOrders({ fault, hitStep = 1, releaseStep = hitStep }: Injector, count: number): number[][] {
  const all = Array.from({ length: count }, (_, index) => index);
  const first = hitStep - 1;
  const movedTo = (end: number): number[] => all.toSpliced(first, 1).toSpliced(end - 1, 0, first);
  const span = all.slice(first, releaseStep);
  const orders = [movedTo(releaseStep), movedTo(Math.max(hitStep, releaseStep - 1))];
  if (isBurst(fault)) orders.unshift(all.toSpliced(first, span.length, ...span.toReversed()));
  return orders.filter((order) => `${order}` !== `${all}`);
}
