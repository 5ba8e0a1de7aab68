// What the lab of `startLab` tells a test, on a world without machines.
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import type { ManualClock } from '../../../../messaging/memory/index.ts';
import { BUILT_IN } from '../../../../schemas/kinds.ts';
import { machinelessLab, objectOf } from '../../../support/machineless-lab.ts';

const refuse = () => Promise.reject(Object.assign(new Error('refused'), { code: 'ECONNREFUSED' }));

/** Most of these tests have no fault and no check. */
const start: typeof machinelessLab = (options, exits) =>
  machinelessLab({ accept: ['no-fault', 'no-check'], ...options }, exits);

afterEach(() => jest.restoreAllMocks());

test('a Job that is deleted before it has finished was not tested', async () => {
  const { objects, lab, set } = start();
  set('Job', 'a');
  set('Job', 'b');
  set('Job', 'b', 'Complete');
  for (const name of ['a', 'b']) objects.delete(name);
  await expect(lab.stop()).rejects.toMatchObject({
    report: { verdict: 'untested', gaps: [expect.stringContaining('Job default/a did not finish')] },
  });
});

test('a crash fails the test, unless the test accepts it or is not strict', async () => {
  const exits = [{ type: 'exit', name: 'exit:default/app', message: 'app has exited', needsStrict: true }];
  await expect(start({}, exits).lab.stop()).rejects.toThrow(/^Found: app has exited.*^FAIL /ms);
  await start({ accept: ['no-fault', 'no-check', 'exit:default/app'] }, exits).lab.stop();
  const { lab, warnings } = start({ strict: false }, exits);
  await lab.stop();
  expect(warnings()).toEqual(['app has exited']);
});

test('a long report shows progress', async () => {
  const report = mkdtempSync(join(tmpdir(), 'troupe-progress-'));
  const onProgress = jest.fn();
  const { lab } = machinelessLab(
    { report, onProgress, strict: false },
    [],
    [5_000, 100_000, 105_000, 200_000],
  );
  await lab.stop().finally(() => rmSync(report, { recursive: true }));
  expect(onProgress.mock.calls.flat()).toEqual([
    'writing the report',
    'writing the report: 100000 lines of logs',
    'writing the report: 200000 lines of logs',
  ]);
});

test('stop rejects with every failure, and the earliest comes first', async () => {
  const { clock, lab, set } = start();
  const writes = lab.writes({ add: async () => {}, read: () => [] });
  await clock.until(writes.acknowledged(1));
  await expect(clock.until(writes.check())).rejects.toThrow('lost');
  for (const name of ['a', 'b']) set('Job', name, 'Failed');
  await expect(lab.stop()).rejects.toThrow(/^Found: writes: .* lost.*default\/a failed.*default\/b failed/s);
});

test.each<[object, RegExp]>([
  [{ type: 'power-cut' }, /supported values: "node-kill", (?!.*("settle"|"pod-outage"))/],
  [{ type: 'node-kill', target: 'db-0' }, /For a pod, write \{kind: Pod, name: db-0\}/],
  [{ type: 'pod-pause', target: 'db' }, /select nothing among Pod default\/db-0$/],
])('the error for the fault %j says what would work', async (fault, message) => {
  const { clock, lab, set } = start();
  set('Pod', 'db-0');
  await expect(clock.until(lab.inject(fault as never))).rejects.toThrow(message);
  await expect(lab.stop()).rejects.toThrow('Not tested: ');
});

describe('a named check', () => {
  const report = mkdtempSync(join(tmpdir(), 'troupe-checks-'));
  const read = (name: string) => readFileSync(join(report, name), 'utf8');
  afterAll(() => rmSync(report, { recursive: true }));

  test.each<[string, () => unknown]>([
    ['node:assert', () => assert.equal('hunter22', '<b>')],
    ['Jest', () => expect('hunter22').toBe('<b>')],
    ['a promise in Jest', () => expect(Promise.resolve('<b>')).rejects.toThrow()],
    ['chai', () => Promise.reject({ name: 'AssertionError', message: 'expected <b>' })],
    ['a wrapped assertion', () => Promise.any([(async () => assert.fail('<b>'))()])],
    ['any other error', () => Promise.reject(new Error('<b>hunter22'))],
    ['false', async () => false],
    ['a message', async () => 'the total is <b>'],
    ['a custom matcher of Vitest', () => Promise.reject(new (class JestExtendError extends Error {})('<b>'))],
  ])(
    'that is broken by %s fails at once, and fails the report although the test goes on',
    async (_, rule) => {
      const { clock, lab } = start({ report, title: '<b>bank' });
      const error = await clock.until(lab.check('<b>total', rule)).catch((one) => one);
      expect([error.name, error.message]).toEqual(['AssertionError', expect.stringMatching(/^<b>total: /)]);
      expect(clock.monotonic()).toBeLessThan(100);
      await clock.until(lab.check('<b>total', () => true));
      const stopped = await lab.stop().catch((one) => one);
      const { passed, failures } = JSON.parse(read('report.json'));
      expect([passed, failures[0].example.timeline.checks]).toMatchObject([
        false,
        [{ name: '<b>total', spans: [{ outcome: 'broken' }, { outcome: 'held' }] }],
      ]);
      expect(read('junit.xml')).toMatch(/name="&#60;b&#62;bank".*failures="1".*type="&#60;b&#62;total"/s);
      expect(read('report.html') + read('junit.xml')).not.toMatch(/<b>|hunter22/);
      expect(inspect([error, stopped]) + read('report.json')).not.toContain('hunter22');
    },
  );

  test('waits for a system that is down or slow, but fails without an answer', async () => {
    const { clock, lab } = start({ report });
    const slow = () => (clock.monotonic() < 1_000 ? refuse() : clock.sleep(350));
    await clock.until(lab.check('slow', slow, { timeoutMs: 100 }));
    await expect(clock.until(lab.check('down', refuse, { waitMs: 1_000 }))).rejects.toMatchObject({
      code: 'TIMEOUT',
      message: expect.stringMatching(/^down: the check did not answer within 1.*; last error: refused$/),
    });
    await expect(lab.stop()).rejects.toThrow('Found: down: the check did not answer');
    expect(JSON.parse(read('report.json')).seeds[0].violation.id).toBe('down');
  });

  test.each<[string, (run: number, clock: ManualClock) => unknown, string]>([
    ['is broken once', (run) => run !== 3, 'rule: the check returned false'],
    ['is broken after its timeout', (run, clock) => run !== 3 || clock.sleep(900).then(() => false), 'false'],
    ['never answers', () => new Promise(() => {}), 'last error: no reply within 0.2s'],
  ])('that %s during its repeats fails its own stop, and that of the lab', async (_, rule, message) => {
    for (const isStopped of [true, false]) {
      const { clock, lab } = start();
      let runs = 0;
      const check = lab.keepChecking('rule', () => rule(++runs, clock), { timeoutMs: 200 });
      await clock.advance(3_000);
      await expect(clock.until((isStopped ? check : lab).stop())).rejects.toThrow(message);
      await expect(lab.stop()).rejects.toThrow(message);
      expect(clock.armed).toBe(0);
    }
  });

  test('that stops answering has not tested the rest', async () => {
    const { clock, lab } = start();
    lab.keepChecking('rule', () => clock.monotonic() < 550 || refuse());
    await clock.advance(1_000);
    await expect(lab.stop()).rejects.toThrow(
      /Not tested: rule: the check has not answered since 0.502s.*\n {2}last error: refused/,
    );
  });

  test('that is stopped after a run without an answer runs once more', async () => {
    const { clock, lab } = start();
    let runs = 0;
    const check = lab.keepChecking('rule', () => ++runs !== 2 || clock.sleep(1_000).then(refuse));
    await clock.advance(500);
    await clock.until(check.stop());
    await lab.stop();
    expect(runs).toBe(3);
  });

  test('that is stopped during a slow run starts one more', async () => {
    const { clock, lab } = start();
    const starts: number[] = [];
    const check = lab.keepChecking('rule', () =>
      clock.sleep(2_000).then(() => void starts.push(clock.monotonic() - 2_000)),
    );
    await clock.advance(500);
    await clock.until(check.stop());
    await lab.stop();
    expect(starts.at(-1)).toBeGreaterThan(500);
  });

  /** A request to the API takes 100 ms. */
  async function runInOrder(order: readonly string[], strict?: boolean) {
    const { clock, objects, lab, set, warnings } = machinelessLab({ report, strict });
    const setWeb = (image: string, updatedReplicas: number) => {
      const spec = { replicas: 1, template: { spec: { containers: [{ image }] } } };
      const status = { replicas: 1, readyReplicas: 1, updatedReplicas };
      objects.set({ key: 'web', object: { ...objectOf('Deployment', 'web'), spec, status } });
    };
    set('Pod', 'db');
    setWeb('v1', 1);
    const slowly = () => clock.sleep(100);
    Object.assign(lab.client, {
      kinds: { named: async () => BUILT_IN.find('Deployment') },
      resource: () => ({ ref: () => ({ get: async () => objects.at('web')!.object }) }),
      pod: () => ({ run: () => clock.sleep(200).then(() => ({ exitCode: 0 })) }),
      delete: slowly,
      patch: () => slowly().then(() => setWeb('v2', 0)),
    });
    const steps: Record<string, () => Promise<unknown>> = {
      check: () => lab.check('rule', () => {}),
      exec: () => lab.run({ type: 'exec', target: 'db', command: ['true'] }),
      load: () => lab.writes({ add: async () => {} }).acknowledged(5),
      async read() {
        const writes = lab.writes({ add: async () => {}, read: () => clock.sleep(200).then(() => [1]) });
        await writes.acknowledged(1);
        await writes.check();
      },
      fault: () => lab.run({ type: 'pod-kill', target: 'db' }),
      rollout: () => lab.run({ type: 'rollout', object: 'deployment/web', image: 'v2' }),
      finish: () => slowly().then(() => setWeb('v2', 1)),
    };
    for (const one of order) await clock.until(Promise.all(one.split('+').map((name) => steps[name]!())));
    const isRejected = await lab.stop().then(
      () => false,
      () => true,
    );
    return { isRejected, warnings: warnings() };
  }

  test.each([
    [['check', 'fault'], 'UNTESTED'],
    [['fault', 'load'], 'UNTESTED'],
    [['fault+check'], 'UNTESTED'],
    [['fault+exec'], 'UNTESTED'],
    [['fault+read'], 'UNTESTED'],
    [['check', 'rollout', 'finish'], 'UNTESTED'],
    [[], 'UNTESTED'],
    [['check'], 'UNTESTED'],
    [['rollout', 'check'], 'UNTESTED'],
    [['rollout', 'check', 'finish'], 'UNTESTED'],
    [['rollout', 'finish', 'check'], 'PASS'],
    [['fault', 'check'], 'PASS'],
    [['fault', 'exec'], 'PASS'],
  ])('in the order %j gives the headline %s, unless the test is not strict', async (order, word) => {
    expect(await runInOrder(order)).toMatchObject({ isRejected: word !== 'PASS' });
    expect(read('report.html')).toContain(`<title>${word} `);
    expect(read('junit.xml').includes('<error')).toBe(word !== 'PASS');
    expect(await runInOrder(order, false)).toMatchObject({ isRejected: false });
    expect(JSON.parse(read('report.json')).passed).toBe(true);
  });

  test('that is the last before a rollout has finished is told to settle', async () => {
    expect((await runInOrder(['rollout', 'check'], false)).warnings).toEqual([
      expect.stringMatching(/^the rollout of Deployment default\/web had not finished.*settle/),
    ]);
  });

  test('and load refuse arguments that would check nothing', async () => {
    const { lab } = start();
    await expect(lab.check('rule', Promise.resolve() as never)).rejects.toThrow('check: rule');
    expect(() => lab.keepChecking(refuse as never, refuse)).toThrow('keepChecking: name');
    expect(() => lab.writes({ add: refuse, read: undefined })).toThrow('omit it to send only load');
    await lab.stop();
  });
});
