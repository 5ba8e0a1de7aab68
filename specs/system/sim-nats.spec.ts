// `testNats` and `troupe sim nats` with real servers and programs. `NATS_FAULTS=all` runs every fault of each correct one.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nkeys } from '@nats-io/transport-node';
import { type BuildOptions, buildSync } from 'esbuild';
import { type NatsReport, type NatsTestOptions, testNats } from 'troupe/lab';
import { INPUTS, messages, service } from '../support/nats-programs/cases.ts';
import { newerServer } from '../support/newer-server.ts';
import { resultOf } from '../support/program-result.ts';
import { Rig } from '../unit/cli/rig.ts';

jest.setTimeout(process.env.NATS_FAULTS ? 3_600_000 : 300_000);

const runs = process.env.NATS_FAULTS === 'all' ? 1_000 : 8;
const directory = mkdtempSync(join(tmpdir(), 'sim-nats-spec-'));
afterAll(() => rmSync(directory, { recursive: true }));

// An outage takes 30 s, and has its own specs.
const run = (options: NatsTestOptions<'outage' | 'deploy'>) =>
  resultOf(
    testNats({ env: { ...newerServer }, idleMs: 400, settleMs: 5_000, runs, skip: ['outage'], ...options }),
  );

function bundle(name: string, options: BuildOptions) {
  const outfile = `node_modules/.cache/sim-nats-${name}.mjs`;
  buildSync({
    ...options,
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    packages: 'external',
  });
  return outfile;
}

function expectPassed(report: NatsReport) {
  expect(report.runs.filter(({ outcome }) => outcome === 'failed' || outcome === 'timed-out')).toEqual([]);
  expect(report).toMatchObject({ gaps: [], verdict: 'passed' });
}

test.concurrent.each(Object.keys(INPUTS))('passes the correct service %s', async (name) => {
  expectPassed(await run({ command: service(name), ...INPUTS[name] }));
});

test.concurrent('learns the heartbeat of a service whose first start fails', async () => {
  const failsOnce = ['sh', '-c', 'if mkdir "$0"; then exit 1; fi; exec "$@"', join(directory, 'started')];
  const command = [...failsOnce, ...service('shipper')];
  const report = await run({ command, messages, only: ['ack-lost:ORDERS:1'] });
  expectPassed(report);
  expect(report.notCompared).toContain('subject alive.*: written without any input');
});

test.concurrent.each([
  ['shipper', 'no-id', 'ack-lost:ORDERS:1', 'repeated-work'],
  ['shipper', 'no-id', 'redelivery:ORDERS:3', 'repeated-work'],
  ['shipper', 'ack-first', 'kill:ack:ORDERS:2', 'lost-work'],
  ['shipper', 'ack-on-error', 'publish-failed:store:SHIPPED:1', 'lost-work'],
  ['shipper', 'no-reconnect', 'disconnect:message:2', 'never-resumed'],
  ['shipper', 'no-reconnect', 'server-restart:message:2', 'never-resumed'],
  ['shipper', 'core-publish', 'publish-failed:publish:SHIPPED:1', 'lost-work'],
  ['shipper', 'no-backoff', 'unavailable:store:SHIPPED:2', 'lost-work'],
  ['charger', 'ack-on-error', 'unavailable:http:POST:2', 'lost-work'],
  ['charger', 'ack-on-error', 'unavailable:request:stock:2', 'lost-work'],
  ['invoices', 'no-dedupe', 'late-redelivery:ORDERS:1', 'repeated-work'],
  ['fetcher', 'ack-all', 'overtaken:ORDERS:2', 'lost-work'],
  ['serial', 'no-ack', 'kill', 'never-acknowledged'],
  ['invoices', 'no-cas', 'second-instance:put:state:1', 'lost-update'],
  ['invoices', 'concurrent', 'burst:message:1', 'lost-update'],
  ['latest', 'no-version', 'late-redelivery:ORDERS:1', 'lost-update'],
  ['charger', 'new-key', 'kill:http:POST:2', 'repeated-work'],
  ['deposits', 'no-dedupe', 'reply-lost:reply:deposit:3', 'repeated-work'],
  ['cache', 'updates-only', 'downtime:message:1', 'different-result'],
  ['publisher', 'no-id', 'puback-lost:store:SHIPPED:2', 'repeated-work'],
])('fails %s with the bug %s under %s, as %s', async (name, bug, fault, type) => {
  const report = await run({ command: service(name, bug), ...INPUTS[name], only: [fault] });
  expect([report.verdict, report.runs[0]!.differences[0]?.type]).toEqual(['failed', type]);
  expect(JSON.stringify(report)).not.toContain('tok-do-not-print');
});

test.concurrent('a result that another order of the messages also gives is a warning', async () => {
  const report = await run({ command: service('invoices'), messages, only: ['overtaken:ORDERS:1'] });
  expectPassed(report);
  expect(report.warnings).toContainEqual(expect.stringContaining('shipped.1 depends on the order'));
});

test.concurrent.each(['charger', 'deposits', 'publisher'])(
  '%s outlasts an unavailable target',
  async (name) => {
    expectPassed(await run({ command: service(name), ...INPUTS[name], only: ['unavailable'], runs: 2 }));
  },
);

test.concurrent('a subscriber that writes without a queue group is a gap', async () => {
  const { gaps } = await run({ command: service('relay'), messages: INPUTS.relay!.messages, runs: 1 });
  expect(gaps).toContainEqual(expect.stringContaining('each instance may repeat the publish to pong'));
});

test.concurrent('allows declared duplicates, and lists what it does not compare', async () => {
  const report = await run({
    command: service('shipper', 'no-id'),
    messages,
    only: ['ack-lost'],
    runs: 2,
    allowDuplicates: ['SHIPPED', 'SHIPED'],
  });
  expectPassed(report);
  expect(report.notSampled).toHaveLength(1);
  expect(report.warnings).toEqual(['the pattern "SHIPED" matched nothing']);
  expect(report.notCompared).toEqual([
    ...['at', 'by', 'parcel'].map((field) => `stream SHIPPED, field ${field}: varies without faults`),
    'subject alive.*: written without any input',
  ]);
});

test.concurrent('takes input from a driver, and a verdict from a check', async () => {
  const commands = { driver: service('driver'), check: service('check') };
  expectPassed(await run({ command: service('invoices'), ...commands }));
  const report = await run({
    command: service('serial', 'no-dedupe'),
    ...commands,
    ignore: ['state'],
    only: ['ack-lost:ORDERS:1'],
  });
  expect(report.runs[0]!.differences).toEqual([
    { type: 'command-failed', object: 'the check', message: 'exited with code 1: the total is 7' },
  ]);
});

test.concurrent.each(['pull', 'push'])('judges a %s consumer of the C client', async (mode) => {
  const program = join(directory, mode);
  execFileSync('gcc', ['specs/support/nats-programs/worker.c', '-lnats', '-o', program]);
  const streams = ['orders', 'shipped'].map((name) => ({
    name: name.toUpperCase(),
    subjects: [`${name}.*`],
  }));
  // Its push consumer has no queue group.
  const skip = mode === 'push' ? (['outage', 'second-instance'] as const) : (['outage'] as const);
  expectPassed(await run({ command: [program, mode], streams, messages, runs: 100, skip }));
  const report = await run({ command: [program, mode, 'no-id'], streams, messages, only: ['puback-lost'] });
  expect(report.runs.map(({ differences }) => differences[0]?.type)).toEqual(Array(3).fill('repeated-work'));
});

test("passes Troupe's examples that subscribe to a stream", async () => {
  const actors = './library/actors/index.ts';
  const program = bundle('actors', {
    entryPoints: ['specs/support/nats-programs/actors.ts'],
    alias: { troupe: actors, 'troupe/actors': actors },
  });
  const readings = [70, 95].map((celsius) => ({ publish: 'devices.oven.temperature', data: { celsius } }));
  expectPassed(
    await run({
      command: [process.execPath, program],
      messages: [...readings, { publish: 'notices.a', data: 'hello' }, { request: 'state' }],
      ignore: ['troupe.>', 'troupe_dev', 'troupe_dev_leases', 'troupe_dev_events'],
      runs: runs / 2,
      settleMs: undefined,
    }),
  );
});

test.concurrent('passes the worker of the guide to stream workers, which publishes at least once', async () => {
  const [, contents] = /```js\n(.*?)```/s.exec(readFileSync('docs/guides/stream-workers.md', 'utf8'))!;
  const program = bundle('orders', { stdin: { contents: contents!, resolveDir: '.' } });
  const creds = join(directory, 'user.creds');
  writeFileSync(
    creds,
    [
      ['NATS USER JWT', 'none'],
      ['USER NKEY SEED', Buffer.from(nkeys.createUser().getSeed())],
    ]
      .map(([name, value]) => `-----BEGIN ${name}-----\n${value}\n------END ${name}------\n`)
      .join('\n'),
  );
  const report = await run({
    command: [
      'sh',
      '-c',
      `echo '{"url":"{nats}","creds":"${creds}"}' > $NATS_CONTEXT; exec node ${program} work`,
    ],
    env: { ...newerServer, NATS_CONTEXT: '{dir}/{port}.json' },
    streams: [
      { name: 'ORDERS', subjects: ['orders.>'], retention: 'workqueue', consumers: [{ name: 'worker' }] },
    ],
    messages,
    allowDuplicates: ['shipped.*'],
    ignore: ['{dir}/*.json'],
  });
  expectPassed(report);
});

describe('troupe sim nats', () => {
  const config = readFileSync('examples/nats-worker/nats-test.yaml', 'utf8');
  const fixed = '-- node examples/nats-worker/fixed.mjs';
  let rig: Rig;
  beforeAll(async () => {
    rig = await Rig.start();
  });
  afterAll(() => rig.stop());
  const sim = (words: string, text = config) =>
    rig.run(`sim nats --config t.yaml --idle 200ms --settle 1s ${words}`, { files: { 't.yaml': text } });

  test("prints the guide's failure, writes reports, and repeats the run with the printed line", async () => {
    const { code, out } = await sim(
      `--only ack-lost --report ${directory} -- node examples/nats-worker/buggy.mjs`,
    );
    const [failure, replay] = out.split(/^ {2}Replay: troupe (.*)/m);
    expect(code).toBe(1);
    expect(readFileSync('docs/guides/testing-nats-programs.md', 'utf8')).toContain(failure);
    expect(readFileSync(join(directory, 'junit.xml'), 'utf8')).toContain('tests="2" failures="2"');
    expect(readFileSync(join(directory, 'report.html'), 'utf8')).toContain('acknowledges ORDERS 1 (lost)');
    expect((await rig.run(replay!, { files: { 't.yaml': config } })).out).toContain(failure);
  });

  test('passes the fixed worker, and names the sample', async () => {
    const { code, out, err } = await sim(`--only ack-lost --only second-instance --runs 2 ${fixed}`);
    expect(out).toMatch(
      /^Sampled: ack-lost:\S+ second-instance:put:balances:1\n\nPASS NATS program: 2 of 2 .* \(sampled from 5 with seed 1\)\n$/,
    );
    expect(err).toContain('A pass does not cover');
    expect(code).toBe(0);
  });

  test.each([
    ["the program's command is required", '', config],
    ['"--only" flag: must be fault IDs or the types ack-lost', '--only reboot -- true', config],
    ['it has ack-lost:ORDERS:1, ack-lost:ORDERS:2', `--only ack-lost:ORDERS:9 ${fixed}`, config],
    ['the program could not be started', '-- ./no-such-program', config],
    ['the program exited with code 1', '-- false', config],
    ['the program did not connect', '-- sleep 600', config],
    ['t.yaml:1: stream: Forbidden: unknown field', '-- true', 'stream: []'],
    ['t.yaml:2: messages[0]', '-- true', 'messages:\n- { publish: a, request: b }'],
    ['t.yaml:1: streams[0]', '-- true', 'streams: [{ name: A, maxAge: 1 }]'],
    ['must be a duration', '-- true', 'streams: [{ name: A, max_age: soon }]'],
  ])('exits with 2 and "%s"', async (message, words, text) => {
    expect(await sim(words, text)).toMatchObject({ code: 2, err: expect.stringContaining(message) });
  });
});
