// Runs the generated body of a handler, an effect or a promise, and notes in the journal what each run has called.
import { type Answer, type Answers, answerOf, type Run, replyTo } from './journal.ts';
import { isCatch, type Statement, type Work } from './plan.ts';
import type { Program } from './program.ts';

/** What the place of the work lets its body do. */
export interface Means {
  readonly signal: AbortSignal;
  /** Returns Troupe's own promise, so that Troupe can see whether it is awaited. */
  ask(work: Work): Promise<unknown>;
  send?(work: Work): void;
  refuse?(reason: string): never;
}

/** Nothing else ends a cycle of effects. */
const EFFECT_TIMEOUT_MS = 20_000;

export class BodyRun {
  readonly #program: Program;
  readonly #work: Work;
  readonly #means: Means;
  readonly #run: Run;
  readonly #answers: Answers = {};
  readonly #lateSends: Work[] = [];
  #hasEnded = false;

  constructor(program: Program, work: Work, means: Means, run: Run) {
    this.#program = program;
    this.#work = work;
    this.#means = means;
    this.#run = run;
  }

  /** What this run knows of its calls and sends. Its commit stores that. */
  get answers(): Answers {
    return { ...this.#answers };
  }

  /** Awaits a call, and continues after any error. */
  tolerate(call: Work): Promise<void> {
    return this.#awaited(call).catch(() => {});
  }

  async execute(): Promise<void> {
    const { body = [] } = this.#work;
    try {
      for (const statement of body) if (!isCatch(statement)) await this.#execute(statement);
    } catch (error) {
      const rescue = body.find(isCatch);
      if (!rescue) throw error;
      this.#note(rescue.form);
      for (const refund of rescue.calls) {
        if (refund.via === 'actor sends') this.#answers[refund.token] = 'accepted';
        else await this.#awaited(refund);
      }
      if (rescue.form === 'catch and throw') throw error;
      if (rescue.form === 'catch and refuse') {
        this.#run.hasRefused = true;
        this.#means.refuse!('refused after an error');
      }
    }
  }

  end(): void {
    this.#hasEnded = true;
    for (const work of this.#lateSends)
      this.#program.clock.after(work.delayMs, () => {
        try {
          this.#means.send!(work);
        } catch (error: any) {
          this.#program.outside.journal.uncaught.push(`${work.token}: ${error.message}`);
        }
      });
  }

  async #execute({ token, form, calls: drawn, failsOn }: Statement): Promise<unknown> {
    const { release, outside, clock } = this.#program;
    const calls = drawn.filter(({ variant }) => variant !== (release === 0 ? 'added call' : 'removed call'));
    if (form === 'flaky I/O') {
      await clock.sleep(this.#work.ms);
      const attempt = outside.journal.countAttempt(token);
      if (failsOn!.includes(attempt) && !outside.isEnding) throw new Error('the bank is away');
    }
    if (calls.length === 0) return;
    if (form === 'late send') return this.#lateSends.push(...calls);
    // Only a handler's `call` may reject without a listener.
    if (form === 'no await')
      return calls.map((call) => (call.via.startsWith('call') ? this.#start(call) : this.tolerate(call)));
    const replies = calls.map((call) => this.#awaited(call));
    return form === 'Promise.race' ? Promise.race(replies) : Promise.all(replies);
  }

  #start(call: Work): Promise<unknown> {
    this.#note(`calls ${call.token}`);
    this.#run.calls.add(call.token);
    // A handler commits only when its outbox has all of its calls.
    this.#answers[call.token] = call.via.startsWith('call') ? 'accepted' : 'unknown';
    return this.#means.ask(call);
  }

  #awaited(call: Work): Promise<void> {
    const reply = this.#start(call).then(
      () => {
        this.#answers[call.token] = replyTo(call);
      },
      (error) => {
        this.#answers[call.token] = this.#failed(call, error);
        if (!this.#isExpected(call, error)) throw error;
      },
    );
    if (call.via !== 'effect asks') return reply;
    return Promise.race([reply, this.#program.clock.sleep(EFFECT_TIMEOUT_MS)]);
  }

  /** The fixed program continues after a refusal. `retry` must get a handler past any other error of a `call`. */
  #isExpected({ via }: Work, { code }: any): boolean {
    return this.#program.outside.isEnding && (code === 'CONFLICT' || !via.startsWith('call'));
  }

  #failed({ token, to, via }: Work, error: any): Answer {
    this.#note(`${token} fails: ${error.code} ${error.message}`);
    // Troupe has not sent this call, which says nothing about that of an earlier run.
    if (/an earlier run/.test(error.message)) {
      this.#run.calls.delete(token);
      return 'unknown';
    }
    // The code of an effect, or one that uses a handle, can outlive its work.
    const isWaiting = !via.startsWith('call') || !(this.#hasEnded || this.#means.signal.aborted);
    if (isWaiting && answerOf(error) === 'declined')
      this.#program.outside.journal.find(token, to).wasErrorSeen = true;
    // An earlier run may have made the same request, about which such an error says nothing.
    return via === "app's handle" ? 'unknown' : answerOf(error);
  }

  #note(text: string): void {
    this.#program.outside.journal.note(`    ${this.#work.token}: ${text}`);
  }
}
