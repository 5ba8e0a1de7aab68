// The auditor accepts each documented exception to its rules, and finds a bug that is planted beside it.
import { audit } from '../../support/audit/auditor.ts';
import type { Journal } from '../../support/audit/journal.ts';
import { planOf, type Work } from '../../support/audit/plan.ts';
import { runInMemory } from '../../support/audit/run.ts';
import { timelineOf } from '../../support/audit/shrink.ts';

const NO_END = 'accepted work has an end that somebody can see';

function work(token: string, via: string, fields: Partial<Work> = {}): Work {
  return { token, via, to: 'w1', place: 'handler', conduct: 'succeed', ms: 50, delayMs: 1, ...fields };
}

/** `timeline` has the steps by their second. */
async function cleanRun(options: string[], timeline: Record<number, Work>): Promise<Journal> {
  const steps = Object.entries(timeline).map(([second, one]) => ({
    atMs: Number(second) * 1_000,
    name: one.via,
    work: one,
    selector: 'all',
  }));
  const result = await runInMemory({ ...planOf(1), actors: ['w1', 'w2'], options, steps });
  expect(result.violations.length > 0 ? timelineOf(result) : '').toBe('');
  return result.journal;
}

const violatedRules = (journal: Journal): string[] => audit(journal).map(({ rule }) => rule);

describe('a repeated request that is both accepted and declined', () => {
  test('must not be applied if the error came last', async () => {
    const journal = await cleanRun(['rerunFailed'], {
      0: work('t1', 'repeated request ID', { conduct: 'throw', ms: 22_000, delayMs: 8_000 }),
      1: work('t2', 'ask', { to: 'w2' }),
    });
    journal.find('t1', 'w1').commits.push(...journal.find('t2', 'w2').commits);
    expect(violatedRules(journal)).toEqual(['declined work is never applied']);
  });

  test('must have an end if it was accepted after the error', async () => {
    const body = [{ token: 's2', form: 'flaky I/O', calls: [], failsOn: [1] }];
    const journal = await cleanRun(['rerunFailed'], {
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
