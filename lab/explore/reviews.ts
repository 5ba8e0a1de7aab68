// Turns the calls that the runtime lists for review, and late uses of a handler's scope, into findings.
import type { ErrorHook } from '../../messaging/error-hook.ts';
import { fromToken, idOfKey } from '../../messaging/identity.ts';
import type { WorkNotes } from '../../messaging/simulated-invocation.ts';
import { idOf } from '../../schemas/custom/actor-name.ts';
import type { DeadLetterSpec, NamedCall } from '../../schemas/dead-letter.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Finding } from './result.ts';
import type { RunScope } from './scope.ts';

export class Reviews {
  readonly #run: RunScope;
  /** By name and label: the runs of each handler that have returned or refused. */
  readonly #handlers = new Map<string, WorkNotes[]>();
  /** By idempotency key: the latest run of each work. */
  readonly #latest = new Map<string, WorkNotes>();
  readonly #previous = new WeakMap<WorkNotes, WorkNotes | undefined>();
  /** The name and label of each function that has thrown or refused. */
  readonly #thrown = new Set<string>();

  constructor(run: RunScope) {
    this.#run = run;
  }

  noteStart(key: string, notes: WorkNotes): void {
    this.#previous.set(notes, this.#latest.get(key));
    this.#latest.set(key, notes);
  }

  noteHandler(label: string, name: string, notes: WorkNotes): void {
    const work = `${name} of ${label}`;
    if (!this.#handlers.has(work)) this.#handlers.set(work, []);
    this.#handlers.get(work)!.push(notes);
  }

  noteThrown(label: string, name: string): void {
    this.#thrown.add(`${name} of ${label}`);
  }

  onEntry({ review, receiver, type, calls = [], moreCalls }: DeadLetterSpec): void {
    if (!receiver) return;
    const kind = this.#kindOf(receiver.kind);
    const work = `${type} of ${kind} ${idOf({ metadata: receiver })}`;
    const runs = this.#handlers.get(work);
    const subject = `${kind}.${type} ${review}`;
    const code = runs?.at(-1)?.handler?.code;
    const names = calls
      .map(
        (one) =>
          `${one.method} of ${this.#kindOf(one.kind)} ${one.id}${one.message ? ` (${one.message})` : ''}`,
      )
      .concat(moreCalls ? `${moreCalls} more` : [])
      .join(', ');
    if (review === 'SkippedCall') {
      const message = `${work} skipped a call of its earlier run, which stays applied: ${names}`;
      // An entry effect also runs again after it has returned, and then need not repeat its calls.
      const mayUndo = (run: WorkNotes) =>
        changesActorTwice(calls) || this.#callsAgain(run, moreCalls ? undefined : calls);
      if (!runs?.some(mayUndo)) this.#warn(subject, message);
      else
        this.#report(
          { check: 'repeated-work', name: `skipped-call:${kind}.${type}`, subject, code, message },
          'Make the same calls in each run. To undo a call, use send and return.',
        );
    } else if (review === 'UnawaitedCall') {
      // The runtime also lists an awaited call that fails after its handler has ended, as in `Promise.any`.
      if (runs && !lacksAwait(runs, calls))
        this.#warn(subject, `${work} ended before a call failed: ${names}`);
      else
        this.#report(
          {
            check: 'exception',
            name: `unawaited-call:${kind}.${type}`,
            subject,
            code,
            message: `${work} did not await a call that failed: ${names}`,
          },
          'Await the call.',
        );
    } else this.#warn(subject, `${work} threw after a call, which stays applied: ${names}`);
  }

  /** After an exception, the other branches of an awaited `Promise.all` use the scope too, which is no mistake. */
  readonly onError: ErrorHook = (cause, { type, kind, id, name }) => {
    if (type !== 'handler' || !hasCode(cause, 'GONE')) return;
    const message = `${kind} ${id}: ${cause.message}`;
    // Such a branch can run before the exception is noted.
    this.#run.world.clock.after(1, () => {
      if (this.#thrown.has(`${name} of ${kind} ${id}`)) return;
      this.#report(
        {
          check: 'exception',
          name: `lost-send:${kind}.${name}`,
          subject: `${kind}.${name} scope`,
          cause,
          message,
        },
        'For example, forEach does not await its callbacks.',
      );
    });
  };

  /** Whether a run has applied a call to an actor whose earlier call it has skipped. `listed` has the skipped calls. */
  #callsAgain(last: WorkNotes, listed: readonly NamedCall[] | undefined): boolean {
    const made = changesOf(last);
    const names = new Set(made.map(({ name }) => name));
    const reached = new Set(made.filter(({ error }) => isApplied(error)).map(({ label }) => label!.to));
    for (let run = this.#previous.get(last); run; run = this.#previous.get(run))
      for (const { name, label } of changesOf(run))
        if (
          !names.has(name) &&
          reached.has(label!.to) &&
          (listed?.some((one) => isTo(one, label!.to)) ?? true)
        )
          return true;
    return false;
  }

  #report(finding: Finding, advice: string): void {
    this.#run.tell(() => finding.message);
    this.#run.fail({ ...finding, message: `${finding.message}\n${advice}` });
  }

  #warn(subject: string, text: string): void {
    this.#run.tell(() => text);
    this.#run.knowledge.warn(subject, text);
  }

  #kindOf(definitionName: string): string {
    const { kinds, from = [] } = this.#run.app;
    return (
      [...kinds, ...from].find(({ crd }) => crd!.metadata.name === definitionName)?.kind.kind ??
      definitionName
    );
  }
}

const changesOf = ({ calls }: WorkNotes) => (calls?.() ?? []).filter(({ name, isQuery }) => name && !isQuery);

const isApplied = (error: unknown): boolean =>
  !error || (error instanceof TroupeError && !!error.details.applied);

function isTo({ kind, id }: NamedCall, key: string): boolean {
  const { plural, name } = idOfKey(key);
  return kind === fromToken(plural) && id === idOf({ metadata: { name } });
}

/** Skipped calls of one method count as one, as when each attempt notes its own error. */
const changesActorTwice = (skipped: readonly NamedCall[]): boolean =>
  skipped.some((a) => skipped.some((b) => a.kind === b.kind && a.id === b.id && a.method !== b.method));

/** A call with an invalid input has no label, and always fails. */
function lacksAwait(runs: readonly WorkNotes[], failed: readonly NamedCall[]): boolean {
  return runs
    .flatMap(({ calls }) => calls?.() ?? [])
    .some(
      ({ label, isAwaited }) =>
        !isAwaited && (!label || failed.some(({ method }) => method === label.method)),
    );
}
