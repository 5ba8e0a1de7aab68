// What the errors of a write's attempts prove: single cases, and seeded runs against a model of the network and an actor.
import { Attempts } from '../../../messaging/attempts.ts';
import { seededRandom } from '../../../messaging/memory/seeded-random.ts';
import { appliedWithoutResult, asFinal } from '../../../messaging/outcome.ts';
import { ERRORS, type ErrorCode, TroupeError } from '../../../schemas/errors.ts';

const error = (code: ErrorCode) => new TroupeError(code, code.toLowerCase());

function after(...errors: TroupeError[]): Attempts {
  const attempts = new Attempts();
  for (const one of errors) {
    attempts.begin();
    attempts.failed(one);
  }
  return attempts;
}

test.each([
  [['CONFLICT'], 'notApplied', 'CONFLICT'],
  [['UNAVAILABLE', 'TOO_MANY_REQUESTS', 'NO_HOST'], 'notApplied', 'NO_HOST'],
  [['TIMEOUT'], 'unknown', 'TIMEOUT'],
  [['INTERNAL'], 'unknown', 'INTERNAL'],
  [['TIMEOUT', 'CONFLICT'], 'unknown', 'TIMEOUT'],
  [['TIMEOUT', 'UNAVAILABLE', 'UNAVAILABLE'], 'unknown', 'TIMEOUT'],
  [['INTERNAL', 'NOT_FOUND'], 'unknown', 'TIMEOUT'],
] as const)('after the errors %j, the outcome is %s and the caller gets %s', (codes, outcome, reported) => {
  const errors = codes.map(error);
  const attempts = after(...errors);
  expect(attempts.outcomeOf(errors.at(-1)!)).toBe(outcome);
  expect(attempts.errorFor(errors.at(-1)!).code).toBe(reported);
});

test.each([
  ['rejected', asFinal(error('CONFLICT'))],
  ['applied', appliedWithoutResult('its result is lost')],
])('a stored outcome, %s, holds even after a timeout', (outcome, stored) => {
  const attempts = after(error('TIMEOUT'), stored);
  expect(attempts.outcomeOf(stored)).toBe(outcome);
  expect(attempts.errorFor(stored)).toBe(stored);
});

test('every attempt of a resumed write is a retry, and a rejection that is not stored proves nothing', () => {
  const attempts = Attempts.resumed();
  expect(attempts.begin()).toBe(true);
  attempts.failed(error('CONFLICT'));
  expect(attempts.outcomeOf(error('CONFLICT'))).toBe('unknown');
  expect(attempts.begin()).toBe(true);
});

test('an attempt is alone once the other one has changed nothing', () => {
  const attempts = new Attempts();
  expect([attempts.begin(), attempts.isAlone]).toEqual([false, true]);
  expect([attempts.begin(), attempts.isAlone]).toEqual([true, false]);
  attempts.changedNothing();
  expect([attempts.isAlone, attempts.mayBeApplied]).toEqual([true, true]);
});

interface Copy {
  readonly isRetry: boolean;
  /** The actor's error, once the copy has arrived. */
  reply?: TroupeError;
  /** The error that the sender got, once it has stopped waiting. */
  result?: TroupeError;
}

/** An actor stores what it applies, but a rejection only for a retry. Its state changes, so it can accept a later copy. */
class Actor {
  applied = 0;
  #stored: TroupeError | undefined;

  receive(copy: Copy, draw: number): void {
    if (draw < 0.25) copy.reply = error('UNAVAILABLE');
    else if (this.#stored) copy.reply = this.#stored;
    else if (draw < 0.7) {
      if (copy.isRetry) this.#stored = asFinal(error('CONFLICT'));
      copy.reply = this.#stored ?? error('CONFLICT');
    } else {
      this.applied += 1;
      this.#stored = appliedWithoutResult('its result is lost');
      copy.reply = draw < 0.8 ? error('INTERNAL') : this.#stored;
    }
  }
}

/** Sends overlapping copies, which are delayed, reordered or time out. The sender stops at a random error. */
function simulate(seed: number) {
  const random = seededRandom(seed);
  const pick = (from: Copy[]) => (from.length > 0 ? from[random.below(from.length)] : undefined);
  const [attempts, actor, copies] = [new Attempts(), new Actor(), [] as Copy[]];
  const isRefused = ({ result }: Copy) => result?.code === 'UNAVAILABLE' || result?.code === 'CONFLICT';
  let last: TroupeError | undefined;
  while (!last) {
    const draw = random.next();
    const arriving = pick(copies.filter(({ reply }) => !reply));
    const awaited = pick(copies.filter(({ result }) => !result));
    if (!awaited || draw < 0.15) {
      const isRetry = attempts.begin();
      if (isRetry !== !copies.every(isRefused)) throw new Error(`seed ${seed}: isRetry is ${isRetry}`);
      copies.push({ isRetry });
    } else if (arriving && draw < 0.7) actor.receive(arriving, random.next());
    else {
      awaited.result = awaited.reply && random.next() < 0.8 ? awaited.reply : error('TIMEOUT');
      attempts.failed(awaited.result);
      if (random.next() < 0.4) last = awaited.result;
    }
  }
  const [outcome, reported] = [attempts.outcomeOf(last), attempts.errorFor(last)];
  // The remaining copies arrive after the caller has its error, and the actor would accept each one.
  for (const copy of copies) if (!copy.reply) actor.receive(copy, 0.9);
  return { outcome, reported, applied: actor.applied, isEachRefused: copies.every(isRefused) };
}

test('a write that is reported as not applied is never applied, and a proven outcome is never reported as unknown', () => {
  const runs = Array.from({ length: 2_000 }, (_, seed) => ({ seed, ...simulate(seed) }));
  const wrong = runs.filter(({ outcome, reported, applied, isEachRefused }) => {
    const { http } = ERRORS[reported.code];
    const saysNotApplied = http < 500 || http === 503;
    if (saysNotApplied !== (outcome === 'rejected' || outcome === 'notApplied')) return true;
    if (outcome === 'unknown') return isEachRefused;
    return applied !== (saysNotApplied ? 0 : 1);
  });
  expect(wrong).toEqual([]);
  expect(new Set(runs.map(({ outcome, applied }) => `${outcome} ${applied}`))).toEqual(
    new Set(['applied 1', 'rejected 0', 'notApplied 0', 'unknown 0', 'unknown 1']),
  );
});
