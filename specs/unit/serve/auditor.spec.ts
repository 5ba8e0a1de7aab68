// The auditor accepts each documented exception to its rules, and finds a bug that is planted beside it.
import { Confirmations } from '../../../actors/machines/handlers/confirmations.ts';
import { App } from '../../../library/actors/app.ts';
import { audit } from '../../support/audit/auditor.ts';
import type { Journal } from '../../support/audit/journal.ts';
import { planOf, type Work } from '../../support/audit/plan.ts';
import { runInMemory } from '../../support/audit/run.ts';
import { timelineOf } from '../../support/audit/shrink.ts';

const NO_END = 'accepted work has an end that somebody can see';
const OTHER_STATE = 'work runs again only on the state that it started from';

function work(token: string, via: string, fields: Partial<Work> = {}): Work {
  return { token, via, to: 'w1', place: 'handler', conduct: 'succeed', ms: 50, delayMs: 1, ...fields };
}

/** `timeline` has the steps by their second. */
function runOf(options: string[], timeline: Record<number, Work>) {
  const steps = Object.entries(timeline).map(([second, one]) => ({
    atMs: Number(second) * 1_000,
    name: one.via,
    work: one,
    selector: 'all',
  }));
  return runInMemory({ ...planOf(1), actors: ['w1', 'w2'], options, steps });
}

async function cleanRun(options: string[], timeline: Record<number, Work>): Promise<Journal> {
  const result = await runOf(options, timeline);
  expect(result.violations.length > 0 ? timelineOf(result) : '').toBe('');
  return result.journal;
}

const violatedRules = (journal: Journal): string[] => audit(journal).map(({ rule }) => rule);

describe('a repeated request that is both accepted and declined', () => {
  test('must not be applied if the error came last', async () => {
    const journal = await cleanRun([], {
      0: work('t1', 'repeated request ID', { conduct: 'throw', ms: 22_000, delayMs: 8_000 }),
      1: work('t2', 'ask', { to: 'w2' }),
    });
    journal.find('t1', 'w1').commits.push(...journal.find('t2', 'w2').commits);
    expect(violatedRules(journal)).toEqual(['declined work is never applied']);
  });

  test('must have an end if it was accepted after the error', async () => {
    const body = [{ token: 's2', form: 'flaky I/O', calls: [], failsOn: [1] }];
    const journal = await cleanRun([], {
      0: work('t1', 'repeated request ID', { conduct: 'slow', delayMs: 1_000, body }),
    });
    // The rerun is lost before it starts.
    Object.assign(journal.find('t1', 'w1'), { commits: [], wasErrorSeen: true });
    expect(violatedRules(journal)).toEqual([NO_END]);
  });
});

describe('an unawaited call of a handler that throws to its caller', () => {
  function runWith(call: Partial<Work>): Promise<Journal> {
    const body = [{ token: 's2', form: 'no await', calls: [work('t3', 'call', { to: 'w2', ...call })] }];
    return cleanRun([], { 0: work('t1', 'ask', { conduct: 'throw', ms: 1_000, body }) });
  }

  test('needs no entry if it has failed first', async () => {
    const journal = await runWith({ conduct: 'throw' });
    expect(journal.find('t3', 'w2')).toMatchObject({ commits: [], excuse: 'failed with its caller' });
  });

  test.each(['slow', 'throw late'])('must not be lost if it ends later: %s', async (conduct) => {
    const journal = await runWith({ conduct });
    const { commits, runs } = journal.find('t3', 'w2');
    // Its first run leaves neither a commit nor an entry.
    expect(commits.splice(0)).toHaveLength(1);
    runs.splice(1);
    journal.rest.letters = [];
    expect(violatedRules(journal)).toEqual([NO_END]);
  });

  test('must not be lost if that caller is another handler, or after a fault', async () => {
    const late = work('t3', 'call', { to: 'w3', conduct: 'throw late' });
    const body = [{ token: 's4', form: 'no await', calls: [late] }];
    const next = work('t2', 'call', { to: 'w2', conduct: 'throw', body });
    const journal = await cleanRun([], { 0: work('t1', 'ask', { next }), 30: work('t5', 'freeze') });
    const { commits, runs } = journal.find('t3', 'w3');
    commits.splice(0);
    runs.splice(1);
    journal.rest.letters = [];
    expect(violatedRules(journal)).toEqual([NO_END]);
  });
});

test('a hanging call that the last run does not make needs no entry only if it has timed out [long]', async () => {
  const body = [
    { token: 's2', form: 'flaky I/O', calls: [], failsOn: [1] },
    { token: 's3', form: 'catch and throw', calls: [work('t4', 'call', { to: 'w2', conduct: 'hang' })] },
  ];
  const journal = await cleanRun(['retry policy', 'endless policy'], {
    0: work('t1', 'ask', { ms: 0, body }),
  });
  journal.find('t4', 'w2').runs[0]!.failedAt = undefined;
  expect(violatedRules(journal)).toEqual([NO_END]);
});

test('a timer whose method a rollback has removed outlasts cancel only if it was due before', async () => {
  const journal = await cleanRun(['renamed method'], {
    0: work('t1', 'rolling update'),
    5: work('t2', 'ask', { next: work('t3', 'timer', { place: 'one step', delayMs: 30_000 }) }),
    15: work('t4', 'rolling update'),
    90: work('t5', 'ask', { extra: 'cancel timer' }),
  });
  expect(journal.letters[0].message).toContain('a deploy has removed the method');
  for (const letter of journal.letters) letter.storedAt = journal.now();
  expect(violatedRules(journal)).toEqual(['a cancelled timer makes no call']);
});

const awaiting = (call: Work) => [{ token: 's9', form: 'await', calls: [call] }];

describe('a handler that has failed after a call, and whose actor is then deleted', () => {
  const body = awaiting(work('t3', 'call with a key', { to: 'w2' }));
  const fromInitial = { 1: work('t2', 'send', { conduct: 'throw', body }), 5: work('t4', 'delete') };
  const fromState = { 0: work('t1', 'ask'), ...fromInitial };

  test('runs again if it has started from the initial state', async () => {
    const journal = await cleanRun([], fromInitial);
    expect(journal.find('t2', 'w1').commits).toHaveLength(1);
  });

  test.each<[string, (journal: Journal) => unknown]>([
    ['its actor still exists', ({ lives }) => delete lives[0]!.endedAt],
    ['its state was the initial one', ({ lives }) => lives[0]!.versions.splice(1)],
    ['the list does not show it', ({ rest }) => rest.failures.splice(0)],
  ])('must not be left undone if %s', async (_, plant) => {
    const journal = await cleanRun([], fromState);
    plant(journal);
    expect(violatedRules(journal)).toContain(NO_END);
  });

  test('is left undone beside a later actor with another state only because of its call', async () => {
    const journal = await cleanRun([], { ...fromInitial, 10: work('t5', 'ask') });
    journal.find('t2', 'w1').runs[0]!.calls.clear();
    expect(violatedRules(journal)).toEqual([NO_END]);
  });

  test('reads the amount of a later actor only if an operator names its dead letter', async () => {
    const journal = await cleanRun([], { ...fromState, 10: work('t5', 'redeliver') });
    const piece = journal.find('t2', 'w1');
    expect(piece.runs.slice(0, 2)).toMatchObject([{ amount: 1 }, { amount: 0 }]);
    piece.redeliveredAt = undefined;
    expect(violatedRules(journal)).toEqual([OTHER_STATE]);
  });
});

test.each<[string, (journal: Journal) => unknown]>([
  ['it has not failed', (journal) => delete journal.find('t3', 'w2').runs[0]!.failedAt],
  ['that handler is not listed', ({ rest }) => rest.letters.splice(0)],
])('the call of a deleted handler must not be left undone if %s', async (_, plant) => {
  const body = awaiting(work('t3', 'call', { to: 'w2', conduct: 'throw late' }));
  const journal = await cleanRun([], {
    0: work('t1', 'ask'),
    1: work('t2', 'send', { body }),
    5: work('t4', 'delete'),
  });
  plant(journal);
  expect(audit(journal)).toContainEqual({ rule: NO_END, detail: expect.stringMatching(/^t3 /) });
});

test('a partly applied callee is left undone by the retry of its caller only if its actor is gone', async () => {
  const inner = awaiting(work('t4', 'call', { to: 'w3' }));
  const body = awaiting(work('t3', 'call', { to: 'w2', conduct: 'throw', body: inner }));
  const journal = await cleanRun([], {
    0: work('t1', 'ask', { to: 'w2' }),
    1: work('t2', 'send', { body }),
    5: work('t5', 'delete', { to: 'w2' }),
  });
  delete journal.lives[0]!.endedAt;
  expect(violatedRules(journal)).toEqual([NO_END]);
});

test("a client's repeat runs on a later actor only if no call was applied", async () => {
  const body = awaiting(work('t3', 'call', { to: 'w2', conduct: 'refuse' }));
  const journal = await cleanRun([], {
    0: work('t1', 'ask'),
    1: work('t2', 'repeated request ID', { delayMs: 8_000, body }),
    5: work('t4', 'delete'),
  });
  expect(journal.find('t2', 'w1').runs).toMatchObject([{ amount: 1 }, { amount: 0 }]);
  journal.find('t3', 'w2').commits.push(...journal.find('t1', 'w1').commits);
  expect(violatedRules(journal)).toContain(OTHER_STATE);
});

test('a handler without a state or a call is left undone only after a deletion', async () => {
  const journal = await cleanRun(['expireAfter'], {
    0: work('t1', 'send', { conduct: 'slow' }),
    5: work('t2', 'delete'),
  });
  journal.operations.splice(0);
  expect(violatedRules(journal)).toEqual([NO_END]);
});

describe('the command that `failures` advises [long]', () => {
  test('finishes a handler whose policy keeps getting the exception of a call', async () => {
    const body = awaiting(work('t2', 'call', { to: 'w2', conduct: 'throw' }));
    const journal = await cleanRun(['endless policy'], { 0: work('t1', 'send', { body }) });
    expect(journal.find('t1', 'w1').commits).toHaveLength(1);
    expect(journal.lines.join()).toContain('troupe actor retry wallets --cause');
  });

  test.each([
    ['throw', 'troupe actor retry wallets --cause 00000000', 'leaves the failure'],
    ['refuse', 'troupe actor redeliver --field-selector spec.code=GONE', 'omits a dead letter'],
    ['refuse', 'troupe actor retry wallets --cause 00000000', 'does not suit'],
  ])('is a violation after a %s if it is `%s`', async (conduct, command, problem) => {
    const { failures } = App.prototype;
    const spy = jest.spyOn(App.prototype, 'failures').mockImplementation(async function (this: App) {
      return (await failures.call(this)).map((failure) => ({ ...failure, command }));
    });
    const { violations } = await runOf([], { 0: work('t1', 'send', { conduct }) }).finally(() =>
      spy.mockRestore(),
    );
    expect(violations).toContainEqual({
      rule: 'an advised command does what it says',
      detail: expect.stringContaining(problem),
    });
  });
});

describe('the failed call of an actor that is deleted while it confirms the error', () => {
  const ask = work('t3', 'askActor', { to: 'w2', conduct: 'throw', ms: 1_000 });
  const body = [{ token: 's2', form: 'await', calls: [ask] }];

  async function runWithDeletion(): Promise<Journal> {
    const { confirm } = Confirmations.prototype;
    const spy = jest.spyOn(Confirmations.prototype, 'confirm').mockImplementation(async function (
      this: any,
      ...args
    ) {
      const reply = await confirm.apply(this, args);
      await this.owner.host.world.clock.sleep(800);
      return reply;
    });
    return cleanRun([], {
      0: work('t1', 'send', { to: 'j1', place: 'asking', body }),
      1.5: work('t4', 'delete', { to: 'j1' }),
    }).finally(() => spy.mockRestore());
  }

  test('needs no entry', async () => {
    const journal = await runWithDeletion();
    expect(journal.find('t3', 'w2')).toMatchObject({
      commits: [],
      excuse: 'caller deleted while confirming',
    });
  });

  const runOfCall = (journal: Journal) => journal.find('t3', 'w2').runs[0]!;

  test.each<[string, (journal: Journal) => unknown]>([
    ['it has not failed', (journal) => delete runOfCall(journal).failedAt],
    ['it has failed after the deletion', (journal) => (runOfCall(journal).failedAt! += 1_000)],
    ['it has failed long before the deletion', (journal) => (runOfCall(journal).failedAt! -= 2_000)],
    ['its caller still exists', ({ lives }) => delete lives.find(({ id }) => id === 'j1')!.endedAt],
  ])('must not be lost if %s', async (_, plant) => {
    const journal = await runWithDeletion();
    plant(journal);
    expect(audit(journal)).toContainEqual({ rule: NO_END, detail: expect.stringMatching(/^t3 /) });
  });
});
