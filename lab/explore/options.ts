// What a user gives to `explore`, and its validation. The comments of the options are the reference.
import type { ActorDefinition, DurableKind } from '../../actors/resources/index.ts';
import { isCaller } from '../../messaging/caller.ts';
import { isPlainObject } from '../../schemas/json.ts';
import {
  arrayOf,
  checkArgument,
  fields,
  hidden,
  integer,
  mandatory,
  mapOf,
  must,
  ofType,
  oneOf,
  refuse,
  text,
} from '../../schemas/options.ts';
import type { Outcome } from '../reports/test-error.ts';
import { VERDICT_RULES, type VerdictOptions } from '../reports/verdict.ts';
import { isSeed } from '../sim/run.ts';
import type { Exploration } from './result.ts';

/** What the function that builds an application gets, for its fakes. */
export interface ExploreTools {
  /** True now and then, where the explorer chooses. The report shows `what`, such as `the card is declined`. */
  sometimes(what: string): boolean;
  /** Waits in virtual time. It never ends if the replica crashes first. */
  sleep(ms: number): Promise<void>;
  /** The virtual time, in epoch milliseconds. */
  now(): number;
}

/** What a function among `events` or `specs` gets. */
export interface SampleTools extends Pick<ExploredState, 'actors'> {
  /** The ID of the receiver. */
  readonly id: string;
  /** Differs for each sample of a run. */
  readonly serial: number;
  pick<const T>(choices: readonly T[]): T;
}

export interface SampleEvent {
  readonly type: string;
  readonly [field: string]: unknown;
}

/** The committed state of an actor. */
export interface ExploredActor<Context = Record<string, unknown>> {
  readonly id: string;
  /** The machine's state value. For handlers it is `idle` or `running`. */
  readonly value: unknown;
  /** The machine's context, or the state of handlers. */
  readonly context: Context;
  /** The entries of its log that are not trimmed, oldest first. */
  readonly log: readonly unknown[];
  /** Whether the state with this path, such as `shipping.packed`, is active. It throws for an unknown state. */
  matches(state: string): boolean;
}

/** An event that the explorer has sent as a client. */
export interface ExploredCall {
  readonly kind: string;
  readonly id: string;
  readonly event: SampleEvent;
  readonly caller?: string;
  /** `refused` includes an unhandled event and an exception. An `unknown` call may be applied, or not. */
  readonly outcome: 'accepted' | 'refused' | 'unknown';
  /** The declared reply, or the result of the handler. */
  readonly reply?: unknown;
}

/** What an invariant gets. */
export interface ExploredState {
  actors<Context = Record<string, unknown>>(kind: string): ExploredActor<Context>[];
  /** The last state of each actor that has expired or deleted itself. */
  deleted<Context = Record<string, unknown>>(kind: string): ExploredActor<Context>[];
  readonly calls: readonly ExploredCall[];
  /** A description of each message that was given up on. */
  readonly deadLetters: readonly string[];
}

export interface ExploredApp {
  /** These kinds are explored. Their invocations, effects and handlers really run, so give them fakes. */
  readonly kinds: readonly ActorDefinition[];
  /**
   * To test a deploy, pass the kinds of the earlier release. Half of the runs start with them, and then deploy and roll
   * back. Default: none.
   */
  readonly from?: readonly ActorDefinition[];
  /**
   * For each kind, this lists all that clients send: types, events, and functions that return an event or nothing.
   * Default: each event of the kind that no actor sends.
   */
  readonly events?: Readonly<
    Record<string, readonly (string | SampleEvent | ((tools: SampleTools) => SampleEvent | undefined))[]>
  >;
  /**
   * For each kind, this lists the specs with which clients create actors, or functions that return one. By default,
   * specs are generated from the schema.
   */
  readonly specs?: Readonly<
    Record<
      string,
      readonly (Readonly<Record<string, unknown>> | ((tools: SampleTools) => object | undefined))[]
    >
  >;
  /** For each kind, this lists the IDs that clients use. Default: `a` and `b`. */
  readonly ids?: Readonly<Record<string, readonly string[]>>;
  /** These end users send the events, and join and leave. Default: none, or `ada` and `bob` with `presence`. */
  readonly callers?: readonly string[];
  /** Lists the subjects of each JetStream stream that the kinds publish to. Default: none. */
  readonly streams?: Readonly<Record<string, readonly string[]>>;
  /**
   * These invocations, effects and handlers may run twice without failing the test. Write each as `name` or
   * `Kind.name`. Default: none.
   */
  readonly safeToRepeat?: readonly string[];
  /**
   * This check runs after each commit and each piece of outside work. It fails by throwing, or by returning `false` or
   * a text. Default: none.
   */
  readonly always?: (state: ExploredState) => unknown;
  /**
   * This check runs whenever work and messages have finished, even if timers are pending. It fails as `always` does.
   * Default: none.
   */
  readonly whenIdle?: (state: ExploredState) => unknown;
  /**
   * This check runs at the end of a run, when work, messages and timers have finished. It fails as `always` does.
   * Default: none.
   */
  readonly atRest?: (state: ExploredState) => unknown;
}

export type AppSource = ExploredApp | ((tools: ExploreTools) => ExploredApp | Promise<ExploredApp>);

export const FAULTS = ['crash', 'failure', 'lost-result', 'delay', 'rollback'] as const;
export type ExploreFault = (typeof FAULTS)[number];

export interface ExploreOptions extends VerdictOptions {
  /**
   * The search makes this many runs. With 20 or more, it uses up to half of them to try all short sequences.
   * Default: 200.
   */
  readonly runs?: number;
  /** A run continues the steps of an earlier one, and adds at most this many events. Default: 16. */
  readonly depth?: number;
  /** The search ends when it has found this many distinct failures. Default: 10. */
  readonly maxFailures?: number;
  /** The same seed repeats the same runs. Default: 1. */
  readonly seed?: number | string;
  /** The runs inject these faults, of `crash`, `failure`, `lost-result`, `delay` and `rollback`. Default: all. */
  readonly faults?: readonly ExploreFault[];
  /**
   * Only the run of this failure is repeated, so that you can debug it. Default: the environment variable
   * `TROUPE_REPLAY`.
   */
  readonly replay?: string;
  /**
   * `explore` reads the kinds' TypeScript types from this file, which defines or imports them. By default it reads the
   * file that calls it, and only if an event or an input would otherwise need a sample.
   */
  readonly types?: string;
  /** `explore` reads samples from this JSON file, and adds a placeholder for each that it lacks. Default: none. */
  readonly samples?: string;
  /** `explore` writes `report.html`, `report.json` and `junit.xml` to this directory. Default: none. */
  readonly report?: string;
  /** @internal The module of the command, by kind the export of each plain machine, and who prints the report. */
  readonly module?: {
    readonly file: string;
    readonly machines?: Readonly<Record<string, string>>;
    onOutcome(outcome: Outcome<Exploration>): void;
  };
  /** Aborting it ends the exploration after the current run, with the signal's reason. Default: none. */
  readonly signal?: AbortSignal;
}

const KINDS = must(
  'an array with at least one result of defineKind or defineHandlers',
  (all) => Array.isArray(all) && all.length > 0 && all.every((one) => one?.stepper && one.crd),
);

export const isEvent = (value: unknown): value is SampleEvent =>
  isPlainObject(value) && typeof value.type === 'string';

export const APP_OPTIONS = fields<ExploredApp>({
  kinds: mandatory(KINDS),
  from: KINDS,
  events: mapOf(
    arrayOf(
      must(
        'a type, an event with a type, or a function',
        (one) => ['string', 'function'].includes(typeof one) || isEvent(one),
      ),
    ),
  ),
  specs: mapOf(
    arrayOf(must('an object or a function', (one) => typeof one === 'function' || isPlainObject(one))),
  ),
  ids: mapOf(arrayOf(text)),
  callers: arrayOf(must('a name of 1 to 256 characters', isCaller)),
  streams: mapOf(arrayOf(text)),
  safeToRepeat: arrayOf(text),
  always: ofType('function'),
  whenIdle: ofType('function'),
  atRest: ofType('function'),
});

export const EXPLORE_OPTIONS = fields<ExploreOptions>({
  runs: integer(1),
  depth: integer(1, 1_000),
  maxFailures: integer(1, 100),
  seed: must('a number or a string', isSeed),
  faults: arrayOf(oneOf(...FAULTS)),
  replay: text,
  types: text,
  samples: text,
  report: text,
  ...VERDICT_RULES,
  module: hidden,
  signal: must('an AbortSignal', (signal) => typeof (signal as AbortSignal)?.throwIfAborted === 'function'),
});

export function hasInvariant({ always, whenIdle, atRest }: ExploredApp): boolean {
  return Boolean(always ?? whenIdle ?? atRest);
}

export interface CheckedApp extends ExploredApp {
  readonly kinds: readonly DurableKind[];
  readonly from?: readonly DurableKind[];
}

/** Errors: `BAD_REQUEST`. */
export function checkApp(app: ExploredApp): asserts app is CheckedApp {
  if (!app) refuse('app', 'must be an object with kinds, or a function that returns one');
  checkArgument(APP_OPTIONS, app, 'app');
  const names = app.kinds.map(({ kind }) => kind.kind);
  if (new Set(names).size < names.length) refuse('app.kinds', 'two kinds have the same name');
  const known = [...new Set([...names, ...(app.from ?? []).map(({ kind }) => kind.kind)])];
  for (const option of ['events', 'specs', 'ids'] as const)
    for (const kind of Object.keys(app[option] ?? {}))
      if (!known.includes(kind)) refuse(`app.${option}.${kind}`, `the kinds are ${known.join(', ')}`);
}
