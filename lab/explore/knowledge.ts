// What an exploration learns across its runs: what was reached, and which events a client must not or cannot send.
import type { ExploredApp } from './options.ts';
import type { Finding } from './result.ts';
import { PLACEHOLDER } from './samples-file.ts';
import type { ValueSources } from './sources.ts';
import type { Step } from './steps.ts';

const MAX_WARNINGS = 20;

export interface Thrown {
  readonly cause: unknown;
  readonly sort: 'promise' | 'effect' | 'handler' | 'action';
  /** The number of runs in which it threw, and the serial of the last. */
  readonly runs: number;
  readonly serial: number;
}

export class Knowledge {
  /** The names of states, transitions and handlers. */
  readonly reached = new Set<string>();
  /** `Kind.type` of each event that an actor, its work or its timer has sent. */
  readonly internal = new Set<string>();
  /** Those of them that are the method of a named timer or a schedule. */
  readonly timed = new Set<string>();
  /** By `Kind.type`, or by `Kind` for a spec: why the explorer cannot generate it. */
  readonly needsSample = new Map<string, string>();
  /** By `Kind.name` of the work that has started: whether a run of it has ended. */
  readonly work = new Map<string, boolean>();
  /** `Kind.type` of each event for which a schema has given a valid value. */
  readonly described = new Set<string>();
  /** By `Kind.type`, or by `Kind` for a spec: the error of its schema, unless it has accepted one. */
  readonly invalid = new Map<string, string | undefined>();
  /** By `Kind.name` of work or an action: what it has thrown, unless it has ever succeeded. */
  readonly errors = new Map<string, Thrown | undefined>();
  /** By kind: the fields that a machine without a spec reads from its input. */
  readonly inputs = new Map<string, readonly string[]>();
  /** The kinds that actors send messages to. */
  readonly receivers = new Set<string>();
  /** Counts the runs that have started. */
  serial = 0;
  readonly warnings = new Map<string, string>();
  /** By name: the first finding of each that the user accepts. It does not count as a failure of its run. */
  readonly accepted = new Map<string, Finding>();
  /** The kinds whose actors an invariant has asked for. */
  readonly inspected = new Set<string>();
  /** By `Kind[index]` of each function in `events` that was called: whether it has returned an event. */
  readonly eventFunctions = new Map<string, boolean>();
  /** True once `whenIdle` has been checked. */
  wasIdle = false;

  /** By the same names as `needsSample`: the missing fields that were read. */
  readonly reads = new Map<string, readonly string[]>();
  readonly sources: ValueSources;
  readonly #accept: readonly string[];

  constructor(sources: ValueSources, accept: readonly string[] = []) {
    this.sources = sources;
    this.#accept = accept;
  }

  /** Returns true if the user accepts the finding. */
  noteIfAccepted(finding: Finding): boolean {
    const { name } = finding;
    if (name === undefined || !this.#accept.includes(name)) return false;
    if (!this.accepted.has(name)) this.accepted.set(name, finding);
    return true;
  }

  /** The event or the input with this name needs a sample that has these fields. */
  noteReads(name: string, fields: readonly string[]): void {
    this.reads.set(name, fields);
    const what = fields.includes(PLACEHOLDER) ? 'all fields' : fields.join(', ');
    this.needsSample.set(name, `reads ${what}${name.includes('.') ? '' : ' from its input'}`);
  }

  /** Keeps the first warning of each topic. */
  warn(topic: string, text: string): void {
    if (this.warnings.size < MAX_WARNINGS && !this.warnings.has(topic)) this.warnings.set(topic, text);
  }

  /** Names those of these events that clients have left out. */
  warnOfUnsent(names: readonly string[]): void {
    const senders = {
      'Actors send': names.filter((name) => this.internal.has(name) && !this.timed.has(name)),
      'Timers and schedules call': names.filter((name) => this.timed.has(name)),
    };
    for (const [who, unsent] of Object.entries(senders))
      if (unsent.length > 0)
        this.warnings.set(
          who,
          `${who} ${unsent.join(', ')}, so clients did not. If they do, list theirs in events.`,
        );
  }

  noteThrown(name: string, sort: Thrown['sort'], cause: unknown): void {
    const before = this.errors.get(name);
    if (before ? before.serial !== this.serial : !this.errors.has(name))
      this.errors.set(name, { cause, sort, runs: (before?.runs ?? 0) + 1, serial: this.serial });
  }

  /** A machine that starts by itself is left to the other kinds, if they can create it. */
  mayStart({ kinds, events }: ExploredApp, kind: string): boolean {
    const isOwned = () => kinds.some(({ owns }) => owns?.some((one) => 'kind' in one && one.kind === kind));
    return kinds.length === 1 || !(events?.[kind]?.length === 0 || this.receivers.has(kind) || isOwned());
  }

  maySend({ events }: ExploredApp, kind: string, type: string): boolean {
    const name = `${kind}.${type}`;
    return events?.[kind] !== undefined || !(this.internal.has(name) || this.needsSample.has(name));
  }

  /** Without the steps that have turned out not to be a client's. */
  validSteps(app: ExploredApp, steps: readonly Step[]): Step[] {
    return steps.filter((step) =>
      step.type === 'send'
        ? this.maySend(app, step.kind, step.event.type)
        : step.type !== 'create' || !step.isGuess || this.mayStart(app, step.kind),
    );
  }
}
