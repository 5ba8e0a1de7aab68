// Turns the calls that the runtime lists for review, and late uses of a handler's scope, into findings.
import type { ErrorHook } from '../../messaging/error-hook.ts';
import type { WorkNotes } from '../../messaging/simulated-invocation.ts';
import { idOf } from '../../schemas/custom/actor-name.ts';
import type { DeadLetterSpec, NamedCall } from '../../schemas/dead-letter.ts';
import { hasCode } from '../../schemas/errors.ts';
import { hasInvariant } from './options.ts';
import type { Finding } from './result.ts';
import type { RunScope } from './scope.ts';

const IF_HARMLESS = 'If it does no harm, add an invariant, which then decides.';

export class Reviews {
  readonly #run: RunScope;
  /** By name and label: the runs of each handler that have returned or refused. */
  readonly #handlers = new Map<string, WorkNotes[]>();
  /** The name and label of each function that has thrown or refused. */
  readonly #thrown = new Set<string>();

  constructor(run: RunScope) {
    this.#run = run;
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
      if (!runs) this.#warn(subject, message);
      else
        this.#report(
          { check: 'repeated-work', subject, code, message },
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
        { check: 'exception', subject: `${kind}.${name} scope`, cause, message },
        'For example, forEach does not await its callbacks.',
      );
    });
  };

  /** Only the application knows whether such a call does harm, so its invariants decide if it has any. */
  #report(finding: Finding & { readonly subject: string }, advice: string): void {
    const { app, tell, fail } = this.#run;
    if (hasInvariant(app)) this.#warn(finding.subject, finding.message);
    else {
      tell(() => finding.message);
      fail({ ...finding, message: `${finding.message}\n${advice} ${IF_HARMLESS}` });
    }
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

/** A call with an invalid input has no label, and always fails. */
function lacksAwait(runs: readonly WorkNotes[], failed: readonly NamedCall[]): boolean {
  return runs
    .flatMap(({ calls }) => calls?.() ?? [])
    .some(
      ({ label, isAwaited }) =>
        !isAwaited && (!label || failed.some(({ method }) => method === label.method)),
    );
}
