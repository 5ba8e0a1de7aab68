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
  PASSIVE_VERBS,
  planFaults,
  reorders,
  type StepTraits,
  unsharedWrite,
} from './faults.ts';
import { hasInput, type Settings } from './options.ts';
import { noteOrder } from './order.ts';
import { driverRace, mayMixOrders } from './races.ts';
import { isClearError } from './replies.ts';
import type { NatsRun } from './run.ts';
import type { Scope } from './scope.ts';
import { type Comparison, candidatesOf, type Order, SerialOrders } from './serial-orders.ts';
import type { Reference } from './settler.ts';
import type { Ending } from './steps.ts';
import { runUndisturbed, type Undisturbed } from './undisturbed.ts';

const DRIVER_GAP = "a driver's messages cannot be sent in another order; use messages";
const REPLY_GAP = 'the client repeated a request whose reply may have been no error; set retry: false';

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
  readonly #orders: SerialOrders;

  constructor(runs: readonly Undisturbed[], scope: Scope, settings: Settings) {
    const { driver, dump } = settings;
    const { checkpoints, points, acknowledging, memoryStreams, readsMemoryStream } = runs[0]!;
    this.#runs = runs;
    this.#scope = scope;
    this.#orders = new SerialOrders(
      runs.map((run) => run.checkpoints.at(-1)!.results),
      scope,
    );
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
    const traits = withOwnConsumers(runs);
    this.faults = planFaults(
      [FIRST_CONNECTION, ...points.filter(({ id }) => shared.has(id))],
      traits,
      acknowledging,
      dump !== undefined,
    ).filter(
      // Before the first message, a restart deletes consumers, but no results.
      ({ type, point }) =>
        type !== 'server-restart' ||
        memoryStreams.length === 0 ||
        (readsMemoryStream && point.id === 'message:1'),
    );
    this.#noteUntested(settings, traits, this.#noteUnseen(settings));
    if (!hasInput(settings)) this.#noteWaiting();
    if (!driver) for (const run of runs.slice(1)) this.#noteOrder(run, 'between runs without faults', true);
  }

  #noteUntested(
    { only = [], skip = [] }: Settings,
    traits: readonly StepTraits[],
    unseen: readonly number[],
  ): void {
    const { points, steps, memoryStreams, readsMemoryStream } = this.#runs[0]!;
    const scope = this.#scope;
    // A selected type is a gap if it cannot be tested. Without a name, skipping the type closes the gap.
    const untested = (type: NatsFault['type'], text: string, name?: string): void => {
      if (only.length > 0 ? only.includes(type) : !skip.includes(type))
        scope.addGap(name ? text : `${text}, or skip ${type}`, name);
      else if (!skip.includes(type)) scope.warnings.add(text);
    };
    const deletes = `because that deletes the memory streams ${memoryStreams.join(', ')}`;
    if (readsMemoryStream)
      scope.warnings.add(`the server was not restarted after the first message, ${deletes}`);
    else if (memoryStreams.length > 0)
      untested('server-restart', `the server was not restarted, ${deletes}; use file storage`);
    if (points.some(({ verb, ackWaitMs = 0 }) => DEPENDENCIES.includes(verb) && ackWaitMs > MAX_ACK_WAIT_MS))
      untested(
        'slow-dependency',
        `slow-dependency was not tested with an ack_wait above ${MAX_ACK_WAIT_MS / 1_000} s; lower it in the test`,
      );
    const unshared = unsharedWrite(points, steps);
    if (unshared && unshared.step > 0)
      untested(
        'second-instance',
        `second-instance was not tested, because each instance may repeat ${unshared.noun}; ` +
          'use a queue group or a durable pull consumer',
      );
    if (!unshared && unsharedWrite(points, traits) && !skip.includes('second-instance'))
      scope.warnings.add('second-instance was not tested, because each process has its own consumer');
    const racy = !unsharedWrite(points, traits) && driverRace(points, steps);
    if (racy)
      untested(
        'second-instance',
        `races between a driver's messages were not tested, and ${racy.noun} follows a read without a condition; ` +
          'use messages, or a conditional write',
        'driver-race',
      );
    const losable = 'some input is delivered at most once, so a kill or a cut connection can lose it';
    const arrived = steps.filter((_, step) => !unseen.includes(step));
    if (arrived.some(isCoreMessage)) untested('disconnect', `${losable}; use a stream`, 'at-most-once');
    else if (arrived.some(({ isAtMostOnce }) => isAtMostOnce))
      scope.warnings.add(`${losable}; that was not tested`);
  }

  /** Returns the steps whose message did not reach the program. */
  #noteUnseen({ messages = [] }: Settings): number[] {
    const { checkpoints, points } = this.#runs[0]!;
    return messages.flatMap(({ publish }, index) => {
      const step = index + 1;
      // A stream can pass a message on under another subject.
      const hasWorked = points.some((one) => one.step === step && !PASSIVE_VERBS.includes(one.verb));
      if (!publish || checkpoints[step]!.arrivals > 0 || hasWorked) return [];
      this.#scope.addGap(
        `message ${step} did not reach the program; correct its subject ${publish}, or the consumer's filter`,
        `no-hit:message:${step}`,
      );
      return step;
    });
  }

  /** A test without input is for a publisher, which waits for nothing but the changes of a bucket. */
  #noteWaiting(): void {
    const waits = this.references[0]!.interests.some((one) => !/ (KV|OBJ)_|^_INBOX\./.test(one));
    if (waits && !this.#runs[0]!.points.some(({ verb }) => verb === 'deliver' || verb === 'receive'))
      this.#scope.addGap(
        'the program waits for messages, but received none; give it messages or a driver on its subjects',
        'no-hit:messages',
      );
  }

  /** Warns of what a run shows although it has the expected results. */
  noteRisks(ending: Ending, run: NatsRun): void {
    const { id, type } = run.injector.fault!;
    const { instances, driver } = run.settings;
    const isInputInOrder = type === 'burst' && instances === 1 && !run.deliveries.wasReordered;
    // All messages of a driver are one step, and a fault can reorder them.
    if (!driver) this.#noteOrder(ending, `under ${id}`, isInputInOrder);
    const array =
      reorders(run.injector.fault) && this.#orders.changedArray(ending.checkpoints.at(-1)!.results);
    if (array)
      this.#scope.addGap(
        `${array} changed under ${type}, but was not compared, because one of its items varies; ` +
          'move that item to a field, or ignore the array',
      );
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

  /** Finds the differences of a fault run, unless one serial order of the messages explains all of them. */
  async compare({ checkpoints, problems }: Ending, run: NatsRun): Promise<Comparison> {
    const step = checkpoints.length - 1;
    const { results } = checkpoints[step]!;
    const isChecked = run.settings.check !== undefined && problems.length === 0;
    const comparison = await this.#compare(results, step, run, isChecked);
    if (comparison.differences.length > 0 || !reorders(run.injector.fault)) return comparison;
    // The reply to a repeat may have any value, so it would hide a first reply that was a result.
    const { expectation } = this.references[step]!;
    const replaced = run.client.requests.flatMap(({ reply, firstReply, place, message }) =>
      reply?.isRetried && firstReply && !isClearError(firstReply, expectation.repliesOn(place), message!.data)
        ? firstReply
        : [],
    );
    if (replaced.length === 0) return comparison;
    const entries = results.entries.map((one) => replaced.find(({ place }) => place === one.place) ?? one);
    const { differences } = await this.#compare({ ...results, entries }, step, run, isChecked);
    return differences.length > 0 ? { differences, gap: REPLY_GAP } : comparison;
  }

  async #compare(
    results: Results,
    step: number,
    { injector, deliveries, settings, client }: NatsRun,
    isChecked: boolean,
  ): Promise<Comparison> {
    const { type } = injector.fault!;
    const { points, steps } = this.#runs[0]!;
    const isRace = type === 'second-instance' || type === 'burst' || type === 'late-redelivery';
    const found = this.references[step]!.expectation.differences(results, isRace);
    const strict = type === 'late-redelivery' ? this.#withRepeats(found, results, step) : found;
    if (strict.length === 0 || injector.hitStep === undefined || step < this.references.length - 1)
      return { differences: strict };
    let comparison: Comparison = { differences: strict };
    if (steps[injector.hitStep]!.isDriver) {
      if (reorders(injector.fault) || deliveries.wasReordered)
        comparison = this.#compareDriven(results, strict);
    } else if (reorders(injector.fault)) {
      const candidates = candidatesOf({
        count: settings.messages?.length ?? 0,
        start: injector.hitStep - 1,
        end: injector.releaseStep ?? injector.hitStep,
        isBurst: isBurst(injector.fault),
        finished: client.finishedSteps.map((one) => one - 1),
      });
      comparison = await this.#orders.compare(results, candidates, {
        run: (order, shiftsSequences) => this.#runInOrder(order, shiftsSequences, settings),
        isRace,
        parallel: settings.parallel,
        mayMix: mayMixOrders(points, steps),
        isChecked,
      });
    }
    if (comparison.differences.length === 0)
      for (const { object } of strict)
        this.#scope.warnings.add(`${object} depends on the order of the messages, which NATS can change`);
    return comparison;
  }

  /** The driver's messages cannot be sent in another order, so only counts and buckets are certain. */
  #compareDriven(results: Results, differences: Difference[]): Comparison {
    const certain = differences.filter(({ type }) => type !== 'different-result');
    return certain.length > 0 || this.#orders.keepsValues(results)
      ? { differences: certain }
      : { differences, gap: DRIVER_GAP };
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

  async #runInOrder(
    order: Order,
    shiftsSequences: boolean,
    settings: Settings,
  ): Promise<Results | undefined> {
    try {
      const mode = { compensatesOverload: true, shiftsSequences };
      const { checkpoints, problems } = await runUndisturbed(settings, this.#scope, mode, order);
      return problems.length > 0 ? undefined : checkpoints.at(-1)!.results;
    } catch (error) {
      // A program that cannot handle this order explains no difference by it.
      if (hasCode(error, 'SETUP') || hasCode(error, 'TIMEOUT') || hasCode(error, 'BAD_REQUEST'))
        return undefined;
      throw error;
    }
  }
}

/** A consumer with a new name in each run belongs to one process, so instances do not share its messages. */
function withOwnConsumers(runs: readonly Undisturbed[]): StepTraits[] {
  return runs[0]!.steps.map((traits, step) => {
    const names = runs.map(({ points, acknowledging }) =>
      points
        .filter((one) => one.step === step && acknowledging.has(one.consumer!))
        .map(({ consumer }) => consumer!.replace(/run_[0-9a-f]{12}/g, '')),
    );
    return traits.isStored && names[0]!.length > 0 && common(names).length === 0
      ? { ...traits, isShared: false }
      : traits;
  });
}
