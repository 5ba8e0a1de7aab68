// What both kinds do with a piece of work, and the outside world in which their bugs are switched on and off.
import { z } from 'zod';
import { defineLog } from '../../../library/actors/index.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { type Bug, outcomeOfBug } from '../repair/accounts.ts';
import { AWAITED, CONCURRENCY, IDLE_MS } from './auditor.ts';
import { BodyRun, type Means } from './body.ts';
import type { Coverage } from './coverage.ts';
import type { KindName } from './features.ts';
import type { Answers, Journal, Run } from './journal.ts';
import { childrenOf, isImmediate, kindOf, type Work } from './plan.ts';

export const STREAM = 'WORK';
export const WORK_SCHEMA = z.looseObject({ token: z.string() });
/** Longer than a client waits by default. */
const SLOW_MS = 70_000;
const ATTEMPT_MS = 4 * SLOW_MS;

export const eventOf = (work: Work) => ({ type: isImmediate(work) ? 'note' : 'run', input: work });
export const subjectOf = ({ to }: Work) => `work.${kindOf(to)}.${to}`;
/** The sends that a run commits. */
export const sendsOf = (work: Work, outcome?: Outcome): Work[] =>
  childrenOf(work).filter(
    (one) => /send/.test(one.via) && (one === work.next || outcome?.answers[one.token]),
  );

/** What a run hands to its commit. */
export interface Outcome {
  readonly answers: Answers;
  readonly calls?: readonly string[];
}

export interface Outside {
  readonly journal: Journal;
  readonly coverage: Coverage;
  isFixed: boolean;
  isEnding: boolean;
}

/** One release of the service in one process. */
export class Program {
  readonly outside: Outside;
  readonly release: number;
  readonly log = defineLog<string>();
  readonly kinds = {} as Record<KindName, any>;
  /** This kind lacks the upgrades of its fields. */
  unconverted: KindName | undefined;
  clock!: Clock;
  /** Resolves when the process has started. */
  app!: Promise<any>;
  readonly #running = new Set<{ work: Work; signal: AbortSignal }>();

  constructor(outside: Outside, release: number) {
    this.outside = outside;
    this.release = release;
  }

  has(option: string): boolean {
    return this.outside.journal.plan.options.includes(option);
  }

  /** True if this release has made the change. */
  hasChanged(option: string): boolean {
    return this.release === 1 && this.has(option);
  }

  /** The upgrade renames this field. */
  get #counter(): string {
    return this.hasChanged('upgrade') ? 'totals' : 'counts';
  }

  get initial(): object {
    const state = {
      applied: {},
      answers: {},
      calls: {},
      amount: 0,
      isOpen: true,
      schedule: '',
      ticks: [],
      due: {},
      online: [],
      timer: '',
    };
    return {
      ...state,
      [this.#counter]: { all: 0, ...(this.hasChanged('added field') && { recent: 0 }) },
      tally: this.hasChanged('changed type') ? '0' : 0,
      ...(this.hasChanged('added field') && { added: { all: 0 } }),
    };
  }

  /** It declares the fields of `initial` and the `others`, and the type that a deploy can change. */
  dataSchema(...others: string[]): z.ZodType | undefined {
    if (!this.has('schemas')) return undefined;
    const names = [...Object.keys(this.initial), 'note', ...others];
    const tally = this.hasChanged('changed type') ? z.string() : z.number();
    return z.object({ ...Object.fromEntries(names.map((name) => [name, z.unknown().optional()])), tally });
  }

  get retryPolicy(): object | undefined {
    return this.has('retry policy') ? { attempts: 2, timeoutMs: ATTEMPT_MS } : undefined;
  }

  /** The options that both kinds have. `upgradeOf` makes an upgrade of records from one of states. */
  optionsOf(
    kind: KindName,
    upgradeOf: (change: { name: string } & Record<'up' | 'down', (state: any) => object>) => unknown,
  ) {
    const up = ({ counts, ...state }: any) => ({ ...state, totals: counts });
    const down = ({ totals, added: _, ...state }: any) => ({ ...state, counts: totals });
    const tallyAs = (type: (value: unknown) => unknown) => (state: any) => ({
      ...state,
      tally: type(state.tally),
    });
    const upgrades = [
      ...(this.hasChanged('upgrade') ? [{ name: 'totals', up, down }] : []),
      ...(this.hasChanged('changed type')
        ? [{ name: 'tally', up: tallyAs(String), down: tallyAs(Number) }]
        : []),
    ];
    const subject = `work.${kind}.${this.hasChanged('wider subject') ? '>' : '*'}`;
    const cron = ({ state, context }: any) => ((state ?? context).schedule ? '* * * * *' : undefined);
    const when = <T>(option: string, value: T) => (this.has(option) ? value : undefined);
    return {
      kind,
      log: this.log,
      selectableFields: ['status.state.isOpen'],
      subscribes: [{ stream: STREAM, subject, actor: ({ tokens }: any) => tokens[2] }],
      schedules: {
        [this.hasChanged('renamed schedule') ? 'minutely' : 'tick']: { cron, event: { type: 'tick' } },
      },
      upgrades: this.unconverted === kind ? [] : upgrades.map(upgradeOf),
      concurrency: when('concurrency', {
        total: CONCURRENCY,
        releaseWhileWaiting: this.has('releaseWhileWaiting'),
      }),
      // The audit's kills are not the fault of an invocation.
      crashLimit: Infinity,
      requestIds: when('no reruns', { rerunFailed: false }) ?? when('requestIds', { retention: '72h' }),
      admission: when('admission', {
        operations: ['CREATE', 'UPDATE', 'DELETE'],
        validate: () => this.clock.sleep(20),
      }),
      limits: when('small mailbox', { mailbox: 4, idleMs: 50 }),
      expireAfter: when('expireAfter', { idle: IDLE_MS }),
      presence: when('presence', { joined: 'joined', left: 'left' }),
    };
  }

  #bug(conduct: string, among: Bug[], id: string): unknown {
    const bug = among.find((one) => conduct.startsWith(one));
    return bug && !this.outside.isFixed ? outcomeOfBug(bug, id) : undefined;
  }

  met({ via, place, conduct, extra, next, body = [] }: Work, id: string): void {
    const forms = body.flatMap(({ form, calls }) => [
      form,
      ...calls.flatMap((call) => [call.via, call.variant]),
    ]);
    this.outside.coverage.met(id, [via, place, conduct, extra, next?.via, ...forms]);
  }

  /** Changes the state. */
  apply(state: any, work: Work, id: string, outcome?: Outcome): void {
    const { token, conduct, extra } = work;
    this.met(work, id);
    state.note = this.#bug(conduct, ['throw', 'unstorable'], id);
    state.applied[token] = (state.applied[token] ?? 0) + 1;
    state.amount ||= Number(token.slice(1));
    state[this.#counter].all += 1;
    state.tally = this.hasChanged('changed type') ? String(Number(state.tally) + 1) : state.tally + 1;
    if (this.hasChanged('added field')) {
      state.added.all += 1;
      state[this.#counter].recent += 1;
    }
    Object.assign(state.answers, outcome?.answers);
    if (outcome?.calls?.length) state.calls[token] = outcome.calls;
    if (extra === 'open' || extra === 'close') state.isOpen = extra === 'open';
    if (extra?.endsWith('schedule')) state.schedule = extra;
  }

  tick(state: any, id: string, dueAt: number): void {
    if (state.schedule === 'broken schedule') this.#bug('throw', ['throw'], id);
    state.ticks.push(dueAt);
  }

  /** The part of the work that waits. */
  async perform(work: Work, { id, key, signal, state }: any, means: Partial<Means> = {}): Promise<Outcome> {
    const { journal } = this.outside;
    const { conduct, next } = work;
    const piece = journal.find(work.token, id);
    const running = { work, signal };
    const run: Run = { at: journal.now(), calls: new Set(), amount: state?.amount };
    const ask = (call: Work) => (call.via === "app's handle" ? this.#askThroughApp(call) : means.ask!(call));
    const body = new BodyRun(this, work, { ...means, signal, ask }, run);
    this.met(work, id);
    journal.note(`  ${id} runs ${work.token} in release ${this.release}`);
    if (key) {
      piece.runs.push(run);
      signal.addEventListener('abort', () => {
        // The time of an attempt starts just before its code does.
        if (this.retryPolicy && journal.now() - run.at >= ATTEMPT_MS - 1_000) run.failedAt = journal.now();
      });
      // An error that an earlier run has ended with is not the end of this one.
      if (!piece.parent) piece.wasErrorSeen = false;
      piece.keys.add(key);
      this.#running.add(running);
      const ofKind = [...this.#running].filter(
        (one) => !one.signal.aborted && kindOf(one.work.to) === kindOf(id),
      );
      if (ofKind.length > 1)
        journal.overlaps.push({ at: journal.now(), running: ofKind.map((one) => one.work) });
    }
    try {
      if (next && AWAITED.includes(next.via)) await body.tolerate(next);
      await body.execute();
      const isSlow = ['slow', 'throw late'].includes(conduct) && !this.outside.isFixed;
      await this.clock.sleep(isSlow ? SLOW_MS : work.ms);
      await this.#bug(conduct, ['throw', 'hang'], id);
      run.hasRefused = conduct === 'refuse';
      if (conduct === 'unstorable' && !this.outside.isFixed) run.failedAt = journal.now();
      return { answers: body.answers, calls: [...run.calls] };
    } catch (error) {
      run.failedAt = journal.now();
      throw error;
    } finally {
      body.end();
      this.#running.delete(running);
      piece.ranUntil = journal.now();
    }
  }

  async #askThroughApp(work: Work): Promise<unknown> {
    const app = await this.app;
    return await app
      .actor(this.kinds[kindOf(work.to)], work.to)
      .ask(eventOf(work), { requestId: work.token });
  }
}
