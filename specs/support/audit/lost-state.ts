// The auditor's rules for a handler whose actor is deleted or expires. They compare what the handler has read with the
// stored versions of its actor, and do not rely on what Troupe says about that state.
import type { Journal, Life, Piece, Version } from './journal.ts';
import { childrenOf, type Work } from './plan.ts';

/** After a rollback, the field that the second release adds is a change too. */
const isChanged = (version: Version) =>
  [version.applied, version.answers, version.online].some((field) => Object.keys(field).length > 0) ||
  'added' in version;

const hasLostState = ({ endedAt, versions }: Life, failedAt: number) =>
  endedAt !== undefined && versions.some((version) => version.at <= failedAt && isChanged(version));

const ownCallsOf = (work: Work) => childrenOf(work).filter(({ via }) => via.startsWith('call'));

/** True if the work of this dead letter, or a handler that it calls, has started from a state that is gone. */
export function needsLostState(journal: Journal, work: Work, { run, final, message }: any): boolean {
  const { uid } = JSON.parse(run ?? '{}') ?? {};
  const { storedAt = 0 } = journal.letters.findLast((spec) => spec.run === run) ?? {};
  const lost = journal.lives.filter((life) => hasLostState(life, storedAt));
  const isLost = (call: Work): boolean =>
    lost.some(({ id }) => id === call.to) || ownCallsOf(call).some(isLost);
  if (lost.some((life) => life.uid === uid)) return true;
  return final === 'Reported' && /actor that is gone/.test(message) && ownCallsOf(work).some(isLost);
}

/** An actor never changes an amount that it has stored. So a run that reads another one is on a later actor. */
export function hasRunOnOtherState(journal: Journal, { work, runs, redeliveredAt }: Piece): boolean {
  const isStored = (amount?: number) =>
    amount && journal.lives.some(({ id, versions }) => id === work.to && versions.at(-1)!.amount === amount);
  const first = runs.findIndex(({ amount }) => isStored(amount));
  const other = first >= 0 && runs.slice(first).find(({ amount }) => amount !== runs[first]!.amount);
  // An operator who names a dead letter has decided that it may run.
  if (!other || (redeliveredAt ?? Infinity) <= other.at) return false;
  // Until a call is applied, a client's repeat is as good as a new request.
  const isRepeat =
    journal.plan.options.includes('rerunFailed') && /request ID|page|app's handle/.test(work.via);
  const isApplied = ({ token, to }: Work) =>
    journal.find(token, to).commits.some(({ version }) => version.at < other.at);
  return !isRepeat || ownCallsOf(work).some(isApplied);
}
