// Runs a test's own rule, once or repeatedly.
//
// A timeout, a network error and a `NoAnswerError` mean that the system cannot answer yet. Any other error breaks the
// rule, even after the run's timeout, and so do some results. A check holds only if a run has answered.
import { AssertionError } from 'node:assert';
import { stripVTControlCharacters, types } from 'node:util';
import { poll } from '../../../messaging/retry.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { shortDuration } from '../../../schemas/time.ts';
import type { CheckOutcome, CheckResult, Span, Violation } from '../../engine/result.ts';
import { ignoredResult } from '../../engine/rule-result.ts';
import { type CheckerContext, endsWithin, errorText, RETRY_MS, refusalIn } from './attempts.ts';
import { addToLane, type LaneSpan } from './lane-spans.ts';
import { assertionIn, isNoAnswer } from './no-answer.ts';
import { violationAt } from './test-steps.ts';
import type { LabCheckOptions, LabRepeatedCheckOptions } from './types.ts';

const TIMEOUT_MS = 5_000;
const MAX_MESSAGE_LENGTH = 2_000;
const MAX_ANSWERS = 100_000;
const THROW_ADVICE = 'If this error means that the system cannot answer yet, throw a NoAnswerError.';
/** The timeline has whole milliseconds, and must show whether a check started after a fault. */
const START_DELAY_MS = 2;

interface CheckFailure {
  readonly error: Error;
  readonly violation: Violation;
  /** Otherwise no run has answered. */
  readonly isBroken: boolean;
}

export class NamedCheck {
  readonly name: string;
  /** When the last run that answered started. */
  answeredAtMs: number | undefined;
  /** Describes the first result that was no verdict. */
  ignored: string | undefined;
  readonly #rule: () => unknown;
  readonly #context: CheckerContext;
  readonly #startMs: number;
  readonly #spans: LaneSpan<CheckOutcome>[] = [];
  /** The runs that answered. The oldest are thinned out. */
  #answers: Span[] = [];
  #isRepeated = false;
  #broken: { readonly error: Error; readonly sinceMs: number; readonly atMs: number } | undefined;
  #lastError: string | undefined;
  #isAnswering = true;
  #endMs: number | undefined;

  constructor(name: string, rule: () => unknown, context: CheckerContext) {
    this.name = name;
    this.#rule = rule;
    this.#context = context;
    this.#startMs = this.#now();
  }

  /** Runs the rule until it answers. */
  async once({ waitMs = 60_000, timeoutMs = TIMEOUT_MS }: LabCheckOptions): Promise<void> {
    const { clock, signal } = this.#context;
    await clock.sleep(START_DELAY_MS, signal);
    const endsAt = clock.monotonic() + waitMs;
    let patienceMs = timeoutMs;
    await poll({ clock, delayMs: RETRY_MS, withinMs: waitMs }, signal, async () => {
      const leftMs = Math.max(RETRY_MS, endsAt - clock.monotonic());
      // The rule may hang on a dead connection, or only be slow.
      if (!(await this.#run(Math.min(patienceMs, leftMs)))) patienceMs *= 2;
      return this.answeredAtMs !== undefined;
    });
    signal.throwIfAborted();
    this.#endMs = this.#now();
    this.#throwFailure();
  }

  /** Runs the rule until the returned function is called, or the lab stops. */
  repeat({ intervalMs = 100, timeoutMs = TIMEOUT_MS }: LabRepeatedCheckOptions): () => Promise<void> {
    const { clock } = this.#context;
    this.#isRepeated = true;
    const stopping = new AbortController();
    const signal = AbortSignal.any([stopping.signal, this.#context.signal]);
    const loop = async (): Promise<void> => {
      await clock.sleep(START_DELAY_MS, signal);
      while (!signal.aborted) {
        await this.#run(timeoutMs);
        await clock.sleep(this.#isAnswering ? intervalMs : Math.max(intervalMs, RETRY_MS), signal);
      }
      // The last run may have started before a fault, or during one that has ended since.
      if (!this.#context.signal.aborted) await this.#run(timeoutMs);
      this.#endMs = this.#now();
    };
    const ended = loop();
    return async () => {
      stopping.abort();
      await ended;
      this.#throwFailure();
    };
  }

  /** Call it when the check has ended, or the lab has stopped. A single check that was broken off has none. */
  get failure(): CheckFailure | undefined {
    const isBrokenOff = !this.#isRepeated && this.#endMs === undefined;
    if (!this.#broken && (this.answeredAtMs !== undefined || isBrokenOff)) return undefined;
    const { error, sinceMs, atMs } = this.#broken ?? this.#silence();
    const violation = { ...violationAt(atMs, this.name, this.name, error.message), sinceMs };
    return { error, violation, isBroken: this.#broken !== undefined };
  }

  /** A repeated check that has answered says nothing about the time after its last answer. */
  get hasFallenSilent(): boolean {
    return !this.#isAnswering && this.answeredAtMs !== undefined;
  }

  /** True if a repeated check was under way in this period, and none of its runs started and answered within it. */
  hasMissed({ startMs, endMs }: Span): boolean {
    if (!this.#isRepeated || endMs <= this.#startMs || startMs >= (this.#endMs ?? this.#now())) return false;
    return !this.#answers.some((run) => run.startMs >= startMs && run.endMs < endMs);
  }

  get result(): CheckResult {
    const lastError = this.#lastError && this.#context.redactor()(this.#lastError);
    return { name: this.name, spans: this.#spans, error: this.failure?.error.message, lastError };
  }

  /** Resolves to false after a timeout. */
  async #run(timeoutMs: number): Promise<boolean> {
    const { signal } = this.#context;
    const startMs = this.#now();
    let isLate = false;
    const note = (outcome: CheckOutcome, error?: unknown): void => {
      // The end of the lab can break any rule.
      if (signal.aborted || (isLate && outcome !== 'broken')) return;
      const endMs = this.#now();
      addToLane(this.#spans, { startMs, endMs, outcome });
      this.#isAnswering = outcome !== 'unanswered';
      if (outcome === 'unanswered') this.#lastError = errorText(error);
      else this.#noteAnswer({ startMs, endMs });
      if (outcome === 'broken')
        this.#broken ??= { error: this.#brokenRule(error), sinceMs: startMs, atMs: endMs };
    };
    const noteError = (error: unknown): void => {
      const assertion = assertionIn(error);
      if (assertion) note('broken', assertion);
      else if (isNoAnswer(error)) note('unanswered', error);
      else note('broken', { message: `${errorText(error)}\n${THROW_ADVICE}`, stack: Object(error).stack });
    };
    const ended = (async () => this.#rule())().then((value) => {
      if (types.isNativeError(value)) return noteError(value);
      const wrong = wrongResult(value);
      if (!wrong && !signal.aborted) this.ignored ??= ignoredResult(value);
      note(wrong ? 'broken' : 'held', { message: `the check returned ${wrong}` });
    }, noteError);
    if (await endsWithin(this.#context, ended, timeoutMs)) return true;
    note('unanswered', `no reply within ${shortDuration(timeoutMs)}`);
    isLate = true;
    return false;
  }

  #noteAnswer(run: Span): void {
    this.answeredAtMs = Math.max(this.answeredAtMs ?? 0, run.startMs);
    if (this.#answers.push(run) > MAX_ANSWERS)
      this.#answers = this.#answers.filter((_, index) => index % 2 === 0);
  }

  /** Keeps the message and the frames of the error. Test runners print its other fields, which can hold Secrets. */
  #brokenRule(thrown: unknown): Error {
    const { message, stack } = thrown as Partial<Error>;
    const clean = (text = ''): string => this.#context.redactor()(stripVTControlCharacters(`${text}`));
    const error = new AssertionError({
      message: `${this.name}: ${clean(message).trim().slice(0, MAX_MESSAGE_LENGTH)}`,
    });
    const frames = clean(stack).match(/^ +at .*$/gm);
    if (frames) error.stack = [`AssertionError: ${error.message}`, ...frames].join('\n');
    return error;
  }

  #silence(): { error: Error; sinceMs: number; atMs: number } {
    const atMs = this.#endMs ?? this.#now();
    const reason = `the check did not answer within ${shortDuration(atMs - this.#startMs)}`;
    const error = new TroupeError('TIMEOUT', `${this.name}: ${reason}${this.#quoteError()}`);
    return { error, sinceMs: this.#startMs, atMs };
  }

  #throwFailure(): void {
    const { failure } = this;
    if (failure) throw failure.error;
  }

  #quoteError(): string {
    const { redactor } = this.#context;
    return this.#lastError === undefined ? '' : `; last error: ${redactor()(this.#lastError)}`;
  }

  #now(): number {
    return Math.round(this.#context.elapsedMs());
  }
}

/** Describes a result that breaks the rule. */
function wrongResult(value: unknown): string | undefined {
  return value === false || (typeof value === 'string' && value !== '') ? `${value}` : refusalIn(value);
}
