// The verdicts of `testNats` on deploys, slow dependencies, redeliveries, and effects outside NATS.
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type ListenOptions } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { type NatsReport, type NatsTestOptions, testNats } from 'troupe/lab';
import { parseDocuments } from '../../schemas/manifest.ts';
import { newerServer } from '../support/newer-server.ts';
import { startPostgres } from '../support/postgres.ts';
import { resultOf } from '../support/program-result.ts';

jest.setTimeout(300_000);

type Options = Partial<NatsTestOptions>;
const directory = mkdtempSync(join(tmpdir(), 'sim-nats-spec-'));
afterAll(() => rmSync(directory, { recursive: true }));

const WORKERS = resolve('specs/support/nats-programs/workers.mjs');
const ORDERS = { name: 'ORDERS', subjects: ['orders.*'] };
const orders = [{ id: 1 }, { id: 2 }];
const core = { streams: [] };
const requests = { ...core, messages: orders.map((data) => ({ request: 'orders.new', data, retry: false })) };
const puts = { ...core, messages: orders.map((data) => ({ put: `orders.${data.id}`, data })) };
const memory = { streams: [{ ...ORDERS, storage: 'memory' }] };
const repeats = { allowDuplicates: true };
const stock = { responders: [{ subject: 'stock.check' }] };
const parcels = { streams: [ORDERS, { name: 'PARCELS', subjects: ['parcels.*'] }] };
const ledger = { prepare: 'touch {dir}/ledger', dump: 'cat {dir}/ledger' };

const run = (words: string, faults: string, options: Options = {}) =>
  resultOf(
    testNats({
      command: [process.execPath, WORKERS, ...words.split(' ')],
      streams: [ORDERS],
      messages: orders.map((data) => ({ publish: 'orders.new', data })),
      only: faults.split(' '),
      idleMs: 400,
      settleMs: 3_000,
      ...options,
      env: { ...newerServer, ...options.env },
    }),
  );

const findings = ({ runs }: NatsReport) =>
  runs
    .flatMap(({ differences }) => differences.map((one) => `${one.type} ${one.object}: ${one.message}`))
    .join('\n');

function expectPassed({ runs, verdict, gaps }: NatsReport) {
  expect(runs.filter(({ outcome }) => outcome !== 'passed')).toEqual([]);
  expect({ gaps, verdict }).toEqual({ gaps: [], verdict: 'passed' });
}

async function peer(options: ListenOptions) {
  const server = createServer((socket) => socket.on('error', () => {}).resume());
  await once(server.listen(options), 'listening');
  return server;
}

test.concurrent.each<[string, string, Options]>([
  ['pull charge', 'deploy rolling-deploy:message:1', {}],
  ['push mail drains', 'deploy:http:POST:1 deploy:message:1 rolling-deploy:message:1 downtime:message:2', {}],
  ['queue quote drains pauses', 'deploy rolling-deploy:message:1', { ...requests, ...stock }],
  ['pull batch', 'burst redelivery:ORDERS:2 kill:http:POST:2', repeats],
  ['push mail short-wait progress', 'slow-dependency', {}],
  ['queue charge retries', 'unavailable', core],
  ['pull charge recreates', 'server-restart', memory],
])('passes %s under %s', async (words, faults, options) => {
  expectPassed(await run(words, faults, options));
});

test.concurrent.each<[string, string, Options, RegExp]>([
  ['pull mail drains deletes', 'downtime:message:2', repeats, /"id":1.* not in doubt/],
  ['resume charge exits saves-at-exit', 'downtime:message:2', {}, /^lost-work/],
  ['ephemeral mail', 'kill:http:POST:2', repeats, /"id":1.* not in doubt/],
  ['push charge drains deletes', 'rolling-deploy:message:2', {}, /^lost-work/],
  ['pull charge drains aborts acks-errors', 'deploy:before-http:POST:1', {}, /^lost-work/],
  ['queue quote exits', 'deploy:request:stock:1', { ...core, ...stock }, /^lost-work/],
  ['pull quote short-wait', 'slow-dependency', stock, /^repeated-work subject quoted/],
  ['pull mail short-wait slow', 'burst', repeats, /ORDERS 1 was redelivered while the program worked/],
  ['pull mail short-wait two-tries no-ack', 'burst', {}, /ORDERS 1 used up max_deliver/],
  ['pull charge', 'server-restart', memory, /^never-resumed consumer ORDERS\/worker: is missing/],
  [
    'pull file',
    'kill:before-ack:ORDERS:1',
    { ...ledger, ...repeats },
    /^repeated-work dump: 1\|\d+ came again/,
  ],
])('fails %s under %s', async (words, faults, options, finding) => {
  expect(findings(await run(words, faults, options))).toMatch(finding);
});

test.concurrent.each<[string, string, Options, string]>([
  ['queue quote', 'deploy:request:stock:1', { ...core, ...stock }, 'ends at once on SIGTERM'],
  ['watch mail', 'downtime:message:2', { ...puts, ...repeats }, 'when a new watch reads'],
  ['pull charge short-wait slow', 'burst', {}, 'without faults, ORDERS 1 was redelivered'],
  [
    'pull charge two-tries',
    'kill:message:2',
    { http: [{ path: '/*', status: 500, times: 2 }] },
    'ORDERS 1 used up max_deliver',
  ],
  ['queue charge', 'unavailable', core, 'does not recover when POST /charges fails'],
  ['queue charge', 'disconnect', { ...core, runs: 1 }, 'delivered at most once'],
  ['watch charge', 'second-instance kill:message:1', puts, 'second-instance was not tested'],
  ['pull charge hangs', 'disconnect:connect:1', {}, 'does not recover when the first connection fails'],
  ['push mail serial pauses', 'burst', repeats, 'delivers up to 1000 messages at once'],
  ['pull charge spills', 'unavailable:http:POST:1', {}, 'with file {dir}/failed;'],
  ['pull file', 'burst', { dump: 'true' }, 'the dump never changed'],
])('has a gap with %s under %s', async (words, faults, options, gap) => {
  const { verdict, runs, gaps } = await run(words, faults, options);
  expect([verdict, ...runs.map(({ outcome }) => outcome)]).toEqual(['untested', 'passed']);
  expect(gaps).toContainEqual(expect.stringContaining(gap));
});

test.concurrent.each<[string, string, Options, string]>([
  [
    'resume mail saves-late',
    'kill:message:2',
    { ...repeats, settleMs: 8_000, ignore: ['{dir}/position'] },
    'saves its position late',
  ],
  ['pull charge serial pauses medium-wait', 'burst', {}, 'delivers up to 100 messages at once'],
  ['pull track races', 'publish-failed:store:PARCELS:1', parcels, 'packed 1 and parcels.sent 1 changed'],
  ['pull announce', 'burst', {}, 'announced 1 and announced 2 changed places'],
  ['pull charge stays', 'deploy:http:POST:1', {}, 'still ran 30 s after SIGTERM'],
])('warns of %s under %s', async (words, faults, options, warning) => {
  const report = await run(words, faults, options);
  expectPassed(report);
  expect(report.warnings).toContainEqual(expect.stringContaining(warning));
  expect(report.runs[0]!.fault.type).not.toBe('deploy');
});

test.concurrent.each<[string, string, Options]>([
  ['poll charge', 'server-restart:message:2', {}],
  [
    'pull track',
    'publish-failed:store:PARCELS:1 overtaken burst disconnect:connect:1 server-restart:message:2',
    parcels,
  ],
  ['push mail pauses quits', 'burst disconnect:connect:1', repeats],
  ['push mail serial pauses few redials', 'burst disconnect:connect:1', repeats],
])('has no warning for %s under %s', async (words, faults, options) => {
  const report = await run(words, faults, options);
  expectPassed(report);
  expect(report.warnings).toEqual([]);
});

test.concurrent('the default faults include an outage, and a slow reply at the default ack_wait, unless they are skipped', async () => {
  const idsOf = async (options: Partial<NatsTestOptions<'outage' | 'slow-dependency'>>) => {
    const { runs, notSampled } = await run('pull charge', '', { ...(options as Options), only: [], runs: 1 });
    return [...runs.map(({ fault }) => fault.id), ...notSampled]
      .filter((id) => /^(outage|slow)/.test(id))
      .sort();
  };
  expect(await idsOf({})).toEqual(['outage:30s', 'slow-dependency:http:POST:1']);
  expect(await idsOf({ skip: ['outage', 'slow-dependency'] })).toEqual([]);
});

test.concurrent('a command that never ends is stopped', async () => {
  await expect(run('pull file', 'kill', { dump: 'yes', parallel: 1 })).rejects.toThrow(
    'the dump printed more than',
  );
  await expect(run('pull file', 'kill', { prepare: 'sleep 600', timeoutMs: 3_100 })).rejects.toThrow(
    'the prepare command did not finish',
  );
});

test.concurrent.each(
  [
    ['npm', 'start'],
    ['sh', '-c', `node ${WORKERS} pull mail drains | cat`],
  ].map((command) => ({ command })),
)('a program behind $command.0 gets one SIGTERM, and the time to finish', async ({ command }) => {
  const cwd = mkdtempSync(join(directory, 'app-'));
  writeFileSync(
    join(cwd, 'package.json'),
    JSON.stringify({ scripts: { start: `node ${WORKERS} pull mail drains` } }),
  );
  const env = { npm_config_update_notifier: 'false' };
  expectPassed(await run('', 'deploy:http:POST:1', { command, cwd, env }));
});

test.concurrent('names brief connections and the file of a subprocess, unless they are ignored', async () => {
  const path = join(directory, 'peer');
  await using tcp = await peer({ host: '127.0.0.1', port: 0 });
  await using _unix = await peer({ path });
  const { port } = tcp.address() as AddressInfo;
  const env = { PEER_PORT: `${port}`, PEER_PATH: path };
  const report = await run('pull hidden', 'burst', { env });
  expect(report.gaps).toEqual([
    expect.stringContaining(`with socket ${path}, socket 127.0.0.1:${port}, file {dir}/ledger; compare`),
  ]);
  expectPassed(await run('pull hidden', 'burst', { env, ignore: [path, `*:${port}`, '{dir}/*'] }));
});

test.concurrent('without strace, names what stays open, and says what it did not see', async () => {
  const command = ['/bin/sh', '-c', `${process.execPath} ${WORKERS} pull charge 3> {dir}/log`];
  expect((await run('', 'burst', { command, env: { PATH: directory } })).gaps).toEqual([
    expect.stringContaining('open only briefly were not seen'),
    expect.stringContaining('with file {dir}/log;'),
  ]);
});

test.concurrent('{http} in a message reaches the stand-in, and is compared', async () => {
  const messages = [{ publish: 'orders.new', data: { url: '{http}/hook' } }];
  const report = await run('pull mail', 'ack-lost', { messages });
  expect(findings(report)).toMatch(/^repeated-work http POST \/hook/);
  expect(report.notCompared).toEqual([]);
});

test.concurrent('a program with a fixed address is told what to change', async () => {
  await using _silent = await peer({ host: '127.42.2.2', port: 4222 });
  const command = [process.execPath, '-e', "net.connect(4222, '127.42.2.2')"];
  await expect(run('', 'kill', { command, settleMs: 600_000, timeoutMs: 700_000 })).rejects.toThrow(
    /uses 127.42.2.2:4222.* \$NATS_URL/,
  );
});

test.concurrent('a prepare command or a dump that fails is reported with its output', async () => {
  const broken = 'echo no table >&2; exit 3';
  await expect(run('pull file', 'kill', { prepare: broken })).rejects.toThrow(
    /prepare command exited.*no table/s,
  );
  expect(findings(await run('pull file', 'kill', { dump: broken }))).toBe(
    'command-failed the dump: exited with code 3: no table',
  );
});

test("finds the guide's double charge in PostgreSQL, and passes its fix", async () => {
  await using postgres = await startPostgres();
  const section = readFileSync('docs/guides/testing-nats-programs.md', 'utf8').split(
    '## Compare a database',
  )[1]!;
  const block = (language: string) => section.split(`\`\`\`${language}\n`)[1]!.split('\n```')[0]!;
  const judge = (config: string, faults: string) => {
    const options = parseDocuments(config, 'nats-test.yaml')[0]!.value as Options;
    const command = [process.execPath, '--input-type=module', '-e', block('js')];
    return run('', faults, { ...options, command, env: { ...options.env, DATABASE_URL: postgres.url } });
  };
  const [first] = (await judge(block('yaml'), 'ack-lost:ORDERS:1')).runs[0]!.differences;
  expect(block('text')).toContain(`repeated work: ${first!.object}: ${first!.message}`);
  const fixed = block('yaml').replace('order_id int', /`(order_id int .*?)`/.exec(section)![1]!);
  expectPassed(await judge(fixed, 'ack-lost kill:before-ack:ORDERS:2 deploy rolling-deploy:message:1'));
});

// It runs alone, because nats-server gives the status only 50 ms to leave.
test('fails a program that gives up at the status of a shutdown', async () => {
  const report = await run('poll charge gives-up', 'server-restart:message:2');
  expect(findings(report)).toMatch(/^never-resumed .* 1 of its messages unread/);
});
