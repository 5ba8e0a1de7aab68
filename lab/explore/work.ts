// The promises, effects and handlers of one run. It gives them a duration and faults, and finds unsafe repetitions.
// Work is done at its start, and its result arrives later.

import { isDeepStrictEqual } from 'node:util';
import type { AnyEventObject } from 'xstate';
import {
  DELETE_SELF,
  type EffectScope,
  messageOf,
  type PerformEffect,
  Refusal,
  readStored,
} from '../../actors/machines/index.ts';
import type { DurableKind } from '../../actors/resources/index.ts';
import {
  type InvocationResult,
  type ObservedMutation,
  type SimulatedInvocation,
  WORK_NOTES,
  type WorkNotes,
} from '../../messaging/simulated-invocation.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { awaitedBy } from '../engine/actor-problems.ts';
import { LostResults } from '../sim/lost-results.ts';
import { type Actors, labelOf } from './actors.ts';
import { durationText } from './chart.ts';
import { attemptsOf, promiseCode } from './code.ts';
import type { Reviews } from './reviews.ts';
import { isMistake, isUnstorable, type RunScope, show } from './scope.ts';
import type { Choice } from './steps.ts';

export const WORK_MS = 100;
/** Beyond a usual `timeoutMs` of `askActor`. */
const ASK_DELAY_MS = 35_000;
const DELAY_MS = 2_000;
/** A result is not delayed for a timer that is further away. */
const MAX_OWN_TIMER_MS = 3_600_000;
const MAX_OTHER_TIMER_MS = 120_000;
/** A failure lasts for this many attempts under one key, so that most retry policies give up. */
const FAILED_ATTEMPTS = 12;
/** An outage lasts until a retry policy gives up, if that has at most this many attempts. */
const MAX_OUTAGE_ATTEMPTS = 500;
const READ_VERB =
  /^(get|fetch|load|read|list|find|look ?up|query|search|quote|check(?! (in|out)\b))\b(?!.*\b(and|or|then)\b)/;

const KEYS = { promise: 'invocationOf(self).key', handler: "the context's key", effect: "the scope's uid" };

export interface Job {
  readonly invocation: SimulatedInvocation;
  readonly sort: keyof typeof KEYS;
  readonly label: string;
  readonly name: string;
  /** As the user's code gets it. */
  readonly input: unknown;
  readonly notes: WorkNotes & { usesActors?: boolean };
  startMs?: number;
  /** The time at which its result arrives, once it has one. */
  dueMs?: number;
}

export class Work {
  readonly jobs = new Set<Job>();
  /** The outside work and the actions that were done, in order. */
  readonly done: string[] = [];
  /** The attempts that have failed because their system was down. */
  failedAttempts = 0;
  readonly #run: RunScope;
  readonly #reviews: Reviews;
  readonly #actors: Actors;
  readonly #crash: () => void;
  readonly #lost = new LostResults();
  /** By each key that has started: the number of attempts that still have to fail. */
  readonly #failures = new Map<string, number>();
  readonly #doneKeys = new Set<string>();
  /** By label and name: how often the work still fails under a new key, as when a machine retries by itself. */
  readonly #outages = new Map<string, Map<string, number>>();
  /** By label, name and input: the last output. */
  readonly #outputs = new Map<string, unknown>();
  #effects = 0;

  constructor(run: RunScope, actors: Actors, reviews: Reviews, crash: () => void) {
    this.#run = run;
    this.#reviews = reviews;
    this.#actors = actors;
    this.#crash = crash;
  }

  /** The start of the oldest work that has no result and waits for no actor, or Infinity. */
  readonly waitingSinceMs = (): number => {
    for (const { dueMs, label, sort, startMs } of this.jobs)
      if (
        dueMs === undefined &&
        (sort !== 'handler' || awaitedBy(this.#actors.find(label)?.record).length === 0)
      )
        return startMs!;
    return Infinity;
  };

  /** Work that the actor starts from now on finds its system up. */
  endOutages(label: string): void {
    this.#outages.delete(label);
  }

  readonly simulate = (invocation: SimulatedInvocation): void => {
    const { object, name, signal } = invocation;
    const { app } = this.#run;
    const [label, notes] = [labelOf(object), {}];
    const input = readStored(JSON.parse(invocation.input || 'null')) ?? undefined;
    WORK_NOTES.set(signal, notes);
    this.#reviews.noteStart(invocation.key, notes);
    if (
      [...app.kinds, ...(app.from ?? [])].some(({ kind, handlers }) => handlers && kind.kind === object.kind)
    )
      this.#start({
        invocation,
        sort: 'handler',
        label,
        notes,
        name: input.event.type,
        input: input.event.input,
      });
    else this.#start({ invocation, sort: 'promise', label, notes, name, input });
  };

  /** The definition with effects that this class controls. */
  readonly prepare = (definition: DurableKind): DurableKind => {
    const isOwn = (name: string) => name !== DELETE_SELF && definition.stepper.charts.effects.has(name);
    const effects = Object.entries(definition.effects).map(([name, perform]) => [
      name,
      isOwn(name) ? this.#effect(name, perform) : perform,
    ]);
    return { ...definition, effects: Object.fromEntries(effects) };
  };

  #effect(name: string, perform: PerformEffect): PerformEffect {
    return (input, given) =>
      new Promise((resolve, reject) => {
        const { object, world } = given;
        const notes: Job['notes'] = {};
        const noting =
          <Args extends unknown[], Result>(request: (...args: Args) => Result) =>
          (...args: Args) => {
            notes.usesActors = true;
            return request(...args);
          };
        const scope: EffectScope = { ...given, ask: noting(given.ask), callActor: noting(given.callActor!) };
        WORK_NOTES.set(scope, notes);
        given.signal.addEventListener('abort', () => resolve(undefined));
        const invocation: SimulatedInvocation = {
          name,
          object,
          key: `effect ${this.#effects++}`,
          input: JSON.stringify(input) ?? '',
          signal: given.signal,
          after: (ms, run) => world.clock.after(ms, run),
          start: (onResult) =>
            void perform(input, scope).then(
              (output) => onResult({ output }, false),
              (error) => onResult({ error }, false),
            ),
          finish: (result) =>
            'output' in result ? resolve(result.output as AnyEventObject) : reject(result.error),
        };
        this.#start({ invocation, sort: 'effect', label: labelOf(object), name, input, notes });
      });
  }

  #start(job: Job): void {
    const { invocation, sort, label, name, input } = job;
    const { key, signal, object } = invocation;
    const { tell, choose, knowledge, surprises, world } = this.#run;
    job.startMs = world.clock.now();
    const fullName = `${object.kind}.${name}`;
    if (!signal.aborted) this.jobs.add(job);
    signal.addEventListener('abort', () => {
      if (this.jobs.delete(job)) tell(() => `  ${label} stops waiting for ${name}`);
    });
    const call = () => `${name}(${input === undefined ? '' : show(input)})`;
    const isFirst = !this.#failures.has(key);
    const downFor = isFirst ? (this.#outages.get(label)?.get(name) ?? 0) : 0;
    if (downFor > 0) this.#outages.get(label)!.set(name, downFor - 1);
    // A handler can catch the errors of what it calls, and an effect may only be sending to other actors.
    const fails =
      downFor > 0 || (isFirst && sort === 'promise' && choose(`${label} starts ${name}`, ['failure']));
    const failures = fails ? FAILED_ATTEMPTS : (this.#failures.get(key) ?? 0);
    this.#failures.set(key, Math.max(0, failures - 1));
    if (failures > 0) {
      this.failedAttempts += 1;
      if (isFirst) tell(() => `${call()} of ${label} fails at each attempt, and does nothing`);
      this.#deliver(job, WORK_MS, {
        error: new TroupeError('UNAVAILABLE', `${name} failed with a simulated fault`),
      });
      return;
    }
    tell(() => `  ${label} runs ${call()}${isFirst ? '' : ' again'}`);
    if (!knowledge.work.has(fullName)) knowledge.work.set(fullName, false);
    invocation.start((result, usesKey) => {
      knowledge.work.set(fullName, true);
      if ('error' in result) this.#reviews.noteThrown(label, name);
      if ('output' in result) knowledge.errors.set(fullName, undefined);
      else if (surprises === this.#run.surprises && !signal.aborted) this.#noteThrown(job, result.error);
      if (sort === 'promise') job.notes.usesKey = usesKey;
      if (this.jobs.has(job)) this.#onResult(job, result, isFirst);
    });
  }

  #noteThrown({ invocation, sort, name, input, notes }: Job, error: unknown): void {
    const { kind } = invocation.object;
    // A handler refuses a call by throwing, and its mistakes are findings.
    if (
      sort === 'handler' &&
      (!notes.waitsOutside || error instanceof Refusal || isMistake(error) || isUnstorable(error))
    )
      return;
    // A handler can refuse with a `throw` of its own, after it has looked something up.
    if (/\bthrow new\b/.test(String(notes.handler?.code)) && !('syscall' in Object(error))) return;
    if (isMistake(error) && this.#run.bare.explains(error, kind, name, input)) return;
    this.#run.knowledge.noteThrown(`${kind}.${name}`, sort, error);
  }

  #codeOf({ sort, label, name, notes }: Job): unknown {
    const actor = sort === 'promise' && this.#actors.find(label);
    return actor ? promiseCode(actor.definition, name) : notes.handler?.code;
  }

  #startOutage({ invocation, label, name }: Job): void {
    const actor = this.#actors.find(label);
    const attempts = actor && attemptsOf(actor.definition, name);
    if (attempts)
      this.#failures.set(invocation.key, attempts <= MAX_OUTAGE_ATTEMPTS ? attempts : FAILED_ATTEMPTS);
    else this.#outages.set(label, (this.#outages.get(label) ?? new Map()).set(name, FAILED_ATTEMPTS));
    this.#run.tell(() => `the system that ${name} calls stays down`);
  }

  #onResult(job: Job, result: InvocationResult, isFirst: boolean): void {
    const { invocation, sort, label, name, notes } = job;
    const { tell, choose, noteChange } = this.#run;
    if ('error' in result) tell(() => `  ${name} of ${label} throws: ${messageOf(result.error)}`);
    // A run that throws may not have reached its `await`.
    if (sort === 'handler' && ('output' in result || result.error instanceof Refusal))
      this.#reviews.noteHandler(label, name, notes);
    if (sort === 'handler') this.#checkHandler(job.invocation.object.kind, job, result);
    const isOutside = sort === 'handler' ? notes.waitsOutside : !notes.usesActors;
    const confirm = 'output' in result && isOutside ? this.#noteDone(job, result.output) : undefined;
    noteChange();
    const choices: Choice[] = ['crash'];
    if (isFirst && isOutside) choices.push('delay');
    if (isFirst && confirm && sort !== 'handler') choices.push('lost-result', 'outage');
    const choice = choose(`${label} ends ${name}`, choices);
    if (choice === 'crash') invocation.after(0, this.#crash);
    if (choice === 'lost-result' || choice === 'outage') {
      tell(() => `${name} of ${label} is done, but its reply is lost, so it fails`);
      if (choice === 'outage') this.#startOutage(job);
      this.#deliver(job, WORK_MS, {
        error: new TroupeError('TIMEOUT', `${name} timed out with a simulated fault`),
      });
    } else if (choice === 'delay') {
      const delayMs = this.#delayFor(label);
      tell(() => `${name} of ${label} has ended, but its result takes ${durationText(delayMs)}`);
      this.#deliver(job, delayMs, result, confirm);
    } else this.#deliver(job, isOutside ? WORK_MS : 1, result, confirm);
  }

  /** Just beyond the next timer or timeout that the result races. */
  #delayFor(label: string): number {
    const key = this.#actors.find(label)?.key ?? '';
    const callers = [...this.#actors.live.values()].filter(({ record }) => awaitedBy(record).includes(key));
    const timers = this.#actors.deadlines().filter(({ isExpiry }) => !isExpiry);
    const own = timers.find(({ actor }) => actor.key === key || callers.includes(actor));
    const untilMs = ((own ?? timers[0])?.atMs ?? Infinity) - this.#run.world.clock.now();
    if (untilMs <= (own ? MAX_OWN_TIMER_MS : MAX_OTHER_TIMER_MS)) return untilMs + WORK_MS;
    return callers.some(({ definition }) => !definition.handlers) ? ASK_DELAY_MS : DELAY_MS;
  }

  #deliver(job: Job, delayMs: number, result: InvocationResult, confirm?: () => void): void {
    job.dueMs = this.#run.world.clock.now() + delayMs;
    job.invocation.after(delayMs, () => {
      if (!this.jobs.delete(job)) return;
      confirm?.();
      if ('error' in result)
        this.#actors.noteError(job.label, { work: job.name, cause: result.error, code: this.#codeOf(job) });
      job.invocation.finish(result);
      this.#run.noteChange();
    });
  }

  readonly onMutation = ({ object, handler, result }: ObservedMutation): void => {
    const { name } = handler;
    const label = labelOf(object);
    if ('error' in result) this.#reviews.noteThrown(label, name);
    if ('error' in result) this.#run.tell(() => `  ${name} of ${label} throws: ${messageOf(result.error)}`);
    this.#checkHandler(object.kind, { label, name, notes: { handler } }, result);
  };

  #checkHandler(
    kind: string,
    { label, name, notes }: Pick<Job, 'label' | 'name' | 'notes'>,
    result: InvocationResult,
  ): void {
    const { knowledge, fail, app } = this.#run;
    const subject = `${kind}.${name}`;
    if (notes.handler?.lacksInput && !app.events?.[kind] && !knowledge.described.has(subject))
      knowledge.needsSample.set(subject, 'takes an input');
    knowledge.reached.add('output' in result ? subject : `${subject} throws`);
    const cycle = this.#actors.cycles.get(label);
    this.#actors.cycles.delete(label);
    if ('output' in result) return;
    const cause = result.error;
    if (isMistake(cause))
      fail({ check: 'exception', subject, cause, message: `${name} of ${label} throws ${cause}` });
    else if (isUnstorable(cause))
      fail({
        check: 'exception',
        subject,
        code: notes.handler?.code,
        message: `${label} cannot store its step on ${name}: ${messageOf(cause)}`,
      });
    // A call to the handler's own actor has the same error, but fails at once and every time.
    else if (cycle && hasCode(cause, 'CONFLICT') && cause.details.cycle)
      fail({
        check: 'deadlock',
        code: notes.handler?.code,
        message: `Actors wait for each other, so ${name} of ${label} fails: ${cycle}`,
      });
  }

  /** True if the work has the name of a read, uses no key, and has returned the same value as the last time. */
  #looksLikeRead({ invocation, sort, label, name, notes }: Job, output: unknown): boolean {
    const words = name.replace(/(?<=[a-z])(?=[A-Z])|_/g, ' ').toLowerCase();
    if (notes.usesKey || !READ_VERB.test(words)) return false;
    const call = `${label} ${name} ${invocation.input}`;
    const [before, value] = [this.#outputs.get(call), sort === 'handler' ? Object(output).output : output];
    this.#outputs.set(call, value);
    return value !== undefined && isDeepStrictEqual(before, value);
  }

  /** Returns the function to call when the actor gets the result. */
  #noteDone(job: Job, output: unknown): () => void {
    const { invocation, sort, label, name, notes } = job;
    const { object, input, signal } = invocation;
    const [uid, subject] = [object.metadata.uid!, `${object.kind}.${name}`];
    const key = sort === 'effect' ? uid : invocation.key;
    // Two calls of a handler with the same input are two requests.
    const work = sort === 'handler' ? key : `${name} ${input}`;
    const { repeat, confirm } = this.#lost.noteDone(uid, { work, key, signal }, notes.usesKey === true);
    const isUnsafe = repeat || (!notes.usesKey && this.#doneKeys.has(invocation.key));
    this.#doneKeys.add(invocation.key);
    const isRead = this.#looksLikeRead(job, output);
    this.done.push(`${label} ${name} ${sort === 'handler' ? show(job.input) : input}`);
    const counts = isUnsafe && !this.#run.app.safeToRepeat?.some((one) => one === name || one === subject);
    // Nothing in a plain machine says which of its promises are safe to repeat.
    if (counts && this.#run.knowledge.sources.hasPlainMachines)
      this.#run.knowledge.warn(
        `repeat ${subject}`,
        `${subject} can run twice when its result is lost. Export a kind to check its idempotency key.`,
      );
    else if (counts && isRead)
      this.#run.knowledge.warn(
        `read ${subject}`,
        `${subject} ran twice, and counts as a read by its name and its equal results. ` +
          `If it is one, add it to safeToRepeat. If not, pass it a key.`,
      );
    else if (counts) {
      const [how, advice] =
        repeat === 'other-key'
          ? [
              'under different keys',
              'Entering a state again makes a new key, so use withRetry with attempts: Infinity and wait for it',
            ]
          : ['without an idempotency key', `Pass ${KEYS[sort]} to the other system`];
      const otherwise = `If it only reads, or has a key of its own, add '${subject}' to safeToRepeat.`;
      this.#run.fail({
        check: 'repeated-work',
        code: this.#codeOf(job),
        subject,
        message: `${name} of ${label} was done twice ${how}.\n${advice}. ${otherwise}`,
      });
    }
    return () => {
      confirm();
      // This work may have undone the work whose result was lost, or looked it up.
      this.#lost.forget(uid);
    };
  }
}
