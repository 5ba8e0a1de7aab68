// The auditor's rules for a handler whose actor is deleted or expires. They compare what the handler has read with the
// stored versions of its actor, and do not rely on what Troupe says about that state.
import { type Journal, type Life, type Piece, tokenOf, type Version } from './journal.ts';
import { childrenOf, type Work } from './plan.ts';

/** After a rollback, the field that the second release adds is a change too. */
const isChanged = (version: Version) =>
  [version.applied, version.answers, version.online].some((field) => Object.keys(field).length > 0) ||
  'added' in version;

const ownCallsOf = (work: Work) => childrenOf(work).filter(({ via }) => via.startsWith('call'));

function hasAppliedCall(journal: Journal, work: Work, by: number): boolean {
  return ownCallsOf(work).some(({ token, to }) =>
    journal.find(token, to).commits.some(({ version }) => version.at <= by),
  );
}

/** A later actor can continue work from the initial state, unless that has made calls and the actor has changed. */
function hasLostState({ lives }: Journal, life: Life, failedAt: number, hasCalls: boolean): boolean {
  if (life.endedAt === undefined) return false;
  if (life.versions.some((version) => version.at <= failedAt && isChanged(version))) return true;
  const later = lives.slice(lives.indexOf(life) + 1).filter(({ id }) => id === life.id);
  return hasCalls && later.some(({ versions }) => versions.some(isChanged));
}

/** True if the work of this dead letter, or a handler that it calls, has started from a state that is gone. */
export function needsLostState(journal: Journal, work: Work, { run, final, review, message }: any): boolean {
  const { uid } = JSON.parse(run ?? '{}') ?? {};
  const { storedAt = 0 } =
    journal.letters.findLast((spec) => spec.run === run && tokenOf(spec) === work.token) ?? {};
  function lostBy({ token, to }: Work): Life[] {
    const hasCalls = journal.find(token, to).runs.some(({ calls }) => calls.size > 0);
    return journal.lives.filter((life) => life.id === to && hasLostState(journal, life, storedAt, hasCalls));
  }
  const isLost = (call: Work): boolean => lostBy(call).length > 0 || ownCallsOf(call).some(isLost);
  // An entry for review does not name its actor's UID.
  const isOwn = (life: Life) => (review ? life.endedAt! >= storedAt : life.uid === uid);
  if (lostBy(work).some(isOwn)) return true;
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
  const isRepeat = !journal.plan.options.includes('no reruns') && /request ID|app's handle/.test(work.via);
  return !isRepeat || hasAppliedCall(journal, work, other.at);
}
