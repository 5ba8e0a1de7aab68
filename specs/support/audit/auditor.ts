// The specification: every piece of work has one end, which agrees with all that its sender was told. It is applied
// once, not applied, kept in the list of failures, cancelled, or ended with its actor. This file imports nothing of Troupe.
import { type Answer, type Journal, type Life, type Piece, tokenOf, type Version } from './journal.ts';
import { kindOf, type Work } from './plan.ts';

export const CONCURRENCY = 1;
export const IDLE_MS = 100_000;

/** How long a fault can outlast its end, until every shard has an owner again. */
const TAKEOVER_MS = 8_000;
const MINUTE_MS = 60_000;
const AWAITED = ['call', 'call with a key', 'askActor', 'effect asks', "app's handle"];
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
const nameOf = ({ work }: Piece) =>
  `${work.token} (${work.via} to ${work.to}, ${work.place}, ${work.conduct})`;

/** Returns the violations, each as its rule and an example. */
export function audit(journal: Journal): { rule: string; detail: string }[] {
  const { plan, pieces, lives, operations, rest } = journal;
  const violations: { rule: string; detail: string }[] = [];
  const must = (rule: string, holds: unknown, detail: string) => holds || violations.push({ rule, detail });
  const has = (option: string) => plan.options.includes(option);
  const livesOf = (id: string) => lives.filter((life) => life.id === id);
  const isDisturbed = (start: number, end = start) =>
    journal.disturbances.some(({ from, to }) => from <= end && start <= to + TAKEOVER_MS);
  const runsOf = ({ token, to }: Work) => journal.find(token, to).runsAt;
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
      .find(Boolean);
    return stored ?? (AWAITED.includes(work.via) ? 'unknown' : sender ? 'accepted' : 'declined');
  }

  /** A request ID is forgotten after two minutes by default, and with an erasure. Its repeat is then new work. */
  function mayRepeat({ work, parent, startedAt }: Piece): boolean {
    const sender = parent && journal.find(parent.token, parent.to);
    if (sender && (mayRepeat(sender) || isNewCall(sender))) return true;
    const hasId = /request ID|page|app's handle/.test(work.via);
    return (
      (hasId && operated(['erase'], work.to, startedAt).length > 0) ||
      (work.via === "app's handle" &&
        !has('requestIds') &&
        runsOf(parent!).at(-1)! - runsOf(parent!)[0]! > MINUTE_MS)
    );
  }

  /** A call whose error its caller has got has ended. If a retry makes it again after a deletion, it is new work. */
  function isNewCall({ work, parent, wasErrorSeen, startedAt, runsAt }: Piece): boolean {
    if (!parent) return false;
    const ends = [work.to, parent.to].flatMap(livesOf).map(({ endedAt }) => endedAt ?? Infinity);
    const hasNewActor = ends.some((at) => at >= startedAt && at <= runsAt.at(-1)!);
    return wasErrorSeen === true && hasNewActor;
  }

  function hasEndedWithActor({ work, parent, startedAt }: Piece): boolean {
    const stored = new RegExp(`token\\\\?":\\\\?"${work.token}\\b`);
    const wasStoredIn = (life?: Life) => life?.endedAt !== undefined && stored.test(life.lastRecords);
    const sender = parent && commitsOf(parent)[0]?.life;
    if (parent?.to === work.to && sender?.endedAt !== undefined) return true;
    // A `cancel` that stops a machine ends its timers.
    const isOfMachine = DELAYED.includes(work.via) && kindOf(parent!.to) === 'Job';
    if (isOfMachine && wasCancelled(parent!.to, startedAt)) return true;
    // Only a forced deletion drops an outbox, and only an erasure drops dead letters.
    const losesSends =
      DELAYED.includes(work.via) || operated(['forceDelete'], parent?.to, startedAt).length > 0;
    const isErased = [work.to, parent?.to].some((id) => operated(['erase'], id, startedAt).length > 0);
    const holders = work.conduct === 'refuse' && has('onRefused') ? [work.to, parent?.to ?? ''] : [work.to];
    return holders.flatMap(livesOf).some(wasStoredIn) || (losesSends && wasStoredIn(sender)) || isErased;
  }

  /** A process that dies just after it has got the error cannot tell anybody, and no protocol can change that. */
  function hasGotError({ work, error, wasErrorSeen, answeredAt, ranUntil = Infinity }: Piece): boolean {
    if (wasErrorSeen || /the call has failed(?!.*has expired)/.test(error?.message)) return true;
    if (work.conduct === 'succeed' || ranUntil > (answeredAt ?? Infinity)) return false;
    if (['dying client', 'closed HTTP request'].includes(work.via)) return true;
    // For these, that process is a replica.
    return ['from a replica', 'NATS', "app's handle"].includes(work.via) && isDisturbed(ranUntil);
  }

  /** After the last `retry`, only a refusal, or what `outbox.failed` has reported, may be kept. */
  const isListed = ({ work }: Piece) =>
    (work.conduct === 'refuse' || (has('outbox.failed') && /send/.test(work.via))) &&
    rest.letters.some(
      ({ spec }) =>
        tokenOf(spec) === work.token &&
        rest.failures.some(
          ({ reason, samples }) =>
            [spec.code, spec.final].includes(reason) && samples.some(({ id }: any) => id === work.to),
        ),
    );

  for (const piece of pieces) {
    const { work, parent, keys, error, startedAt, answeredAt = Infinity, patienceMs } = piece;
    const commits = commitsOf(work);
    const [commit] = commits;
    const answer = answerTo(piece);
    const name = `${nameOf(piece)}, told ${answer}${error ? `: ${error.code} ${error.message}` : ''}`;
    if (!mayRepeat(piece)) {
      must('work is applied at most once', commits.length <= 1, name);
      must('work keeps its idempotency key', keys.size <= 1 || isNewCall(piece), `${name}: ${[...keys]}`);
      if (answer === 'declined') must('declined work is never applied', !commit, name);
      // The dead letter of a timer that has failed outlasts `cancel`.
      if (answer === 'cancelled' && work.conduct === 'succeed')
        must('a cancelled timer makes no call', !commit, name);
    }
    if (answer === 'applied')
      must('acknowledged work is applied', commit && commit.version.at <= answeredAt, name);
    if (
      !commit &&
      (answer === 'accepted' || (answer === 'unknown' && keys.size > 0 && !hasGotError(piece)))
    ) {
      // A Job's own code, or the operator, can give its invocation up.
      const isGivenUp = livesOf(work.to).some((life) => last(life).answers[work.token] === 'cancelled');
      const hasEnd = isListed(piece) || piece.wasDiscarded || isGivenUp || hasEndedWithActor(piece);
      must('accepted work has an end that somebody can see', hasEnd, name);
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
        hasEndedWithActor(piece);
      if (error && !hasReason)
        must('a call gives up only at its timeout', answeredAt - startedAt >= patienceMs * 0.8, name);
    }
    if (commit && DELAYED.includes(work.via) && !mayRepeat(piece)) {
      const [set] = commitsOf(parent!);
      if (OWN_TIMERS.includes(work.via)) must('a timer ends with its actor', set?.life === commit.life, name);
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
        !work.next &&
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
    const isStalled = (work: Work) => work.next?.via === "app's handle" && at - runsOf(work)[0]! >= 10_000;
    const holders = running.filter(
      (work) => !(mayFree && AWAITED.includes(work.next?.via ?? '')) && !isStalled(work),
    );
    must('concurrency is a limit', holders.length <= CONCURRENCY, `${holders.map(({ token }) => token)}`);
  }

  for (const { sort, reason, message, needsReview } of rest.failures)
    must('after the fix and retry, no failure is left', needsReview, `${sort} ${reason}: ${message}`);
  for (const id of has('projection') ? plan.actors : []) {
    const life = livesOf(id).find(({ endedAt }) => endedAt === undefined);
    const stored = life && Object.keys(last(life).applied).sort();
    must('a projection has the last state', `${rest.projected.get(id)?.sort()}` === `${stored}`, id);
  }
  return violations;
}
