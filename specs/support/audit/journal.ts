// What users, their outside systems and a NATS tool have seen of one audit run. The auditor reads nothing else.
import { childrenOf, isImmediate, kindOf, type Plan, type Work } from './plan.ts';

/** What a sender was told. `accepted` work is stored, but may not have run yet. */
export type Answer = 'applied' | 'accepted' | 'declined' | 'cancelled' | 'unknown';

/** By token. */
export type Answers = Record<string, Answer>;

/** One start of the code of a handler or a promise. */
export interface Run {
  readonly at: number;
  /** The tokens of the calls that it has made. */
  readonly calls: Set<string>;
  /** What a handler has read from its actor's state. */
  readonly amount?: number;
  hasRefused?: boolean;
  /** When it has thrown or timed out, or has returned a state that cannot be stored. */
  failedAt?: number;
}

/** One token on its way to one actor. */
export interface Piece {
  readonly work: Work;
  /** The work that starts this one. */
  readonly parent?: Work;
  readonly startedAt: number;
  answer?: Answer;
  answeredAt?: number;
  error?: any;
  /** How long its client is prepared to wait. */
  patienceMs?: number;
  /** Code that was waiting has got its error, although `answer` may not show that. */
  wasErrorSeen?: boolean;
  wasDiscarded?: boolean;
  /** When an operator first redelivered its dead letter by name. */
  redeliveredAt?: number;
  /** Why the auditor demands less of it. A range of seeds counts these. */
  excuse?: 'overlapping repeats' | 'failed with its caller' | 'caller deleted while confirming';
  /** The idempotency keys of its runs. Work that has one has begun. */
  readonly keys: Set<string>;
  readonly runs: Run[];
  ranUntil?: number;
  /** The commits that have applied it. */
  readonly commits: { life: Life; version: Version; before: Version | undefined }[];
}

/** The part of an actor's state that the auditor reads. */
export interface State {
  /** How often each token was applied. */
  readonly applied: Record<string, number>;
  /** What the actor was told about work that it has started. */
  readonly answers: Answers;
  /** For each token, the calls of the run that has committed it. */
  readonly calls: Record<string, readonly string[]>;
  /** What its handlers pay. It is 0 until the first work that the actor applies sets it to the number of its token. */
  readonly amount: number;
  readonly isOpen: boolean;
  readonly schedule: string;
  /** When each run of the schedule was due. */
  readonly ticks: readonly number[];
  /** When the timer of each token was due. */
  readonly due: Record<string, number>;
  readonly online: readonly string[];
}

export interface Version extends State {
  readonly revision: number;
  readonly at: number;
  readonly phase: string;
  readonly isLabelled: boolean;
  readonly isDeleting: boolean;
}

/** An actor from its creation to its deletion. */
export interface Life {
  readonly id: string;
  readonly uid: string;
  readonly versions: Version[];
  /** The text of its last record before its deletion began, and of those after that. */
  lastRecords: string;
  endedAt?: number;
}

export interface Operation {
  readonly verb: string;
  readonly token: string;
  readonly actors: readonly string[];
  readonly selector: string;
  readonly startedAt: number;
  endedAt?: number;
  answer?: Answer;
  /** Of a bulk operation. */
  counts?: any;
}

export interface Read {
  readonly name: string;
  readonly id: string;
  readonly startedAt: number;
  readonly endedAt: number;
  readonly tokens: readonly string[];
}

export class Journal {
  readonly plan: Plan;
  readonly now: () => number;
  readonly pieces: Piece[] = [];
  readonly lives: Life[] = [];
  readonly operations: Operation[] = [];
  readonly reads: Read[] = [];
  /** The spec of every dead letter that was stored, with `storedAt`. */
  readonly letters: any[] = [];
  /** The work of one kind that one replica was running whenever more of it started. */
  readonly overlaps: { at: number; running: Work[] }[] = [];
  /** The times at which a fault or a deploy was under way. */
  readonly disturbances: { from: number; to: number }[] = [];
  /** The times at which a replica was starting. */
  readonly starts: { from: number; to: number }[] = [];
  /** The exceptions in callbacks that nothing would catch. */
  readonly uncaught: string[] = [];
  /** The commands that `failures` has advised, and that have not done what they say. */
  readonly badAdvice: string[] = [];
  /** What is left at the end. */
  readonly rest = { letters: [] as any[], failures: [] as any[], projected: new Map<string, string[]>() };
  /** For the report. */
  readonly lines: string[] = [];
  readonly #startedAt: number;
  readonly #byName = new Map<string, Piece>();
  readonly #attempts = new Map<string, number>();

  constructor(plan: Plan, now: () => number) {
    this.plan = plan;
    this.now = now;
    this.#startedAt = now();
  }

  note(text: string): void {
    this.lines.push(`${((this.now() - this.#startedAt) / 1_000).toFixed(3).padStart(9)} ${text}`);
  }

  /** Also adds the work that it will start. */
  add(work: Work, parent?: Work): Piece {
    const piece: Piece = { work, parent, startedAt: this.now(), keys: new Set(), runs: [], commits: [] };
    this.pieces.push(piece);
    this.#byName.set(`${work.token} ${work.to}`, piece);
    for (const child of childrenOf(work)) this.add(child, work);
    return piece;
  }

  find(token: string, id: string): Piece {
    return this.#byName.get(`${token} ${id}`)!;
  }

  /** Returns how often the outside system has now got the I/O of this statement. */
  countAttempt(token: string): number {
    this.#attempts.set(token, (this.#attempts.get(token) ?? 0) + 1);
    return this.#attempts.get(token)!;
  }

  /** Takes an entry of the bucket, as `nats kv watch` prints it. */
  stored(key: string, revision: number, at: number, text: string | undefined): void {
    const id = /^(?:wallets|jobs)\w*\.default\.(\w+)$/.exec(key)?.[1];
    if (!id && !key.startsWith('deadletters')) return;
    const { object, actor } = JSON.parse(text || '{}');
    const { metadata, status, spec } = object ?? {};
    if (!id) {
      this.note(`  ${key.split('.').at(-1)}: ${spec ? letterText(spec) : 'deleted'}`);
      if (spec) this.letters.push({ ...spec, storedAt: at });
      return;
    }
    let life = this.lives.find((one) => one.id === id && one.endedAt === undefined);
    if (life && life.uid !== metadata?.uid) {
      life.endedAt = at;
      life = undefined;
      this.note(`  ${id} is gone`);
    }
    if (!metadata) return;
    life ??= this.lives[this.lives.push({ id, uid: metadata.uid, versions: [], lastRecords: '' }) - 1]!;
    const isDeleting = metadata.deletionTimestamp !== undefined;
    const isLabelled = metadata.labels?.audit === 'yes';
    // A large value of the context is null if the status has it too.
    const fields = Object.entries((kindOf(id) === 'Job' ? actor.context : actor.context.state) ?? {});
    const state = { ...status.state, ...Object.fromEntries(fields.filter(([, value]) => value !== null)) };
    const version: Version = { ...state, revision, at, phase: status.phase, isLabelled, isDeleting };
    const before = life.versions.at(-1);
    life.versions.push(version);
    for (const [token, times] of Object.entries(version.applied))
      for (let count = before?.applied[token] ?? 0; count < times; count += 1)
        this.find(token, id).commits.push({ life, version, before });
    life.lastRecords = isDeleting ? life.lastRecords + text : text!;
    const conditions = (status.conditions ?? []).map(({ reason }: any) => reason);
    const tokens = Object.keys(version.applied).slice(-8);
    this.note(`  ${id} is ${[status.phase, ...conditions, ...(isDeleting ? ['deleting'] : [])]}: ${tokens}`);
  }
}

export const tokenOf = ({ run: _, ...letter }: any) =>
  /token\\?":\\?"(t\d+)/.exec(JSON.stringify(letter))?.[1];

const letterText = (spec: any) =>
  `dead letter ${tokenOf(spec) ?? spec.type} ${spec.code} ${spec.review ?? spec.final ?? ''} ${spec.message}` +
  (spec.calls ?? []).map(({ id, method, outcome }: any) => ` [${id} ${method} ${outcome}]`).join('');

/** What a reply means. A Job answers when it has started the work. */
export const replyTo = (work: Work): Answer =>
  kindOf(work.to) === 'Job' && !isImmediate(work) ? 'accepted' : 'applied';

/** What an error says about its request, by "One request, one outcome" in docs/guarantees.md. */
export function answerOf(error: any): Answer {
  if (error.applied || error.details?.applied || error.code === 'UNREACHABLE') return 'accepted';
  return typeof error.code !== 'string' || ['TIMEOUT', 'INTERNAL', 'UNSURE'].includes(error.code)
    ? 'unknown'
    : 'declined';
}
