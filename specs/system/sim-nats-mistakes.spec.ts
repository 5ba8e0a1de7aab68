// No mistake in setting up `testNats` or `troupe sim nats` lets the guide's faulty worker pass, and its fix passes.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type NatsTestOptions, testNats } from 'troupe/lab';
import { parseDocuments } from '../../schemas/manifest.ts';
import { newerServer } from '../support/newer-server.ts';
import { resultOf } from '../support/program-result.ts';
import { Rig } from '../unit/cli/rig.ts';

jest.setTimeout(300_000);

type Options = Partial<NatsTestOptions>;
const directory = mkdtempSync(join(tmpdir(), 'sim-nats-spec-'));
afterAll(() => rmSync(directory, { recursive: true }));

const yaml = readFileSync('examples/nats-worker/nats-test.yaml', 'utf8');
const configOf = (text: string) => parseDocuments(text, 'nats-test.yaml')[0]!.value as Options;
const example = (name: string) => [process.execPath, `examples/nats-worker/${name}.mjs`];
const worker = (...words: string[]) => [
  process.execPath,
  'specs/support/nats-programs/workers.mjs',
  ...words,
];
const BOOT = `fetch(process.env.HTTP_URL, { method: 'POST', headers: { 'idempotency-key': 'boot' } }).then(() => import('./' + process.argv[1]))`;
const ownConsumer = { streams: [{ name: 'ORDERS', subjects: ['orders.*'] }] };
const run = (options: Options) =>
  testNats({
    ...configOf(yaml),
    command: example('buggy'),
    only: ['ack-lost:ORDERS:1'],
    idleMs: 300,
    settleMs: 1_500,
    ...options,
    env: { ...newerServer, ...options.env },
  });

test.concurrent('the fixed worker passes three times with default options, which include the outage', async () => {
  const options = { ...configOf(yaml), command: example('fixed'), env: { ...newerServer } };
  for (const { runs, gaps } of await Promise.all([1, 2, 3].map(() => testNats(options)))) {
    expect(runs.filter(({ outcome }) => outcome !== 'passed')).toEqual([]);
    expect(runs.map(({ fault }) => fault.id)).toContain('outage:30s');
    expect(gaps).toEqual([]);
  }
});

test.concurrent.each<[string, Options, RegExp]>([
  ['none', {}, /repeated work.*\nFAIL/s],
  [
    'a wrong path of the program',
    { command: example('bugy') },
    /exited with code 1 before it connected; check its command/,
  ],
  ['a wrong name of the consumer', configOf(yaml.replace('billing', 'biling')), /exited with code 1/],
  [
    'a wrong subject',
    configOf(yaml.replaceAll('orders.new', 'order.new')),
    /received no message.*subject order\.new.*\nUNTESTED/s,
  ],
  ['no messages', { messages: [] }, /received no message.*\nUNTESTED/s],
  [
    'no messages, for a worker that writes at its start',
    { messages: [], command: ['node', '-e', BOOT, example('buggy')[1]!], only: ['kill'] },
    /Not tested: the program waits for messages, but received none.*\nUNTESTED/s,
  ],
  ['a driver that sends nothing', { messages: [], driver: 'true' }, /received no message/],
  ['a check that cannot fail', { check: 'true' }, /repeated work.*\nFAIL/s],
  [
    'a wrong path of the check',
    { check: './chek' },
    /^the check exited with code 127; correct its path.*CRLF/,
  ],
  ['a wrong path of the driver', { messages: [], driver: './drvie' }, /^the driver exited with code 127/],
  ['a wrong name in ignore', { ignore: ['balance'] }, /repeated work.*\nFAIL/s],
  ['ignoring the only result', { ignore: ['balances'] }, /left no result to compare.*\nUNTESTED/s],
  ['a wrong fault ID', { only: ['ack-lost:ORDER:1'] }, /has no fault ack-lost:ORDER:1/],
  [
    'a wrong subject of one message',
    { ...configOf(yaml.replace('orders.new', 'order.new')), only: ['kill:message:2'] },
    /^(?!.*at-most-once).*Not tested: message 1 did not reach the program.*"no-hit:message:1".*\nUNTESTED/s,
  ],
  [
    'a fault type that does not apply',
    { only: ['slow-dependency', 'kill:message:2'] },
    /Not tested: no fault slow-dependency applies.*\nUNTESTED/s,
  ],
  [
    'a check that cannot fail, and no dump of a file',
    { ...ownConsumer, command: worker('pull', 'file'), check: 'true', only: ['kill:ack:ORDERS:1'] },
    /Not tested: .* with file {dir}\/ledger; compare that with a dump.*\nUNTESTED/s,
  ],
  [
    'a dump of the wrong file',
    { ...ownConsumer, command: worker('pull', 'file'), dump: 'cat {dir}/leger || true' },
    /Not tested: the output of the dump never changed.*\nUNTESTED/s,
  ],
])('with the mistake "%s", the function rejects', async (_, options, message) => {
  await expect(run(options)).rejects.toThrow(message);
});

test.concurrent('an exit that no fault caused is a finding, which the test can accept', async () => {
  const options = {
    ...ownConsumer,
    command: worker('pull', 'charge', 'crashes-once'),
    ignore: ['{dir}/crashed'],
    only: ['kill:message:1'],
  };
  expect(await resultOf(run(options))).toMatchObject({
    verdict: 'failed',
    unexpectedExit: { ending: 'exited with code 7', output: 'out of luck' },
  });
  expect((await run({ ...options, accept: ['exit:program'] })).runs).toMatchObject([{ outcome: 'passed' }]);
});

test.concurrent('a program that exits at every message fails without faults', async () => {
  await expect(run({ ...ownConsumer, command: worker('pull', 'charge', 'crashes') })).rejects.toThrow(
    /Found: the program exited with code 7, and no fault caused that.*FAIL NATS program: it fails without faults/s,
  );
});

test.concurrent('a fault whose operation does not occur is run again, and is then a gap', async () => {
  // Only the first four processes, those of the runs without faults, read the stock.
  const script = 'for n in 1 2 3 4; do mkdir "$0/$n" 2>/dev/null && exec "$@" asks; done; exec "$@"';
  const starts = mkdtempSync(join(directory, 'starts-'));
  const report = await resultOf(
    run({
      ...ownConsumer,
      command: ['sh', '-c', script, starts, ...worker('pull', 'charge')],
      responders: [{ subject: 'stock.check' }],
      ignore: [`${starts}/*`],
      only: ['reply-lost:request:stock:1', 'kill:message:1'],
    }),
  );
  expect(report).toMatchObject({
    verdict: 'untested',
    runs: [{ outcome: 'not-reached' }, { outcome: 'passed' }],
    gaps: [expect.stringContaining('reply-lost:request:stock:1 was not reached in 3 runs')],
  });
});

test('the headline, the exit code and junit.xml of the command agree on a gap', async () => {
  const rig = await Rig.start();
  const files = { 't.yaml': yaml.replace('orders.new', 'order.new') };
  const flags = `--config t.yaml --idle 300ms --settle 2s --only kill:message:2 --report ${directory}`;
  const sim = async (words: string) => {
    const { code, out } = await rig.run(`sim nats ${flags} ${words} -- node ${example('fixed')[1]}`, {
      files,
    });
    const [, errors] = /errors="(\d+)"/.exec(readFileSync(join(directory, 'junit.xml'), 'utf8'))!;
    return [code, /^(\w+) NATS program/m.exec(out)?.[1], errors];
  };
  try {
    expect(await sim('')).toEqual([3, 'UNTESTED', '1']);
    expect(await sim('--accept no-hit:message:1')).toEqual([0, 'PASS', '0']);
    files['t.yaml'] = yaml.replaceAll('orders.new', 'order.new');
    expect(await sim('')).toEqual([3, 'UNTESTED', '1']);
  } finally {
    await rig.stop();
  }
});
