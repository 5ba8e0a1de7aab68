// No mistake in a test of `startLab` lets a system with a bug pass, and the correct twin passes with default options.
import assert from 'node:assert/strict';
import fs, { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { runInThisContext } from 'node:vm';
import { type LabOptions, NoAnswerError, type TestError } from '../../../../lab/index.ts';
import { machinelessLab } from '../../../support/machineless-lab.ts';

const report = mkdtempSync(join(tmpdir(), 'troupe-mistakes-'));
const read = (name: string) => readFileSync(join(report, name), 'utf8');
afterAll(() => rmSync(report, { recursive: true }));
afterEach(() => jest.restoreAllMocks());

const PAUSE = { type: 'pod-pause', target: 'db', duration: '1s' } as const;
const refused = () => Promise.reject(Object.assign(new Error('connect'), { code: 'ECONNREFUSED' }));
const notFound = async () => new Response(null, { status: 404 });
/** A forgotten `await` also gives an unhandled rejection, which the verdict must not need. */
const forget = (promise: Promise<unknown>): void => void promise.catch(() => {});

/** The store does not answer during a fault. With the bug, it then forgets its rows, and its cache is wrong meanwhile. */
function startSystem(hasBug: boolean, options?: LabOptions) {
  const { lab, clock, faults, set, warnings } = machinelessLab(options);
  set('Pod', 'db');
  const rows: { n: number; healed: number }[] = [];
  const ask = async <Reply>(reply: () => Reply): Promise<Reply> => {
    await clock.sleep(5);
    return faults.inForce > 0 ? refused() : reply();
  };
  const add = (n: number) => ask(() => rows.push({ n, healed: faults.healed }));
  const read = () => ask(() => rows.flatMap(({ n, healed }) => (hasBug && healed < faults.healed ? [] : n)));
  const total = () => ask(() => (hasBug && faults.healed > 0 ? 9_997 : 10_000));
  const cached = async () => (hasBug && faults.inForce > 0 ? 9_997 : 10_000);
  return { lab, clock, warnings, add, read, total, cached };
}

type System = ReturnType<typeof startSystem>;
type Test = (system: System) => Promise<unknown>;

/** The test catches every error, so only the end of the lab can fail it. */
async function run(test: Test, hasBug: boolean, options?: LabOptions) {
  const system = startSystem(hasBug, options);
  await system.clock.until(test(system).catch(() => {}));
  const stopped = system.lab.stop().catch((one) => one);
  await system.clock.advance(100);
  const error = (await stopped) as TestError | undefined;
  return { error, verdict: error ? error.report.verdict : 'passed', warnings: system.warnings() };
}

function writing(change: (system: System) => object = () => ({}), fault: object = PAUSE): Test {
  return async (system) => {
    const { lab, add, read } = system;
    const writes = lab.writes({ add, read, waitMs: 2_000, ...change(system) });
    await writes.acknowledged(5);
    await lab.run(fault as never);
    await writes.check();
  };
}

function checking(rule: (system: System) => unknown): Test {
  return async (system) => {
    await system.lab.run(PAUSE);
    await system.lab.check('total', () => rule(system), { waitMs: 2_000 });
  };
}

function repeating(rule: (system: System) => unknown, options = {}): Test {
  return async (system) => {
    const check = system.lab.keepChecking('total', () => rule(system), options);
    await system.lab.run(PAUSE);
    await check.stop();
  };
}

const holds = async ({ total }: System) => assert.equal(await total(), 10_000);
const holdsInCache = async ({ cached }: System) => assert.equal(await cached(), 10_000);
const throwsInCache = async ({ cached }: System) => {
  const total = await cached();
  if (total !== 10_000) throw new Error(`the total is ${total}`);
};

describe.each<[string, Test, string, string]>([
  ['writes', writing(), 'writes:writes', 'acknowledged writes lost'],
  ['a check', checking(holds), 'check:total', '9997'],
  ['a repeated check', repeating(holdsInCache), 'check:total', '9997'],
  ['a repeated check that throws', repeating(throwsInCache), 'check:total', 'total: the total is 9997'],
])('a correct test with %s', (_, test, name, message) => {
  it('fails the bug, and stop shows the error that the test has caught', async () => {
    const { error, verdict } = await run(test, true);
    expect([verdict, error!.name]).toEqual(['failed', 'TestError']);
    expect(error!.message).toContain(message);
    expect(error!.message).toContain(`"${name}"`);
  });

  it('passes the bug only if it accepts that one', async () => {
    expect(await run(test, true, { accept: [name] })).toMatchObject({ verdict: 'passed', warnings: [] });
    expect(await run(test, true, { accept: [`${name}-2`] })).toMatchObject({ verdict: 'failed' });
    expect(await run(test, true, { strict: false })).toMatchObject({ verdict: 'failed' });
  });

  it.each([1, 2, 3])('passes the correct twin with the seed %i', async (seed) => {
    expect(await run(test, false, { seed })).toEqual({ error: undefined, verdict: 'passed', warnings: [] });
  });
});

const MISTAKES: [mistake: string, test: Test, verdict: string, message: string][] = [
  ['a wrong name', writing(undefined, { ...PAUSE, target: 'bd' }), 'untested', 'among Pod default/db'],
  [
    'a wrong selector',
    writing(undefined, { ...PAUSE, target: { selector: 'a=b' } }),
    'untested',
    'hit nothing',
  ],
  ['a wrong type', writing(undefined, { ...PAUSE, type: 'pause' }), 'untested', 'a step was refused'],
  ['an undefined read', writing(() => ({ read: undefined })), 'untested', 'no fault'],
  ['a wrong port for add', writing(() => ({ add: refused })), 'failed', '0 of 5 writes were acknowledged'],
  ['a wrong path for add', writing(() => ({ add: notFound })), 'failed', 'last error: status 404'],
  ['an add that returns ok', writing(() => ({ add: async () => false })), 'failed', 'resolved to false'],
  ['an add without a promise', writing(() => ({ add() {} })), 'failed', 'must return a promise'],
  ['a wrong port for read', writing(() => ({ read: refused })), 'failed', 'no read succeeded'],
  ['a wrong path for read', writing(() => ({ read: notFound })), 'failed', 'must return an array'],
  ['a wrong port in a rule', checking(refused), 'failed', 'did not answer within'],
  ['a wrong path in a rule', checking(notFound), 'failed', 'the check returned status 404'],
  [
    'a wrong path in one of two requests',
    checking(() => Promise.all([1, notFound()])),
    'failed',
    'status 404',
  ],
  ['a thrown Response', checking(async () => Promise.reject(await notFound())), 'failed', 'status 404'],
  ['a wrong field', checking(async ({ total }) => Object(await total()).a.b), 'failed', "reading 'b'"],
  ['a rule that is not called', checking(() => holds), 'untested', 'returned a function'],
  [
    'a rule that returns its offenders',
    checking(() => [1]),
    'untested',
    'total: the check returned an array',
  ],
  ['a rule that returns a count', checking(({ total }) => total()), 'untested', 'returned a number'],
  ['a rule that returns a count of 0', checking(() => 0), 'untested', 'returned a number'],
  ['a repeated rule that returns a row', repeating(() => ({ n: 1 })), 'untested', 'returned an object'],
  [
    'a count that rounds to 0',
    writing(undefined, { ...PAUSE, count: '25%' }),
    'untested',
    'rounds down to 0',
  ],
  ['an error that is returned', checking(() => new Error('wrong')), 'failed', 'total: wrong'],
  ['a rule that always waits', checking(() => Promise.reject(new NoAnswerError('503'))), 'failed', '503'],
  ['a repeated check that gets no answer', repeating(refused), 'failed', 'did not answer within'],
  [
    'a repeated check that is blind during the fault',
    repeating(async ({ total }) => void (await total())),
    'untested',
    'total: the check got no answer during pod-pause (steps[0])',
  ],
  ['too long an interval', repeating(holdsInCache, { intervalMs: 60_000 }), 'untested', 'no answer during'],
  ['no call at all', async () => {}, 'untested', 'no fault'],
  ['no fault', (system) => system.lab.check('total', () => holds(system)), 'untested', 'no fault'],
  ['no check', ({ lab }) => lab.run(PAUSE), 'untested', 'nothing was checked after pod-pause (steps[0])'],
  [
    'a check before the fault',
    (system) => system.lab.check('total', () => holds(system)).then(() => system.lab.run(PAUSE)),
    'untested',
    'nothing was checked after',
  ],
  [
    'stop() in place of check()',
    async ({ lab, add, read }) => {
      const writes = lab.writes({ add, read });
      await writes.acknowledged(5);
      await checking(() => true)({ lab } as System);
      await writes.stop();
    },
    'untested',
    'writes: the writes were not checked',
  ],
  [
    'no read',
    async ({ lab, add }) => {
      const writes = lab.writes({ add });
      await writes.acknowledged(5);
      await lab.run(PAUSE);
      await writes.check();
    },
    'untested',
    'nothing was checked after',
  ],
  [
    'a wrong path for load',
    async (system) => {
      system.lab.writes({ add: notFound });
      await checking(() => true)(system);
    },
    'untested',
    'no request was acknowledged. Correct add; last error: status 404',
  ],
  [
    'writes that start after the fault',
    async ({ lab, add, read }) => {
      await lab.run(PAUSE);
      const writes = lab.writes({ add, read });
      await writes.acknowledged(5);
      await writes.check();
    },
    'untested',
    'no fault was in force',
  ],
  [
    'no await of acknowledged()',
    async ({ lab, clock, add, read }) => {
      const writes = lab.writes({ add: (n) => clock.sleep(100).then(() => add(n)), read });
      await clock.sleep(1);
      forget(writes.acknowledged(5));
      await lab.run(PAUSE);
      await writes.acknowledged(5);
      await writes.check();
    },
    'untested',
    'Await acknowledged() before the fault',
  ],
  ...(['run', 'inject'] as const).map((method): (typeof MISTAKES)[number] => [
    `no await of lab.${method}`,
    async (system) => {
      forget(system.lab[method](PAUSE));
      await system.lab.check('total', () => holds(system));
    },
    'untested',
    `lab.${method} was under way when the lab stopped`,
  ]),
  [
    'no await of lab.check',
    async (system) => {
      await checking(() => true)(system);
      forget(system.lab.check('total', () => holds(system)));
    },
    'untested',
    'lab.check was under way',
  ],
  [
    'no await of check()',
    async (system) => {
      const writes = system.lab.writes({ add: system.add, read: system.read });
      await writes.acknowledged(5);
      await checking(() => true)(system);
      forget(writes.check());
    },
    'untested',
    'the writes were not checked',
  ],
  [
    'no stop() of a repeated check',
    async (system) => {
      system.lab.keepChecking('total', () => holdsInCache(system));
      await system.lab.run(PAUSE);
    },
    'failed',
    '9997',
  ],
];

test.each(MISTAKES)(
  'a test with %s does not pass, and its files agree',
  async (_, test, verdict, message) => {
    const { error } = await run(test, true, { report });
    expect(error?.message).toContain(message);
    expect([error!.report.verdict, JSON.parse(read('report.json')).verdict]).toEqual([verdict, verdict]);
    expect(read('junit.xml')).toContain(verdict === 'failed' ? '<failure' : '<error');
    expect(read('report.html')).toContain(`<title>${verdict === 'failed' ? 'FAIL' : 'UNTESTED'} `);
  },
);

test.each([{ type: 'pause' }, { type: 'serial', steps: [{ type: 'pause' }] }])(
  'the unknown type in %j lists only the steps of the lab',
  async (step) => {
    const { error } = await run(writing(undefined, step), true);
    expect(error!.message).toMatch(/"pause".*"pod-pause".*"settle"/);
    expect(error!.message).not.toMatch(/pull-failure|publish/);
  },
);

test('a failed setup rejects as its report says', async () => {
  const { lab, clock } = machinelessLab({ report });
  const cause = new Error('the lab has no image "bussybox"');
  const stopped = lab.stopAfterFailedSetup(cause).catch((one) => one);
  await clock.advance(100);
  expect(await stopped).toMatchObject({ name: 'TestError', cause, report: { verdict: 'failed' } });
  expect((await stopped).message).toContain(cause.message);
  expect(read('junit.xml')).toContain('<failure');
});

test('a name accepts a wrong answer, and not a check that could not be made', async () => {
  const accept = ['writes:writes', 'check:total', 'no-answer:total'];
  for (const test of [writing(() => ({ read: refused })), checking(refused), repeating(refused)])
    expect(await run(test, true, { accept })).toMatchObject({ verdict: 'failed' });
  expect(await run(repeating(holds), false, { accept })).toMatchObject({ verdict: 'passed' });
});

test('the error of a call that ended the test is the cause of the error of stop', async () => {
  const { error } = await run(({ lab }) => lab.forward('service/bd'), true);
  expect(error!.cause).toMatchObject({ message: expect.stringContaining('bd') });
});

describe('the exit code of a process', () => {
  const real: NodeJS.Process = runInThisContext('process');

  /** Calls the listeners that the lab has left, as an exit with code 0 would. */
  async function exitCodeAfter(test: Test, options?: LabOptions) {
    const others = real.listeners('exit');
    const system = startSystem(false, options);
    await system.clock.until(test(system));
    await system.clock.advance(1_000);
    jest.spyOn(fs, 'writeSync').mockReturnValue(0);
    const before = real.exitCode;
    real.exitCode = 0;
    for (const listener of real.listeners('exit')) if (!others.includes(listener)) listener(0);
    const code = real.exitCode;
    real.exitCode = before;
    await system.clock.until(system.lab.stop().catch(() => {}));
    return code;
  }

  test('is that of SIGTERM, after a message, if a test runner ends it without stop()', async () => {
    const others = real.rawListeners('SIGTERM');
    const { lab, clock } = startSystem(false);
    const [guard] = real.rawListeners('SIGTERM').filter((one) => !others.includes(one));
    const write = jest.spyOn(fs, 'writeSync').mockReturnValue(0);
    const kill = jest.spyOn(real, 'kill').mockReturnValue(true);
    jest.spyOn(real, 'listenerCount').mockReturnValue(0);
    guard!();
    expect(write).toHaveBeenCalledWith(2, expect.stringMatching(/^UNTESTED: .*await lab.stop/));
    expect(kill).toHaveBeenCalledWith(real.pid, 'SIGTERM');
    await clock.until(lab.stop().catch(() => {}));
  });

  test('is 3 without stop(), and 0 with it', async () => {
    expect(await exitCodeAfter(writing())).toBe(3);
    expect(await exitCodeAfter((system) => writing()(system).then(() => system.lab.stop()))).toBe(0);
  });

  test.each([
    [3, async () => {}],
    [0, writing()],
  ])('is %i if only a signal has stopped the lab', async (code, test) => {
    const ending = new AbortController();
    const ended: Test = (system) => test(system).then(() => ending.abort());
    expect(await exitCodeAfter(ended, { signal: ending.signal })).toBe(code);
  });
});
