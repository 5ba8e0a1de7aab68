// The specification: every piece of work has one end, which agrees with all that its sender was told. It is applied
// once, not applied, kept in the list of failures, cancelled, or ended with its actor. Each applied call of a handler
// belongs to a run that has returned or refused, or else that list names it. This file imports nothing of Troupe.
import { type Answer, type Journal, type Life, type Piece, tokenOf, type Version } from './journal.ts';
import { hasRunOnOtherState, needsLostState } from './lost-state.ts';
import { changesIdentity, childrenOf, isImmediate, kindOf, type Work } from './plan.ts';

export const CONCURRENCY = 1;
export const IDLE_MS = 100_000;

/** How long a fault can outlast its end, until every shard has an owner again. */
const TAKEOVER_MS = 8_000;
/** A client makes no further attempt unless it has time for its longest pause and for a reply. */
const LAST_ATTEMPT_MS = 3_000;
/** Without a fault, an actor has stored the end of its work within this time. */
const COMMIT_MS = 2_000;
const MINUTE_MS = 60_000;
export const AWAITED = ['call', 'call with a key', 'askActor', 'effect asks', "app's handle"];
const OWN_TIMERS = ['timer', 'raise'];
const DELAYED = [...OWN_TIMERS, 'delayed send'];
const DELETIONS = ['delete', 'forceDelete', 'erase'];
const MATCHES: Record<string, (version: Version) => boolean> = {
  all: () => true,
  'by field': ({ isOpen }) => isOpen,
  'by state': ({ phase }) => phase === 'idle',
  'by label': ({ isLabelled }) => isLabelled,
};

const last = (life: Life) => life.versions.at(-1)!;
const names = ({ id, method }: any, work: Work) =>
  id === work.to && method === (isImmediate(work) ? 'note' : 'run');
const waitsFor = (work: Work, ways: string[]) => childrenOf(work).some(({ via }) => ways.includes(via));
const hasId = ({ via }: Work) => /request ID|page|app's handle/.test(via);
const nameOf = ({ work }: Piece) =>
  `${work.token} (${work.via} to ${work.to}, ${work.place}, ${work.conduct})`;

const hasEndedWith = (life: Life | undefined, { token }: Work) =>
  life?.endedAt !== undefined && new RegExp(`token\\\\?":\\\\?"${token}\\b`).test(life.lastRecords);

/** Returns the violations, each as its rule and an example. */
export function audit(journal: Journal): { rule: string; detail: string }[] {
  const { plan, pieces, lives, operations, rest } = journal;
  const violations: { rule: string; detail: string }[] = [];
  const must = (rule: string, holds: unknown, detail: string) => holds || violations.push({ rule, detail });
  const has = (option: string) => plan.options.includes(option);
  for (const { id, versions } of lives)
    for (const { counts, totals, tally, revision } of versions as any[])
      must(
        'a deploy keeps the value of each field',
        (counts ?? totals).all === Number(tally),
        `${id} at ${revision}`,
      );
  const livesOf = (id: string) => lives.filter((life) => life.id === id);
  const isDisturbed = (start: number, end = start) =>
    journal.disturbances.some(({ from, to }) => from <= end && start <= to + TAKEOVER_MS);
  const runsOf = ({ token, to }: Work) => journal.find(token, to).runs.map(({ at }) => at);
  const commitsOf = ({ token, to }: Work) => journal.find(token, to).commits;
  /** The operations that may have reached the actor after this time. */
  const operated = (verbs: string[], id: string | undefined, since: number) =>
    operations.filter(
      ({ verb, actors, answer, endedAt = Infinity }) =>
        verbs.includes(verb) &&
        actors.includes(id!) &&
        answer !== 'declined' &&
        (endedAt >= since || answer === 'unknown'),
    );
  const wasCancelled = (id: string, since: number) => operated(['cancel'], id, since).length > 0;
  const wasErased = ({ work, parent, startedAt }: Piece) =>
    [work.to, parent?.to].some((id) => operated(['erase'], id, startedAt).length > 0);

  /** An actor is idle between two handlers that share a commit, and before a handler that a bulk `send` starts. */
  function wasIdle(verb: string, selector: string, { id, versions }: Life, at: number): boolean {
    const since = versions.filter((version) => version.at < at).at(-2)?.at ?? 0;
    const hasEnded = ({ work, ranUntil = 0 }: Piece) => work.to === id && since <= ranUntil && ranUntil <= at;
    const [before, after] = versions.filter((version) => version.at <= at).slice(-2);
    const isShared = after && Object.keys(after.applied).length > Object.keys(before!.applied).length + 1;
    return (
      selector === 'by state' &&
      (isShared ||
        pieces.some(hasEnded) ||
        (verb === 'send' && kindOf(id) === 'Wallet' && has('mutation becomes handler')))
    );
  }

  /** An actor is told something only if it commits that. Its sends and timers are accepted with its commit. */
  function answerTo({ work, parent, answer }: Piece): Answer {
    if (!parent) return answer ?? 'unknown';
    const sender = commitsOf(parent)[0]?.life;
    const stored = livesOf(parent.to)
      .map((life) => last(life).answers[work.token])
      .findLast(Boolean);
    return (
      stored ??
      (AWAITED.includes(work.via) ? 'unknown' : sender && work === parent.next ? 'accepted' : 'declined')
    );
  }

  /** A request ID is forgotten with an erasure. Its repeat is then new work. */
  function mayRepeat({ work, parent, startedAt }: Piece): boolean {
    const sender = parent && journal.find(parent.token, parent.to);
    if (sender && (mayRepeat(sender) || isForgotten(sender))) return true;
    return hasId(work) && operated(['erase'], work.to, startedAt).length > 0;
  }

  /** An erasure also removes what a failed call has done, so the retry of its caller makes a new one. */
  const isForgotten = (piece: Piece) =>
    AWAITED.includes(piece.work.via) && piece.runs.length > 1 && wasErased(piece);

  /** The work that a deletion is meant to end. */
  function wasDropped(piece: Piece): boolean {
    const { work, parent, startedAt, runs } = piece;
    if (wasErased(piece)) return true;
    const isForced = (id?: string) => operated(['forceDelete'], id, startedAt).length > 0;
    const wasHeldBy = (id = '') => livesOf(id).some((life) => hasEndedWith(life, work));
    // A forced deletion drops the outbox and the deferred events, with a warning.
    if ([work.to, parent?.to].some((id) => isForced(id) && wasHeldBy(id))) return true;
    // A deletion stops a machine, with its invocations.
    if (kindOf(work.to) === 'Job' && wasHeldBy(work.to)) return true;
    const sender = parent && commitsOf(parent)[0]?.life;
    // What an actor sends to itself is for that actor alone. Its calls must still be listed.
    if (parent?.to === work.to && sender?.endedAt !== undefined) return true;
    if (!DELAYED.includes(work.via) || runs.length > 0) return false;
    // A `cancel` that stops a machine also ends its timers.
    return (
      hasEndedWith(sender, work) || (kindOf(parent!.to) === 'Job' && wasCancelled(parent!.to, startedAt))
    );
  }

  /** A process that dies just after it has confirmed an error cannot tell anybody. The calls must still be listed. */
  function mayHaveConfirmed({ work, error, answeredAt, ranUntil = Infinity }: Piece): boolean {
    if (/the call has failed(?!.*has expired)/.test(error?.message)) return true;
    if ((work.conduct === 'succeed' && !work.body) || ranUntil > (answeredAt ?? Infinity)) return false;
    if (['dying client', 'closed HTTP request'].includes(work.via)) return true;
    // For these, that process is a replica.
    return ['from a replica', 'NATS', "app's handle"].includes(work.via) && isDisturbed(ranUntil);
  }

  /** A machine that is deleted just after it has confirmed an error cannot pass it on. */
  function wasCallerDeleted({ work, parent, runs }: Piece): boolean {
    const { failedAt } = runs.at(-1) ?? {};
    if (failedAt === undefined || !['askActor', 'effect asks'].includes(work.via)) return false;
    const life = livesOf(parent!.to).find((one) => hasEndedWith(one, work));
    const at = life?.versions.find(({ isDeleting }) => isDeleting)?.at ?? life?.endedAt;
    if (at === undefined || at < failedAt) return false;
    return at <= failedAt + COMMIT_MS || (isDisturbed(failedAt) && isDisturbed(at));
  }

  /**
   * A failed call ends with its run if the handler has thrown to a waiting caller, or has ended in a run without that
   * call. Applied calls must still be listed, and so must a call that throws after that end.
   */
  function hasFailedWithCaller({ work, parent, runs }: Piece): boolean {
    const { failedAt, hasRefused } = runs.at(-1) ?? {};
    if (!work.via.startsWith('call') || kindOf(work.to) === 'Job' || !(failedAt || hasRefused)) return false;
    const hasFailedBy = (end = Infinity) =>
      hasRefused || failedAt! <= end + COMMIT_MS || isDisturbed(end, end + COMMIT_MS);
    const caller = journal.find(parent!.token, parent!.to);
    const version = caller.commits[0]?.version;
    if (version) return !version.calls[parent!.token]?.includes(work.token) && hasFailedBy(version.at);
    // The redelivery of that dead letter makes the call again.
    if (entriesOf(parent!).some((spec) => !spec.review && hasLostActor(caller, spec))) return true;
    const run = caller.runs.at(-1);
    if (run?.hasRefused) return !run.calls.has(work.token) && hasFailedBy(caller.ranUntil);
    if (caller.answer === 'declined' || caller.wasErrorSeen)
      return hasFailedBy(caller.answeredAt ?? caller.ranUntil);
    return hasFailedBy(caller.ranUntil) && hasFailedWithCaller(caller);
  }

  /** The dead letter of a timer outlasts `cancel` if its call has failed before, or has found no method. */
  function hasFailedBeforeCancel({ work: { token, to }, runs }: Piece): boolean {
    const versions = livesOf(to).flatMap((life) => life.versions);
    const { at = 0 } = versions.find(({ answers }) => answers[token] === 'cancelled') ?? {};
    const letter = journal.letters.find((spec) => tokenOf(spec) === token);
    return letter !== undefined && Math.min(letter.storedAt, runs[0]?.at ?? Infinity) <= at;
  }

  const listed = rest.letters
    .map(({ spec }) => spec)
    .filter(({ code, final, review, receiver }) =>
      rest.failures.some(
        ({ reason, samples }) =>
          (review ? [review] : [code, final]).includes(reason) &&
          samples.some(({ id }: any) => id === receiver?.name),
      ),
    );

  const entriesOf = ({ token, to }: Work) =>
    listed.filter((spec) => spec.receiver.name === to && tokenOf(spec) === token);
  const hasListedCalls = (work: Work): boolean =>
    entriesOf(work).some(({ calls }) => calls) ||
    childrenOf(work).some((call) => call.via.startsWith('call') && hasListedCalls(call));

  /** A person decides about work whose state has ended with its actor, or that a deletion stopped before any call. */
  function hasLostActor({ work, startedAt }: Piece, letter: any): boolean {
    const { run = '{}', code, final, calls } = letter;
    const wasDeleted =
      operated(DELETIONS, work.to, startedAt).length > 0 &&
      lives.some(({ uid, endedAt }) => uid === JSON.parse(run)?.uid && endedAt !== undefined);
    const isCancelled = wasDeleted && final === 'Reported' && code === 'UNREACHABLE' && !calls;
    return isCancelled || needsLostState(journal, work, letter);
  }

  /** After the last `retry`, work is kept only if it was refused or reported, or has lost its actor or a call's outcome. */
  function isListed(piece: Piece): boolean {
    const { work, runs } = piece;
    const mayStay =
      work.conduct === 'refuse' ||
      runs.some(({ hasRefused }) => hasRefused) ||
      (has('outbox.failed') && /send/.test(work.via));
    // An actor that has got the error of a deletion may have compensated, and a rerun may not have got its turn.
    const needsReview = ({ code, origin }: any) =>
      origin === 'actor'
        ? code === 'UNREACHABLE' && AWAITED.includes(work.via)
        : !has('no reruns') && /request ID|app's handle/.test(work.via);
    return entriesOf(work).some((spec) =>
      spec.review
        ? spec.review === 'PartlyApplied' && (needsReview(spec) || needsLostState(journal, work, spec))
        : mayStay || hasLostActor(piece, spec) || (spec.final === 'Reported' && hasListedCalls(work)),
    );
  }

  /** The list does not show inputs, so each call that it names accounts for one piece. */
  const accounted = new Set<object>();

  /** True if the list of failures names this call of a handler, or an operator has removed that entry. */
  function isNamed({ work, parent }: Piece, outcome: 'applied' | 'failed'): boolean {
    if (!work.via.startsWith('call')) return false;
    const caller = journal.find(parent!.token, parent!.to);
    if (caller.wasDiscarded || operated(['erase'], parent!.to, caller.startedAt).length > 0) return true;
    // The entry of a call that fails after its handler has ended lacks the handler's input.
    const named = [parent!.token, undefined]
      .flatMap((token) =>
        listed.filter((spec) => spec.receiver.name === parent!.to && tokenOf(spec) === token),
      )
      .flatMap(({ calls = [] }) => calls)
      .find(
        (call) => names(call, work) && [outcome, 'unknown'].includes(call.outcome) && !accounted.has(call),
      );
    if (named) accounted.add(named);
    return named !== undefined;
  }

  for (const piece of pieces) {
    const { work, parent, keys, error, startedAt, answeredAt = Infinity, patienceMs } = piece;
    const commits = commitsOf(work);
    const [commit] = commits;
    const answer = answerTo(piece);
    const name = `${nameOf(piece)}, told ${answer}${error ? `: ${error.code} ${error.message}` : ''}`;
    if (!mayRepeat(piece)) {
      must('work is applied at most once', commits.length <= 1, name);
      const isOtherCall = changesIdentity(work) || isForgotten(piece);
      must('work keeps its idempotency key', keys.size <= 1 || isOtherCall, `${name}: ${[...keys]}`);
      if (!isOtherCall)
        must(
          'work runs again only on the state that it started from',
          !hasRunOnOtherState(journal, piece),
          name,
        );
      if (answer === 'declined') must('declined work is never applied', !commit, name);
      if (answer === 'cancelled' && work.conduct === 'succeed' && !hasFailedBeforeCancel(piece))
        must('a cancelled timer makes no call', !commit, name);
    }
    if (answer === 'applied')
      must('acknowledged work is applied', commit && commit.version.at <= answeredAt, name);
    const hasBegun = answer === 'unknown' && keys.size > 0 && !piece.wasErrorSeen && !mayHaveConfirmed(piece);
    if (!commit && (answer === 'accepted' || hasBegun)) {
      // A Job's own code, or the operator, can give its invocation up.
      const isGivenUp = livesOf(work.to).some((life) => last(life).answers[work.token] === 'cancelled');
      const hasEnd =
        isListed(piece) || piece.wasDiscarded || isGivenUp || wasDropped(piece) || isNamed(piece, 'failed');
      if (!hasEnd && hasFailedWithCaller(piece)) piece.excuse = 'failed with its caller';
      else if (!hasEnd && hasBegun && wasCallerDeleted(piece))
        piece.excuse = 'caller deleted while confirming';
      else must('accepted work has an end that somebody can see', hasEnd, name);
    }
    if (commit && work.via.startsWith('call')) {
      const { commits: returns, runs, error: told } = journal.find(parent!.token, parent!.to);
      const isRepeated =
        returns.some(({ version }) => version.calls[parent!.token]?.includes(work.token)) ||
        (returns.length === 0 && runs.some(({ hasRefused, calls }) => hasRefused && calls.has(work.token)));
      must(
        'an applied call belongs to a run that has returned or refused, or is listed',
        isRepeated || isNamed(piece, 'applied'),
        name,
      );
      if (told?.code === 'STEP_FAILED') {
        const isTold = told.details?.calls?.some((call: object) => names(call, work)) ?? false;
        must(
          'an error names the applied calls, except to a page',
          isTold !== /page|HTTP/.test(parent!.via),
          name,
        );
      }
    }
    if (kindOf(work.to) === 'Wallet' && ['short wait', 'aborted wait', 'dying client'].includes(work.via)) {
      const kept = journal.letters.filter((spec) => !spec.final && tokenOf(spec) === work.token);
      must(
        'a kept call says that its caller had left',
        kept.every(({ callerLeft }) => callerLeft),
        name,
      );
    }
    if (patienceMs !== undefined) {
      must('every call ends', piece.answer, name);
      const isOwnError = ['STEP_FAILED', 'CONFLICT', 'UNREACHABLE', 'QUARANTINED'].includes(error?.code);
      // A replica that has started since cannot tell whether a lost copy was applied.
      const isUnprovable =
        answer === 'unknown' &&
        journal.starts.some(({ from, to }) => from <= answeredAt && to >= startedAt - 2_000);
      const hasReason =
        isOwnError ||
        isUnprovable ||
        // A fault can keep a caller from confirming its error before an operator retries the call.
        (/an operator has retried it/.test(error?.message) && isDisturbed(startedAt, answeredAt)) ||
        /no running service|no responders/.test(error?.message) ||
        livesOf(work.to).some((life) => hasEndedWith(life, work)) ||
        wasErased(piece);
      if (error && !hasReason)
        must(
          'a call gives up only at its timeout',
          answeredAt - startedAt >= patienceMs - LAST_ATTEMPT_MS,
          name,
        );
    }
    if (commit && DELAYED.includes(work.via) && !mayRepeat(piece)) {
      const [set] = commitsOf(parent!);
      // A handler that has stopped after a call is kept, even if a timer has started it.
      const isKept = journal.letters.some(
        (spec) => spec.calls && !spec.review && tokenOf(spec) === work.token,
      );
      if (OWN_TIMERS.includes(work.via) && !isKept)
        must('a timer ends with its actor', set?.life === commit.life, name);
      must('a timer is not early', commit.version.at >= startedAt + work.delayMs, name);
      const setAt = commit.version.due[work.token]! - work.delayMs;
      if (work.via === 'timer')
        must('a timer knows when it was due', setAt >= startedAt && setAt <= set!.version.at, name);
    }
    // The check of a release cannot see what the former one stores during the deploy, or what has failed.
    const storedAt = work.via === 'timer' && work.conduct === 'succeed' && commitsOf(parent!)[0]?.version.at;
    if (storedAt && !isDisturbed(storedAt)) {
      const isDead = journal.letters.some(
        (spec) => tokenOf(spec) === work.token && /method/.test(spec.message),
      );
      must('a release has the methods that stored work names', !isDead, name);
    }
  }

  for (const id of plan.actors.filter((one) => kindOf(one) === 'Wallet')) {
    const line = pieces.filter(
      ({ work, error }) =>
        work.to === id &&
        ['ask', 'send', 'until'].includes(work.via) &&
        !error &&
        childrenOf(work).length === 0 &&
        !work.body &&
        work.conduct === 'succeed',
    );
    const revisions = line.flatMap(({ work }) => commitsOf(work).map(({ version }) => version.revision));
    const isOrdered = revisions.every((revision, at) => revision >= (revisions[at - 1] ?? 0));
    if (livesOf(id).length === 1)
      must("one client's calls are applied in order", isOrdered, `${id}: ${revisions}`);
  }

  for (const life of lives) {
    const { id, versions, endedAt } = life;
    const { applied, ticks, schedule, online, isDeleting } = last(life);
    const undone = versions
      .flatMap((version) => Object.keys(version.applied))
      .find((token) => !applied[token]);
    must('applied work lasts', !undone, `${undone} of ${id}`);
    must('a schedule ends with its actor', schedule || ticks.length === 0, id);
    const times = new Set(ticks.filter((dueAt) => dueAt && dueAt % MINUTE_MS === 0));
    must('each run of a schedule has its own due time', times.size === ticks.length, `${id}: ${ticks}`);
    if (endedAt === undefined) {
      must('a deletion ends', !isDeleting, id);
      must('followers that have gone are no members', online.length === 0, `${id}: ${online}`);
      // Times that pass while a run waits make no further run. Times after its commit do.
      const starts = [0, ...ticks].map((dueAt) => [
        dueAt,
        versions.find((one) => (dueAt ? one.ticks.includes(dueAt) : one.schedule))?.at,
      ]);
      for (const [dueAt, at = Infinity] of starts)
        if (at < journal.now() - 2 * MINUTE_MS && !(kindOf(id) === 'Job' && wasCancelled(id, 0)))
          must(
            'a schedule drops no run',
            ticks.some((next) => next > dueAt! && next <= at + MINUTE_MS),
            `${id} after ${dueAt}: ${ticks}`,
          );
      continue;
    }
    const before = versions.findLast((version) => !version.isDeleting) ?? versions[0]!;
    const at = versions.find((version) => version.isDeleting)?.at ?? endedAt;
    const own = pieces.filter(({ work }) => work.to === id && applied[work.token]);
    const hasReason =
      operated(DELETIONS, id, at).some(
        ({ selector, startedAt }) => startedAt <= at && MATCHES[selector]!(before),
      ) ||
      own.some(({ work }) => work.extra === 'deleteSelf') ||
      (has('expireAfter') &&
        own.every(({ work, startedAt }) => work.via.includes('edit') || startedAt <= at - IDLE_MS));
    must('an actor is deleted only if that was asked for in its state', hasReason, id);
  }

  for (const { verb, token, actors, selector, counts, startedAt, endedAt } of operations) {
    must('every operation ends', endedAt, `${verb} ${token}`);
    if (!counts || !['send', 'edit'].includes(verb)) continue;
    const shares = actors.map((id) => journal.find(token, id));
    const commits = shares.flatMap(({ work }) => commitsOf(work));
    const name = `${verb} ${token} ${selector}: ${JSON.stringify(counts)}, and ${commits.length} applied`;
    // An erasure also removes what tells a repeated request that it was applied.
    const provable = commits.filter(
      ({ life }) =>
        (life.endedAt ?? Infinity) > endedAt! || operated(['erase'], life.id, startedAt).length === 0,
    );
    const done = commits.filter(({ version }) => version.at <= endedAt!);
    must(
      'a bulk operation counts what it has applied',
      counts.succeeded - (counts.unconfirmed ?? 0) <= done.length &&
        provable.length <= counts.succeeded + counts.failed,
      name,
    );
    must(
      'a bulk operation with a failure has failed',
      counts.phase !== 'Succeeded' || counts.failed === 0,
      name,
    );
    for (const { life, before, version } of counts.failed === 0 && !counts.unconfirmed ? commits : []) {
      // A commit can also have the work that made the actor match.
      const matches =
        before && ([before, version].some(MATCHES[selector]!) || wasIdle(verb, selector, life, version.at));
      must('a bulk operation changes only what matches', matches, name);
    }
  }

  for (const { name, id, startedAt, endedAt, tokens } of journal.reads)
    for (const piece of pieces.filter(({ work }) => work.to === id)) {
      const { work, answer, answeredAt } = piece;
      const commit = commitsOf(work)[0];
      const isRead = tokens.includes(work.token);
      if (isRead)
        must(
          'a read has only committed work',
          commit && commit.version.at <= endedAt,
          `${name}: ${nameOf(piece)}`,
        );
      // An edit has no entry in the log. Only a replica that answers can compute a machine's status from it.
      const lacksStatus =
        kindOf(id) === 'Job' && /get|list/.test(name) && isDisturbed(piece.startedAt, answeredAt);
      if (work.via.includes('edit') && (name === 'readLog' || lacksStatus)) continue;
      if (
        answer === 'applied' &&
        answeredAt! < startedAt &&
        commit &&
        (commit.life.endedAt ?? Infinity) > endedAt
      )
        must('a read has all acknowledged work', isRead, `${name}: ${nameOf(piece)}`);
    }

  for (const { at, running } of has('concurrency') ? journal.overlaps : []) {
    const kind = kindOf(running[0]!.to);
    const mayDeadlock = pieces.some(
      ({ work, startedAt }) => startedAt <= at && AWAITED.includes(work.via) && kindOf(work.to) === kind,
    );
    const mayFree = mayDeadlock || has('releaseWhileWaiting');
    // No probe follows an app's handles, so a wait through them that stands still counts as a deadlock.
    const isStalled = (work: Work) => waitsFor(work, ["app's handle"]) && at - runsOf(work)[0]! >= 10_000;
    const holders = running.filter((work) => !(mayFree && waitsFor(work, AWAITED)) && !isStalled(work));
    must('concurrency is a limit', holders.length <= CONCURRENCY, `${holders.map(({ token }) => token)}`);
  }

  for (const error of journal.uncaught) must('a late use of a scope cannot end the process', false, error);
  for (const advice of journal.badAdvice) must('an advised command does what it says', false, advice);
  for (const { sort, reason, message, needsReview } of rest.failures)
    must('after the fix and retry, no failure is left', needsReview, `${sort} ${reason}: ${message}`);
  for (const id of has('projection') ? plan.actors : []) {
    const life = livesOf(id).find(({ endedAt }) => endedAt === undefined);
    const stored = life && Object.keys(last(life).applied).sort();
    must('a projection has the last state', `${rest.projected.get(id)?.sort()}` === `${stored}`, id);
  }
  return violations;
}
