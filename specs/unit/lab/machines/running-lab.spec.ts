// What the lab of `startLab` tells a test, on a world without machines.
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { JobWatch } from '../../../../lab/engine/jobs.ts';
import { ObjectIndex } from '../../../../lab/engine/objects.ts';
import { RunningLab } from '../../../../lab/machines/testing/running-lab.ts';
import { parseScenario } from '../../../../lab/scenarios/parse.ts';
import { ManualClock } from '../../../../messaging/memory/index.ts';
import { BUILT_IN } from '../../../../schemas/kinds.ts';

const redactor = () => (text: string) => text.replaceAll('hunter22', '<redacted>');
const refuse = () => Promise.reject(new Error('refused'));

function objectOf(kind: string, name: string, ...conditions: string[]) {
  const metadata = { namespace: 'default', name, uid: name };
  const status = { conditions: conditions.map((type) => ({ type, status: 'True', reason: 'Reason' })) };
  return { apiVersion: 'v1', kind, metadata, spec: { containers: [] }, status };
}

/** The manifests have the Jobs `a` and `b`. */
function start(options = {}, exits: string[] = []) {
  const clock = new ManualClock();
  const objects = new ObjectIndex();
  const emitWarning = jest.spyOn(process, 'emitWarning').mockImplementation(() => {});
  const lab = new RunningLab({
    plan: { machines: [] },
    world: {
      clock,
      objects,
      client: {},
      hosts: ['h1'],
      containers: () => [],
      onChange: () => () => {},
      exits: { describe: () => exits.map((message) => ({ message, details: [] })) },
    },
    evidence: { markStart() {}, redactor, addTo: async (result: unknown) => result },
    jobs: new JobWatch(objects, [objectOf('Job', 'a'), objectOf('Job', 'b')]),
    scenario: parseScenario({ cluster: { nodes: 2 }, duration: '1h', invariants: [] }, 'test'),
    options,
    warnings: [],
    async remove() {},
  } as never);
  const set = (kind: string, name: string, ...conditions: string[]) =>
    objects.set({ key: name, object: objectOf(kind, name, ...conditions) });
  return { clock, objects, lab, set, warnings: () => emitWarning.mock.calls.map(([text]) => text) };
}

afterEach(() => jest.restoreAllMocks());

test('a Job that is deleted before it has finished gives a warning', async () => {
  const { objects, lab, set, warnings } = start();
  set('Job', 'a');
  set('Job', 'b');
  set('Job', 'b', 'Complete');
  for (const name of ['a', 'b']) objects.delete(name);
  await lab.stop();
  expect(warnings()).toEqual(['Job default/a did not finish, so its result is unknown']);
});

test('a crash is a warning, and fails a strict test', async () => {
  const { lab, warnings } = start({}, ['app has exited']);
  await lab.stop();
  expect(warnings()).toEqual(['app has exited']);
  await expect(start({ strict: true }, ['app has exited']).lab.stop()).rejects.toThrow(
    'options.strict allows no warning, and the test has 2: app has exited',
  );
});

test('stop rejects with the first failure, and warns of the others', async () => {
  const { lab, set, warnings } = start();
  for (const name of ['a', 'b']) set('Job', name, 'Failed');
  await expect(lab.stop()).rejects.toThrow('Job default/a failed');
  expect(warnings()).toEqual(['Job default/b failed: Reason']);
});

test('a test that expects a check to fail still learns that a Job has failed', async () => {
  const { clock, lab, set, warnings } = start();
  const writes = lab.writes({ add: async () => {}, read: () => [] });
  await clock.until(writes.acknowledged(1));
  await expect(clock.until(writes.check())).rejects.toThrow('lost');
  set('Job', 'a', 'Failed');
  await lab.stop();
  expect(warnings()).toContain('Job default/a failed: Reason');
});

test.each<[object, RegExp]>([
  [{ type: 'power-cut' }, /supported values: "node-kill", (?!.*("settle"|"pod-outage"))/],
  [{ type: 'node-kill', target: 'db-0' }, /For a pod, write \{kind: Pod, name: db-0\}/],
  [{ type: 'pod-pause', target: 'db' }, /select nothing among Pod default\/db-0$/],
])('the error for the fault %j says what would work', async (fault, message) => {
  const { clock, lab, set } = start();
  set('Pod', 'db-0');
  await expect(clock.until(lab.inject(fault as never))).rejects.toThrow(message);
  await lab.stop();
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
      await lab.stop();
      const { passed, failures } = JSON.parse(read('report.json'));
      expect([passed, failures[0].example.timeline.checks]).toMatchObject([
        false,
        [{ name: '<b>total', spans: [{ outcome: 'broken' }, { outcome: 'held' }] }],
      ]);
      expect(read('junit.xml')).toMatch(/name="&#60;b&#62;bank".*failures="1".*type="&#60;b&#62;total"/s);
      expect(read('report.html') + read('junit.xml')).not.toMatch(/<b>|hunter22/);
      expect(inspect(error) + read('report.json')).not.toContain('hunter22');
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
    await lab.stop();
    expect(JSON.parse(read('report.json')).seeds[0].violation.id).toBe('down');
  });

  test.each<[string, (run: number, clock: ManualClock) => unknown, string]>([
    ['is broken once', (run) => run !== 3, 'rule: the check returned false'],
    ['is broken after its timeout', (run, clock) => run !== 3 || clock.sleep(900).then(() => false), 'false'],
    ['never answers', () => new Promise(() => {}), 'last error: no reply within 0.2s'],
  ])('that %s during its repeats fails its own stop, or else that of the lab', async (_, rule, message) => {
    for (const isStopped of [true, false]) {
      const { clock, lab } = start();
      let runs = 0;
      const check = lab.keepChecking('rule', () => rule(++runs, clock), { timeoutMs: 200 });
      await clock.advance(3_000);
      await expect(clock.until((isStopped ? check : lab).stop())).rejects.toThrow(message);
      if (isStopped) await lab.stop();
      expect(clock.armed).toBe(0);
    }
  });

  test('that stops answering gives a warning', async () => {
    const { clock, lab, warnings } = start();
    lab.keepChecking('rule', () => clock.monotonic() < 550 || refuse());
    await clock.advance(1_000);
    await lab.stop();
    expect(warnings()).toContain('rule: the check has not answered since 0.502s; last error: refused');
  });

  test('that is stopped after a run without an answer runs once more', async () => {
    const { clock, lab, warnings } = start();
    let runs = 0;
    const check = lab.keepChecking('rule', () => ++runs !== 2 || clock.sleep(1_000).then(refuse));
    await clock.advance(500);
    await clock.until(check.stop());
    await lab.stop();
    expect([runs, warnings()]).toEqual([3, ['the test has injected no fault']]);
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
  async function runInOrder(order: readonly string[], strict: boolean) {
    const { clock, objects, lab, set, warnings } = start({ report, strict });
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
    [['check', 'fault'], 'UNCHECKED'],
    [['fault', 'load'], 'UNCHECKED'],
    [['fault+check'], 'UNCHECKED'],
    [['fault+exec'], 'UNCHECKED'],
    [['fault+read'], 'UNCHECKED'],
    [['check', 'rollout', 'finish'], 'UNCHECKED'],
    [[], 'UNCHECKED'],
    [['check'], 'PASS with warnings'],
    [['rollout', 'check'], 'PASS with warnings'],
    [['rollout', 'check', 'finish'], 'PASS with warnings'],
    [['rollout', 'finish', 'check'], 'PASS'],
    [['fault', 'check'], 'PASS'],
    [['fault', 'exec'], 'PASS'],
  ])('in the order %j gives the headline %s, and strict allows only PASS', async (order, word) => {
    expect(await runInOrder(order, false)).toMatchObject({ isRejected: false });
    expect(read('report.html')).toContain(`>${word}</span></h1>`);
    expect(JSON.parse(read('report.json')).passed).toBe(true);
    expect(await runInOrder(order, true)).toMatchObject({ isRejected: word !== 'PASS' });
    expect(read('junit.xml').includes('<failure')).toBe(word !== 'PASS');
  });

  test('that is the last before a rollout has finished gives a warning that names settle', async () => {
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
